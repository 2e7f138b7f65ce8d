/** Determines what a call asks of each limit, before any counter is read. See docs/reference/costs.md. */
import type { Call, Costs, Descriptor, Settings } from '../inputs.ts';
import {
  type Limit,
  type Match,
  type MatchContext,
  type Matcher,
  restoreSuppliedLimit,
} from './limits.ts';

/**
 * - `charge`: a cost that is known in advance, or one concurrency slot.
 * - `check`: a zero-hit check, or any limit of a CHECK.
 * - `payment`: counted in full, whatever quota remains.
 * - `refund`: also a slot release. A refund of 0 hits only reads the counter.
 */
type Action = 'charge' | 'check' | 'payment' | 'refund';

export interface Check {
  /** The position of its descriptor in the call. */
  readonly index: number;
  readonly limit: Limit;
  readonly action: Action;
  readonly hits: number;
  /** The cost that a CHECK asks about. Undefined in every other mode. */
  readonly askedHits?: number;
  readonly isConsume: boolean;
  /** What the call mode, the `weir_cost` entry or the `costs` key says. Null if Weir must infer it. */
  readonly declared: Costs | null;
  /** The rule has a `costs` key. */
  readonly hasCostsKey: boolean;
  /** A reported cost, or an undeclared named cost at a pay-afterwards rule. */
  readonly isPaidAfterwards: boolean;
  /** A cost that the call names, other than a `hits_addend` of 1 for the whole call, or any reported cost. */
  readonly isNamedCost: boolean;
  /** It can be part of an end-of-stream call, so it is applied even if the call lacks a required key. */
  readonly appliesWithoutKey: boolean;
  /** `limit.isCustomerBlocked` is set only if the block also rejects this check. */
  readonly isOfBlockedCustomer?: boolean;
  /** For a slot release: when the slot was taken. */
  readonly takenAt: number | undefined;
}

export interface Plan {
  readonly matches: readonly Match[];
  /** The first limit of each descriptor, then all further limits. Replaced and exempted limits are left out. */
  readonly checks: readonly Check[];
  /** The checks that `exempt` has lifted. */
  readonly exempted: readonly Check[];
  /** The call lacks a required key, even if it needs none. */
  readonly lacksKey: boolean;
  readonly hasReplaced: boolean;
  /** What a rejection does to the other charges of the call. */
  readonly policy: 'independent' | 'stop_when_over' | 'all_or_nothing';
  /** `on_missing_key`, if the call lacks a required key. */
  readonly missingKey: 'closed' | 'open' | null;
  /** The call releases a concurrency slot. */
  readonly isEndOfStream: boolean;
  /** The rules that the call marks as pay-afterwards. */
  readonly marks: readonly string[];
}

export interface PlanContext extends MatchContext {
  readonly settings: Settings;
  readonly matcher: Matcher;
  readonly markedRules: ReadonlySet<string>;
}

export function planCall(context: PlanContext, call: Call): Plan {
  const { descriptors } = call;
  const found = descriptors.map(({ entries, limit }) => context.matcher.match(entries, limit));
  const declarations = found.map(({ costs }, index) => findDeclaration(call, index, costs));
  const matches = found.map((match, index) =>
    descriptors[index]?.isRefund || declarations[index] === 'reported'
      ? restoreSuppliedLimit(match)
      : match,
  );
  const byDescriptor = matches.map((match, index) =>
    match.limits.map((limit) => {
      const declared = declarations[index] ?? null;
      const isMarked = declared === null && context.markedRules.has(match.ruleId);
      const known = { index, declared, isMarked, hasCostsKey: match.costs !== null };
      // A customer's block does not apply to reported costs.
      if (declared === 'reported')
        return planCheck(call, { ...limit, isCustomerBlocked: false }, known);
      return planCustomerCheck(context, limit, (enforced) => planCheck(call, enforced, known));
    }),
  );
  const all = [
    ...byDescriptor.flatMap((checks) => checks.slice(0, 1)),
    ...byDescriptor.flatMap((checks) => checks.slice(1)),
  ];
  const replaced = new Set(matches.flatMap(listReplaced));
  const applying = all.filter(
    ({ limit, isOfBlockedCustomer }) => isOfBlockedCustomer || !replaced.has(limit.name),
  );
  const isExempt = matches.some(({ rule, isUnlimited }) => rule?.exempt && isUnlimited);
  const checks = isExempt ? keepDespiteExemption(context, call, applying) : applying;
  const isBlocked =
    context.operator.mode !== 'open' &&
    checks.some(
      ({ isOfBlockedCustomer, index }) => isOfBlockedCustomer && !descriptors[index]?.isRefund,
    );
  const needsKey = descriptors.some(
    ({ isRefund }, index) => !isRefund && declarations[index] !== 'reported',
  );
  const onMissingKey = findMissingKey(context, descriptors);
  const missingKey = isExempt || !needsKey ? null : onMissingKey;
  const zeroHit = checks.filter(
    ({ index, declared }) => declared === null && descriptors[index]?.hits === 0,
  );
  return {
    matches,
    checks,
    exempted: applying.filter((check) => !checks.includes(check)),
    lacksKey: onMissingKey !== null,
    hasReplaced: applying.length < all.length,
    policy: isBlocked ? 'all_or_nothing' : choosePolicy(context, matches),
    missingKey,
    isEndOfStream: descriptors.some(({ slot }) => slot !== undefined),
    marks: missingKey === 'closed' ? [] : zeroHit.map(({ index }) => matches[index]?.ruleId ?? ''),
  };
}

/**
 * An exempt call keeps its bans and blocks, and releases the slots that it holds. In quota mode, a limit of 0 is a ban
 * only if every other quota of the call is 0 too.
 */
function keepDespiteExemption(
  { settings }: PlanContext,
  { descriptors }: Call,
  checks: readonly Check[],
): Check[] {
  const isZero = ({ limit, index, isOfBlockedCustomer }: Check): boolean =>
    !descriptors[index]?.isRefund && (isOfBlockedCustomer === true || limit.capacity === 0);
  const quotas = checks.filter(
    ({ limit, index, isOfBlockedCustomer }) =>
      isQuota(limit, settings) && !(isOfBlockedCustomer && !descriptors[index]?.isRefund),
  );
  const hasQuota = quotas.some(({ index }) =>
    quotas.every((quota) => quota.index !== index || !isZero(quota)),
  );
  return checks.filter(
    (check) =>
      descriptors[check.index]?.slot?.counterIds.includes(check.limit.counterId) ||
      (isZero(check) && !(hasQuota && quotas.includes(check))),
  );
}

/** Whether the check belongs to a CHECK. */
export function isAsking({ askedHits }: Check): boolean {
  return askedHits !== undefined;
}

export function isQuota(limit: Limit, settings: Settings): boolean {
  return limit.isQuota || (settings.QUOTA_MODE !== undefined && !limit.isCustomerBlocked);
}

function listReplaced({ isUnlimited, rule, limits }: Match): readonly string[] {
  if (isUnlimited) return rule?.rate_limit?.replaces?.map(({ name }) => name) ?? [];
  return limits.flatMap(({ replaces }) => replaces);
}

/** A block is a limit of 0 that is always enforced, except for refunds and in an open domain. */
function planCustomerCheck(
  { operator }: PlanContext,
  limit: Limit,
  plan: (limit: Limit) => Check,
): Check {
  if (!limit.isCustomerBlocked) return plan(limit);
  const check = { ...plan(toBlockedLimit(limit)), isOfBlockedCustomer: true };
  const isExempt = check.action === 'refund' || operator.mode === 'open';
  return isExempt ? { ...check, limit: { ...limit, isCustomerBlocked: false } } : check;
}

export function toBlockedLimit(limit: Limit): Limit {
  return {
    ...(limit.whenLimited ?? limit),
    requests: 0,
    capacity: 0,
    isShadow: false,
    isQuota: false,
    chargesAll: false,
    lockoutMs: 0,
    isCustomerBlocked: true,
  };
}

function hasNamedCost(call: Call, index: number): boolean {
  const { hits } = call.descriptors[index] as Descriptor;
  return hits === undefined ? (call.hits ?? 1) > 1 : hits > 0;
}

/** The mode takes precedence, and then the entry. The key `costs: reported` applies only to named costs. */
function findDeclaration(call: Call, index: number, key: Costs | null): Costs | null {
  if (call.mode === 'CHECK') return 'upfront';
  if (call.mode === 'CONSUME') return 'reported';
  const { cost } = call.descriptors[index] as Descriptor;
  if (cost !== undefined) return cost === 'reported' ? cost : 'upfront';
  return key === 'reported' && !hasNamedCost(call, index) ? 'upfront' : key;
}

type Known = Pick<Check, 'index' | 'declared' | 'hasCostsKey'> & { readonly isMarked: boolean };

function planCheck(call: Call, limit: Limit, { isMarked, ...known }: Known): Check {
  const { index, declared } = known;
  const isReported = declared === 'reported';
  const { hits: own, isRefund, slot } = call.descriptors[index] as Descriptor;
  const named = own ?? call.hits;
  const cost = named ?? 1;
  const isPaidAfterwards = !isRefund && (isReported || (isMarked && (named ?? 0) > 0));
  const check = (action: Action, hits: number): Check => ({
    ...known,
    limit,
    action,
    hits,
    isConsume: call.mode === 'CONSUME',
    isPaidAfterwards,
    isNamedCost: isReported || hasNamedCost(call, index),
    appliesWithoutKey:
      isReported ||
      isRefund === true ||
      (limit.kind !== 'concurrent' && (action === 'charge' ? isMarked : action === 'payment')),
    takenAt: slot?.takenAt,
  });
  if (call.mode === 'CHECK')
    return { ...check('check', 0), askedHits: limit.kind === 'concurrent' ? 1 : cost };
  if (limit.kind === 'concurrent')
    return check(...planSlot(call, index, limit, isReported || (isPaidAfterwards && cost > 1)));
  if (isRefund) return check('refund', slot === undefined ? cost : 0);
  if (cost === 0) return check('check', 0);
  return check(isPaidAfterwards || limit.chargesAll ? 'payment' : 'charge', cost);
}

function planSlot(call: Call, index: number, limit: Limit, isWorkDone: boolean): [Action, number] {
  const { isRefund, slot } = call.descriptors[index] as Descriptor;
  // A token names only the slots that its request got, and a shadow or quota limit may have had none left.
  if (isRefund) return ['refund', slot?.counterIds.includes(limit.counterId) === false ? 0 : 1];
  const isEndOfStream = call.descriptors.some((descriptor) => descriptor.slot !== undefined);
  return isEndOfStream || isWorkDone ? ['refund', 0] : ['charge', 1];
}

function choosePolicy({ file, settings }: PlanContext, matches: readonly Match[]): Plan['policy'] {
  const isAtomic = matches.some(
    ({ limits, isAllOrNothing }) =>
      isAllOrNothing || limits.length > 1 || limits[0]?.kind === 'concurrent',
  );
  if (isAtomic || file.charge === 'all_or_nothing') return 'all_or_nothing';
  return settings.STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT ? 'stop_when_over' : 'independent';
}

function findMissingKey(
  { file, operator }: PlanContext,
  descriptors: readonly Descriptor[],
): Plan['missingKey'] {
  if (operator.mode === 'open') return null;
  const keys = new Set(descriptors.flatMap(({ entries }) => entries.map(({ key }) => key)));
  const isMissing = file.required_keys?.some((key) => !keys.has(key)) === true;
  return isMissing ? (file.on_missing_key ?? 'closed') : null;
}
