/** Builds the commands that restore service while a limit is wrong. Weir only prints them. */

import { computeShortfall, convertRequests, measureLimit } from '../../core/limit-size.ts';
import type { EditedLimit } from '../../core/limits-edit.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { getCapacityMax } from '../../core/rules/limit.ts';
import { formatLimitPath } from '../../core/rules/overridden-limits.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import { SCALE_FACTOR_MAX } from '../../customers/overrides/override-set.ts';

/** The longest override, which leaves time to correct the file after a night's sleep. */
const OVERRIDE_FLAGS = ['--for', '24h'];
const REASON_FLAGS = ['--reason', 'wrong limit'];
/** Stands in for no limit, which no factor can restore. */
const GENEROUS_REQUESTS = 1_000_000_000;

/** Returns how many times lower the edit has made the limit or one of its plans: 1 if it has not. */
export function computeTightening(rule: Rule, { previous, planFactor = 1 }: EditedLimit): number {
  // A limit in shadow mode rejects nothing, whatever its size.
  if (rule.shadowMode) return 1;
  return Math.max(computeShortfall(previous, measureLimit(rule)), planFactor || Infinity);
}

/** Returns the override that gives back what the edit took. */
export function buildRaiseCommand(domain: string, rule: Rule, edit: EditedLimit): string {
  const { previous, planFactor } = edit;
  if (planFactor === 0) return buildOpenCommand(domain);
  const factor = computeTightening(rule, edit);
  // A limit with plans may be 0 on purpose, to admit only the customers who have a plan.
  if (rule.plans !== null && (rule.requestsPerUnit > 0 || previous?.requests === 0))
    return factor > SCALE_FACTOR_MAX
      ? buildOpenCommand(domain)
      : buildScaleCommand(domain, rule, Math.ceil(factor));
  if (rule.requestsPerUnit > 0 && factor < Infinity)
    return buildLimitCommand(domain, rule, rule.requestsPerUnit * factor);
  const restored = previous && convertRequests(previous, measureLimit(rule).windowMs);
  return buildLimitCommand(domain, rule, restored ?? GENEROUS_REQUESTS);
}

export function buildMaximumCommand(domain: string, rule: Rule): string {
  return rule.requestsPerUnit === 0 && rule.plans === null
    ? buildLimitCommand(domain, rule, GENEROUS_REQUESTS)
    : buildScaleCommand(domain, rule, SCALE_FACTOR_MAX);
}

function buildLimitCommand(domain: string, rule: Rule, wanted: number): string {
  // The margin keeps a rounding error from adding 1.
  const requests = Math.min(Math.ceil(wanted - 1e-6), getCapacityMax(rule.limit));
  const value = formatRuleLimit(rule, requests).replace(' at once', '');
  return buildOverrideCommand(domain, rule, '--limit', value);
}

export function buildScaleCommand(domain: string, rule: Rule, factor: number): string {
  return buildOverrideCommand(domain, rule, '--scale', String(factor));
}

export function buildOpenCommand(domain: string): string {
  return formatCommand(['override', 'set', domain, '--mode', 'open', ...REASON_FLAGS]);
}

export function buildUndoCommand(domain: string, undoId: string): string {
  return formatCommand(['customer', 'undo', domain, undoId, '--reason', 'wrong import']);
}

export function buildLiftCommand(domain: string, rule: Rule): string {
  const selection = ['--all', `--limit=${formatLimitPath(rule)}`, '--reset'];
  return formatCommand(['lockout', 'lift', domain, ...selection, ...REASON_FLAGS]);
}

/** The limit's full path selects no other limit, and takes precedence over any other override of the rule. */
function buildOverrideCommand(domain: string, rule: Rule, flag: string, value: string): string {
  const path = formatLimitPath(rule);
  // As an argument of its own, such a path would be read as a descriptor or a flag.
  const effect = /^-|=/.test(path) ? [`${flag}=${path}=${value}`] : [path, flag, value];
  return formatCommand(['override', 'set', domain, ...effect, ...OVERRIDE_FLAGS, ...REASON_FLAGS]);
}

function formatCommand(args: readonly string[]): string {
  return ['weir', ...args].map(quoteForShell).join(' ');
}
