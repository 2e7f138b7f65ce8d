/** Limits, overrides, traffic and a Redis in memory, on a clock that the test moves. */

import { expect } from 'vitest';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { isError } from '../../../src/config/problem.ts';
import { createCounts, HOUR_MS, MINUTE_MS } from '../../../src/core/counting/limit-history.ts';
import type { SampledClient } from '../../../src/core/counting/lowest-hashes.ts';
import { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import { formatScope } from '../../../src/core/domain-scope.ts';
import type { EditedLimit, LimitsEdit } from '../../../src/core/limits-edit.ts';
import type { ServiceProblem } from '../../../src/core/problem-kinds.ts';
import { DomainCompiler, type DomainRules } from '../../../src/core/rules/domain-rules.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { NO_OVERRIDES, type Override } from '../../../src/customers/overrides/override-set.ts';
import { compileOptions } from '../../config/build-limits-file.ts';

export const NOW = Date.UTC(2026, 2, 10, 13);
export const ago = (minutes: number): number => NOW - minutes * MINUTE_MS;
export const perMinute = (requests: number) => ({ requests, capacity: requests, windowMs: 60_000 });

/** Repeats a value, or what a function returns for each index. */
export const times = <T>(length: number, item: T | ((index: number) => T)): T[] =>
  Array.from({ length }, (_, index) =>
    typeof item === 'function' ? (item as (index: number) => T)(index) : item,
  );

/** A row expects one problem for each pattern, which is matched with `kind domain: text $ command`. */
export type Row<Given> = [name: string, given: Given, ...expected: RegExp[]];

export const formatProblem = ({ kind, domain, text, commands = [] }: ServiceProblem): string =>
  [`${kind}${domain === undefined ? '' : ` ${domain}`}: ${text}`, ...commands].join(' $ ');

export function expectLines(lines: readonly string[], expected: readonly RegExp[]): void {
  expect(lines).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
}

/** Returns the YAML of a descriptor such as `site=all 60/minute`. `more` has further keys of its limit. */
export function limit(text: string, more = ''): string {
  const [, key, value, requests, unit] = /^([^=]+)(?:=(.+))? (\d+)\/(\w+)$/.exec(text) ?? [];
  return `{ key: ${key}, ${value ? `value: ${value}, ` : ''}rate_limit: { requests_per_unit: ${requests}, unit: ${unit}, ${more} } }`;
}

export const UNLIMITED = '{ key: user, rate_limit: { unlimited: true } }';
export const SLOTS = '{ key: user, concurrent: { requests: 6, expires: 1m } }';

/** `text` has the descriptors, and on further lines the domain's settings. */
export function compile(text: string, domain = 'shop'): DomainRules {
  const file = `domain: ${domain}\n${text.replace(/.*/, 'descriptors: [$&]')}`;
  const parsed = parseLimits('limits.yaml', file);
  if (parsed.config === null || parsed.problems.some(isError))
    throw new Error(JSON.stringify(parsed.problems));
  const compiler = new DomainCompiler(domain, {
    ...compileOptions,
    bindTally: (_domain, _path, label) => new RuleTally(label),
  });
  for (const descriptor of parsed.config.descriptors) compiler.add(descriptor);
  return compiler.finish(mergeDomainSettings([parsed]));
}

export interface Setup {
  /** The limits of `shop`, by default 6/minute per user. Null if no limits have been loaded. */
  readonly shop?: string | null;
  readonly overrides?: readonly Partial<Override>[];
}

const BLOG = compile(limit('ip 5/minute'), 'blog');

export function createWorld({ shop = limit('user 6/minute'), overrides = [] }: Setup = {}) {
  const clock = { now: NOW };
  const clocks = { wallNow: () => clock.now, monotonicNow: () => clock.now };
  const ruleSource = { current: null as RuleSet | null };
  const load = (text: string): void => {
    const domains = new Map(Object.entries({ shop: compile(text), blog: BLOG }));
    ruleSource.current = { version: 1, domains, brokenDomains: new Set(['broken']) };
  };
  if (shop !== null) load(shop);
  const terms = { untilMs: NOW + HOUR_MS, by: 'ann', reason: 'test' };
  const complete = ({ domain = 'shop', ...rest }: Partial<Override>) =>
    ({
      ...terms,
      ...rest,
      domain: domain === '*' ? formatScope(ruleSource.current!) : domain,
    }) as Override;
  const set = { ...NO_OVERRIDES, overrides: overrides.map(complete) };
  const active = new ActiveOverrides({ nearLimitRatio: 0.8, rules: ruleSource, ...clocks });
  active.put(set);
  return { clock, ...clocks, ruleSource, load, overrides: { set, active } };
}

export const scale = (factor: number, rule = 'user') =>
  ({ what: { kind: 'scale', rule, factor } }) as const;
export const OPEN = { what: { kind: 'force', mode: 'open' } } as const;

/** By default, each limit is `user`, and had 60/minute. */
export function edit(minutesAgo: number, ...limits: Partial<EditedLimit>[]): LimitsEdit {
  const user = { rule: 'user', name: 'user', change: 'changed', previous: perMinute(60) };
  const completed = limits.map((edited) => ({ ...user, ...edited }));
  return { domain: 'shop', atMs: ago(minutesAgo), fingerprint: '', limits: completed };
}

export interface Minute {
  readonly allowed: number;
  readonly rejected?: number;
  /** Parts of `rejected`. */
  readonly newly?: number;
  /** Rejected before the previous limit was known. */
  readonly uncompared?: number;
  readonly blocked?: number;
  readonly deliberate?: number;
  /** 15 by default. */
  readonly clients?: number;
  /** How many of the clients share the rejections. */
  readonly hit?: number;
}

/** Evenly spaced hashes make the estimate of `count` exact. */
const sampleClients = (count: number, shares: number[] = []) =>
  times(
    Math.min(16, count),
    (n): SampledClient => [(n * 2 ** 24) / Math.max(16, count), ...shares],
  );

export function toCounts(minute: Minute, quota = 6) {
  const { allowed, rejected = 0, newly = 0, blocked = 0, deliberate = blocked, hit = 0 } = minute;
  const excess = rejected - deliberate - newly - (minute.uncompared ?? 0);
  const shares = [rejected - deliberate, newly, blocked, excess].map((count) => count / hit);
  const counts = { allowed, rejected, newlyRejected: newly, blocked, deliberate, quota };
  const [clients, rejectedClients] = [
    sampleClients(minute.clients ?? 15),
    sampleClients(hit, shares),
  ];
  return { ...createCounts(), ...counts, clients, rejectedClients };
}

/** Does what the three scripts of history-store.ts do. traffic-history.test.ts also runs them in a real Redis. */
export class MemoryRedis {
  readonly values = new Map<unknown, string>();
  maxmemory: number | null = null;
  /** Runs before each call, and may fail or stall it. */
  onCall = (_isWrite: boolean): unknown => undefined;

  async call(_command: string, [script, , key, text, revision]: readonly unknown[]) {
    await this.onCall(text !== undefined);
    const stored = this.values.get(key);
    if (text === undefined)
      return String(script).includes('INFO') ? this.maxmemory : (stored ?? null);
    if ((stored?.split(' ')[0] ?? '') !== revision) return 0;
    this.values.set(key, text as string);
    return 1;
  }

  connect(wallNow: () => number): TrafficHistory {
    const traffic = new TrafficHistory({ wallNow });
    traffic.share(new HistoryStore({ key: 'k', redis: this, keyPrefix: '', hashValue: null }));
    return traffic;
  }
}

export const refuse = (): Promise<never> => Promise.reject(new Error('refused'));

export const HEALTHY_DIAGNOSIS = {
  problems: [],
  unmatched: [],
  isDraining: false,
  traffic: [],
  watched: [],
  missingKeys: [],
  calls: [],
};
