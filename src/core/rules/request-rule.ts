/**
 * Builds the rule for a descriptor that supplies its own limit. That limit replaces those in the limits file. As in
 * envoyproxy/ratelimit, the file's `shadow_mode`, `name` and `replaces` are ignored. Windows, `quota_mode`, `on_limit`,
 * `block_for` and the failure mode come from the *counterpart*, the file's limit for the same descriptor.
 */

import { computeNearThreshold, type RuleStats } from '../counting/rule-stats.ts';
import type { FailureMode } from '../verdict/failure-mode.ts';
import { createLimit } from './limit.ts';
import { type LimitOptions, NO_LIMIT_OPTIONS, type OnLimit } from './limits-file.ts';
import type { Entry, LimitOverride } from './request.ts';
import type { Rule } from './rule.ts';
import type { Calendar } from './window.ts';

/**
 * When a request-supplied limit inherits each option of its counterpart. The type makes a new option a compile error
 * until it has a row here.
 */
const INHERITANCE: Readonly<
  Record<keyof LimitOptions, 'always' | 'sameWindow' | 'enforced' | 'never'>
> = {
  isHidden: 'always',
  usesCalendar: 'sameWindow',
  keptPeriods: 'sameWindow',
  // A request-supplied limit is always enforced, so a limit in shadow mode must not start lockouts through it.
  blockMs: 'enforced',
  // These options refer to the file's number of requests.
  burst: 'never',
  warnsNear: 'never',
  suggests: 'never',
  // An exemption yields only to a supplied limit of 0.
  isExemption: 'never',
};
const INHERITANCE_ROWS = Object.entries(INHERITANCE) as [keyof LimitOptions, string][];

/** Returns the file's limit with the same unit as the request's limit, or else the first candidate. */
export function findCounterpart<T extends { readonly rule: Rule | null }>(
  candidates: readonly T[],
  limit: LimitOverride,
): T | undefined {
  return candidates.find(({ rule }) => rule !== null && hasSameUnit(rule, limit)) ?? candidates[0];
}

function hasSameUnit(
  { limit: { window } }: Rule,
  { unit, unitMultiplier = 1 }: LimitOverride,
): boolean {
  return window.unit === unit && window.multiplier === unitMultiplier;
}

export interface RequestRuleInput {
  readonly entries: readonly Entry[];
  readonly limit: LimitOverride;
  /** Null if the file has no rule for the descriptor. */
  readonly counterpart: Rule | null;
  /** The top-level `on_limit` of the file. */
  readonly onLimit: OnLimit | null;
  readonly costs: Rule['costs'];
  readonly path: string;
  readonly stats: RuleStats;
}

interface RequestRuleSettings {
  readonly calendar: Calendar;
  readonly nearLimitRatio: number;
  readonly failureMode: FailureMode;
}

/**
 * Returns NO_LIMIT_OPTIONS itself if there is nothing to inherit. `usesWeirOnlyOptions` (limiter/respond.ts) treats any
 * other object as a Weir-only feature, and reset times may then differ from envoyproxy/ratelimit.
 */
function inheritOptions(counterpart: Rule | null, sharesWindow: boolean): LimitOptions {
  if (counterpart === null || counterpart.options === NO_LIMIT_OPTIONS) return NO_LIMIT_OPTIONS;
  let options: Record<string, unknown> | undefined;
  for (const [name, when] of INHERITANCE_ROWS) {
    const value = counterpart.options[name];
    const isInherited =
      when === 'always' ||
      (when === 'sameWindow' && sharesWindow) ||
      (when === 'enforced' && !counterpart.shadowMode);
    if (value !== undefined && isInherited) (options ??= {})[name] = value;
  }
  return options ?? NO_LIMIT_OPTIONS;
}

export function createRequestRule(input: RequestRuleInput, settings: RequestRuleSettings): Rule {
  const { entries, limit, counterpart, path, stats } = input;
  const { requestsPerUnit, unit, unitMultiplier } = limit;
  const sharesWindow =
    counterpart !== null && hasSameUnit(counterpart, limit) && !counterpart.limit.window.isMetered;
  return {
    requestsPerUnit,
    limit: createLimit({
      capacity: requestsPerUnit,
      window: sharesWindow
        ? counterpart.limit.window
        : settings.calendar.getWindow(unit, unitMultiplier),
      failureMode: counterpart?.limit.failureMode ?? settings.failureMode,
      isCritical: counterpart?.limit.isCritical ?? false,
      isLeased: false,
      lockoutMs: counterpart?.limit.lockoutMs ?? 0,
    }),
    name: '',
    unlimited: false,
    shadowMode: false,
    quotaMode: counterpart?.quotaMode === true,
    replaces: [],
    countsRejected: counterpart?.countsRejected === true,
    chargesAllOrNothing: counterpart?.chargesAllOrNothing === true,
    costs: input.costs,
    options: inheritOptions(counterpart, sharesWindow),
    thresholds: null,
    plans: null,
    startsOn: sharesWindow ? counterpart.startsOn : null,
    displayLines: [],
    metadata: null,
    onLimit: counterpart === null ? input.onLimit : counterpart.onLimit,
    keyTag: null,
    nearThreshold: computeNearThreshold(requestsPerUnit, settings.nearLimitRatio),
    path,
    descriptorPath: counterpart?.descriptorPath ?? entries.map(({ key }) => key).join('.'),
    position: counterpart?.position,
    stats,
    // Rejections show under the file's rule in `weir top` and the `weir_rule_…` metrics.
    tally: counterpart?.tally ?? null,
    isFromRequest: true,
  };
}
