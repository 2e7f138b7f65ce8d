/** Builds the commands that restore service while a limit is wrong. Weir only prints them. */

import { ALL_DOMAINS } from '../../core/domain-scope.ts';
import { computeShortfall, convertRequests, measureLimit } from '../../core/limit-size.ts';
import type { EditedLimit } from '../../core/limits-edit.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { getCapacityMax } from '../../core/rules/limit.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import {
  findTargetedLimits,
  formatLimitPath,
  toStoredLimitName,
} from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import { SCALE_FACTOR_MAX } from '../../customers/overrides/override-set.ts';
import { expandRulePath } from '../inspect/expand-names.ts';
import type { ValueBlock } from './facts.ts';

/** The longest override, which leaves time to correct the file after a night's sleep. */
const OVERRIDE_FLAGS = ['--for', '24h'];
const REASON_FLAGS = ['--reason', 'wrong limit'];
/** Stands in for no limit, which no factor can restore. */
const GENEROUS_REQUESTS = 1_000_000_000;
/** Finding out whether a name is unique takes a few passes over the domain's rules. */
const RULES_SEARCHED_MAX = 2000;

/** `name` selects only `rule`. */
export interface Target {
  readonly domain: string;
  readonly rule: Rule;
  readonly name: string;
}

/**
 * Uses the name that people see, unless it also selects another limit or an override may outrank it. The limit's full
 * path takes precedence over any other override of the rule.
 */
export function selectTarget(rules: DomainRules, rule: Rule, isOverridden: boolean): Target {
  const name = formatLimitName(rule);
  const [first, second] =
    isOverridden || rules.rules.length > RULES_SEARCHED_MAX
      ? []
      : findTargetedLimits(rules, { rule: toStoredLimitName(rules, expandRulePath(rules, name)) });
  const isUnique = first?.rule === rule && second === undefined;
  return { domain: rules.domain, rule, name: isUnique ? name : formatLimitPath(rule) };
}

/** Returns how many times lower the edit has made the limit or one of its plans: 1 if it has not. */
export function computeTightening(rule: Rule, { previous, planFactor = 1 }: EditedLimit): number {
  // A limit in shadow mode rejects nothing, whatever its size.
  if (rule.shadowMode) return 1;
  return Math.max(computeShortfall(previous, measureLimit(rule)), planFactor || Infinity);
}

/** Returns the override that gives back what the edit took. */
export function buildRaiseCommand(target: Target, edit: EditedLimit): string {
  const { domain, rule } = target;
  const { previous, planFactor } = edit;
  if (planFactor === 0) return buildOpenCommand(domain);
  const factor = computeTightening(rule, edit);
  // A limit with plans may be 0 on purpose, to admit only the customers who have a plan.
  if (rule.plans !== null && (rule.requestsPerUnit > 0 || previous?.requests === 0))
    return factor > SCALE_FACTOR_MAX
      ? buildOpenCommand(domain)
      : buildScaleCommand(target, Math.ceil(factor));
  if (rule.requestsPerUnit > 0 && factor < Infinity)
    return buildLimitCommand(target, rule.requestsPerUnit * factor);
  const restored = previous && convertRequests(previous, measureLimit(rule).windowMs);
  return buildLimitCommand(target, restored ?? GENEROUS_REQUESTS);
}

/** For a per-client limit that counts many clients as one. No smaller factor is known to be enough. */
export function buildMaximumCommand(target: Target): string {
  return target.rule.requestsPerUnit === 0 && target.rule.plans === null
    ? buildLimitCommand(target, GENEROUS_REQUESTS)
    : buildScaleCommand(target, SCALE_FACTOR_MAX);
}

function buildLimitCommand(target: Target, wanted: number): string {
  const { rule } = target;
  // The margin keeps a rounding error from adding 1.
  const requests = Math.min(Math.ceil(wanted - 1e-6), getCapacityMax(rule.limit));
  const value = isConcurrencyWindow(rule.limit.window)
    ? String(requests)
    : formatRuleLimit(rule, requests);
  return buildOverrideCommand(target, '--limit', value);
}

function buildScaleCommand(target: Target, factor: number): string {
  return buildOverrideCommand(target, '--scale', String(factor));
}

/** `name` is the override's own target, because a narrower one would not clear it. */
export function buildClearCommand({ domain, name }: Omit<Target, 'rule'>): string {
  // After an `=`, the command expects a value, which it ignores.
  const target = needsFlag(name) ? `--limit=${name}=0` : name;
  return formatCommand(['override', 'clear', domain, target, '--reason', 'wrong override']);
}

export function buildUnblockCommand(
  domain: string,
  { value, isScoped }: Pick<ValueBlock, 'value' | 'isScoped'>,
): string {
  const target = [isScoped ? ALL_DOMAINS : domain, formatValueBlock(value)];
  return formatCommand(['override', 'clear', ...target, '--reason', 'wrong block']);
}

export function formatValueBlock(value: string): string {
  return formatDescriptor([{ key: '*', value }]);
}

export function buildOpenCommand(domain: string): string {
  return formatCommand(['override', 'set', domain, '--mode', 'open', ...REASON_FLAGS]);
}

export function buildUndoCommand(domain: string, undoId: string): string {
  return formatCommand(['customer', 'undo', domain, undoId, '--reason', 'wrong import']);
}

export function buildLiftCommand({ domain, name }: Target): string {
  const selection = ['--all', `--limit=${name}`, '--reset'];
  return formatCommand(['lockout', 'lift', domain, ...selection, ...REASON_FLAGS]);
}

function buildOverrideCommand({ domain, name }: Target, flag: string, value: string): string {
  const effect = needsFlag(name) ? [`${flag}=${name}=${value}`] : [name, flag, value];
  return formatCommand(['override', 'set', domain, ...effect, ...OVERRIDE_FLAGS, ...REASON_FLAGS]);
}

/** As an argument of its own, such a name would be read as a descriptor or a flag. */
function needsFlag(name: string): boolean {
  return /^-|=/.test(name);
}

export function formatCommand(args: readonly string[]): string {
  return ['weir', ...args].map(quoteForShell).join(' ');
}
