/** The one name by which people see a limit, in the CLI, the console, alerts and dashboards. */
import { shortenNames } from '../short-names.ts';
import { formatDescriptor } from './parse-descriptor.ts';
import { type Entry } from './request.ts';
import type { Rule, RulePosition } from './rule.ts';

/**
 * Returns the limit's `name`, or else its descriptor, such as `route=checkout,api_key`. If the descriptor has several
 * limits, the limit's label follows in parentheses.
 */
export function formatLimitName({ name, position, path, descriptorPath }: Rule): string {
  if (name !== '') return name;
  if (position === undefined) return descriptorPath;
  const descriptor = shortenNames(formatDescriptor(listLevels(position).map(({ spec }) => spec)));
  const hasLabel = path.startsWith(`${descriptorPath}.`);
  return hasLabel ? `${descriptor} (${path.slice(descriptorPath.length + 1)})` : descriptor;
}

/** Whether `formatLimitName` returns `text`. Most rules are ruled out without formatting, so a whole domain can be searched. */
export function isLimitName(rule: Rule, text: string): boolean {
  // A backslash escapes part of a value, which then does not appear verbatim.
  if (rule.name === '' && !text.includes('\\')) {
    for (let level = rule.position; level?.parent; level = level.parent)
      if (!text.includes(level.spec.value)) return false;
  }
  return formatLimitName(rule) === text;
}

/** Returns the descriptors from the domain's first level down to `position`. */
export function listLevels(position: RulePosition): RulePosition[] {
  const levels: RulePosition[] = [];
  for (let level = position; level.parent !== null; level = level.parent) levels.unshift(level);
  return levels;
}

/** Returns the name to print for a limit in an API response. An old history entry has no display name. */
export function getLimitName(limit: {
  readonly displayName: string;
  readonly name?: string;
  readonly target?: { readonly rule: string } | undefined;
}): string {
  return limit.displayName || limit.name || shortenNames(limit.target?.rule ?? '');
}

/** Formats as `burst (3/hour)`. The name of an unnamed limit may already end with its value. */
export function formatNameAndValue(name: string, value: string): string {
  return name.endsWith(` (${value})`) ? name : `${name} (${value})`;
}

/** Whether a counter in live traffic is that of an unlimited or exempt rule. An unlimited plan is counted, and has a capacity. */
export function isUncounted(counter: {
  readonly allows: string;
  readonly capacity: number;
}): boolean {
  return counter.capacity === 0 && (counter.allows === 'unlimited' || counter.allows === 'exempt');
}

/** For example `shop user=ann`. */
export function formatTarget(
  target: { domain?: string; entries?: readonly Entry[]; rule?: string } = {},
): string {
  const parts = [target.domain, formatDescriptor(target.entries ?? []), target.rule];
  return shortenNames(parts.filter(Boolean).join(' '));
}
