/**
 * In this file, a quota is a limit with `quota_mode`. The quotas of a request are grouped by the backend and model that
 * could serve the request. A group may have several quotas, such as a tenant's and a global one, and is exhausted if
 * any of them is exceeded. The request is rejected only if every group is exhausted.
 */
import type { Descriptor, Entry } from '../rules/request.ts';
import type { Rule } from '../rules/rule.ts';
import type { Check } from './check.ts';

/** The entry keys that Envoy AI Gateway uses for a request's destination. */
export const BACKEND_KEY = 'backend_name';
export const MODEL_KEY = 'model_name_override';

export function isInQuotaMode(rule: Rule | null, isGlobalQuotaMode: boolean): boolean {
  if (rule === null || rule.unlimited) return false;
  return rule.quotaMode || (isGlobalQuotaMode && rule.whenUnblocked === undefined);
}

/** Returns whether each group is exhausted, by group name. `descriptors` has the descriptor of each check. */
export function evaluateQuotaGroups<C extends Pick<Check, 'rule'>>(
  checks: readonly C[],
  descriptors: readonly Descriptor[],
  isGlobalQuotaMode: boolean,
  isOver: (check: C) => boolean,
): Map<string, boolean> {
  const groups = new Map<string, boolean>();
  for (const [index, check] of checks.entries()) {
    if (!isInQuotaMode(check.rule, isGlobalQuotaMode)) continue;
    const name = getGroupName((descriptors[index] as Descriptor).entries);
    groups.set(name, groups.get(name) === true || isOver(check));
  }
  return groups;
}

/** A group's name is its backend and model. A descriptor with neither is named by all its entries. */
export function getGroupName(entries: readonly Entry[]): string {
  const [backend, model] = [findLastValue(entries, BACKEND_KEY), findLastValue(entries, MODEL_KEY)];
  if (backend !== '' || model !== '') return JSON.stringify([backend, model]);
  return JSON.stringify(entries.map(({ key, value }) => [key, value]));
}

function findLastValue(entries: readonly Entry[], key: string): string {
  return entries.findLast((entry) => entry.key === key)?.value ?? '';
}
