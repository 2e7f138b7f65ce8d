/** A notation for limits that is short enough for a table row. */
import { ChangedRules } from '../../../../src/check/limits/prediction/changed-rules.ts';
import type { RuleTally } from '../../../../src/core/counting/rule-stats.ts';
import { compile } from './simulated-fleet.ts';

const LIMIT = /^(shadow )?(?:(\w+)(?:=(\S+))? )?(\d+)(?:\/([a-z]+)| slots) ?(.*)$/;
const UNITS: Record<string, string> = { s: 'second', m: 'minute', h: 'hour', d: 'day' };

/**
 * Semicolons separate domain settings, rules in YAML braces, and limits such as `site=all 60/m bucket, burst: 9`,
 * `shadow 5/d` or `3 slots`. The default key is `user`. `none` stands for a missing domain.
 */
export function limits(text: string, tallies?: Map<string, RuleTally>): ReturnType<typeof compile> {
  if (text === 'none') return new Map();
  const parts = text.split(/; */).map((part) => {
    const [, shadow, key = 'user', value = '', count, unit, more = ''] = LIMIT.exec(part) ?? [];
    if (count === undefined) return part;
    const settings = more
      .replace('sliding', 'algorithm: sliding_window')
      .replace('bucket', 'algorithm: token_bucket');
    const limit = unit
      ? `rate_limit: { unit: ${UNITS[unit] ?? unit}, requests_per_unit: ${count}, ${settings} }`
      : `concurrent: { requests: ${count}, expires: 1m }`;
    return `{ key: ${key}, value: '${value}', shadow_mode: ${Boolean(shadow)}, ${limit} }`;
  });
  const rules = parts.filter((part) => part.startsWith('{'));
  const settings = parts.filter((part) => !rules.includes(part));
  return compile([...settings, `descriptors: [${rules.join()}]`].join('\n'), tallies);
}

/** Parses `OLD -> NEW`. */
export function parseEdit(text: string): ChangedRules {
  const [old = '', next = ''] = text.split(/ ?-> ?/);
  return new ChangedRules({ old: limits(old), next: limits(next) });
}

/** Returns a per-minute rule with further descriptor keys. */
export function rule(requests: number, keys: string): string {
  return `{ ${keys}, rate_limit: { unit: minute, requests_per_unit: ${requests} } }`;
}

/** Returns a rule with the limits `slow`, per day, and `fast`, per minute. */
export function pair(fast: number, slow = 99_999): string {
  return `{ key: user, rate_limits: [{ name: slow, unit: day, requests_per_unit: ${slow} }, { name: fast, unit: minute, requests_per_unit: ${fast} }] }`;
}

export const POOL = 'key: user, value: a*, share_threshold: true';
