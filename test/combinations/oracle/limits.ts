/** Finds the limits that apply to a descriptor: the file's, as changed by operators, or the one that the request supplies. */
import { BlockList, isIPv4 } from 'node:net';
import {
  type Amount,
  type Costs,
  type CustomerLimit,
  type Entry,
  type FileLimit,
  type FileRule,
  formatEntries,
  formatLimit,
  formatOverrideName,
  formatRulePath,
  type LimitOverride,
  type LimitsFile,
  listLimitNames,
  listRateLimits,
  type OnLimit,
  type OperatorState,
  type RequestLimit,
  stripBillingDay,
  type Unit,
} from '../inputs.ts';
import {
  type Calendar,
  findCalendarWindow,
  findEpochWindow,
  UNIT_MS,
  type Window,
} from './windows.ts';

const REFERENCE_KEYS = ['name', 'unit', 'requests_per_unit', 'replaces'];

export interface Limit {
  /** Limits with the same id share a counter. */
  readonly counterId: string;
  /** The descriptor, as its counter names it. */
  readonly counted: string;
  /** The name by which `weir usage` selects the limit. Null without `keep_periods`. */
  readonly usageName: string | null;
  readonly hasPlans?: boolean;
  readonly kind: 'fixed_window' | 'sliding_window' | 'token_bucket' | 'concurrent';
  /** Null for a concurrency limit. */
  readonly unit: Unit | null;
  readonly multiplier: number;
  readonly lengthMs: number;
  /** The current window; meaningful only for `fixed_window`. */
  readonly window: Window;
  readonly calendar: Calendar | null;
  readonly requests: number;
  /** The burst of a bucket, otherwise `requests`. */
  readonly capacity: number;
  readonly name: string;
  readonly replaces: readonly string[];
  readonly isHidden: boolean;
  readonly isShadow: boolean;
  readonly isQuota: boolean;
  readonly warnsNear: boolean;
  /** `block_for`, or 0. */
  readonly lockoutMs: number;
  /** `charge: all` */
  readonly chargesAll: boolean;
  readonly onLimit: OnLimit | null;
  /** What operators have changed about this limit. */
  readonly customer: 'plan' | 'number' | null;
  /** A record has an active dated value. */
  readonly isDated?: boolean;
  readonly topUp?: number;
  /** A record applies through `customer_key`. */
  readonly inheritsRecord: boolean;
  /** Set if the customer is `unlimited`. It holds the file's limit. */
  readonly whenLimited?: Limit;
  readonly isCustomerBlocked: boolean;
  readonly override: LimitOverride['effect'] | null;
  readonly hasBillingDay: boolean;
  /** The limit has a key that envoyproxy/ratelimit lacks. */
  readonly hasOwnKeys: boolean;
}

export interface Match {
  /** Identifies what a zero-hit check marks as pay-afterwards. */
  readonly ruleId: string;
  /** The nearest `costs` key, even if only the first entries match. */
  readonly costs: Costs | null;
  /** The rule of the file, if it has a limit. */
  readonly rule: FileRule | null;
  readonly isUnlimited: boolean;
  /** The rule has `charge: all_or_nothing`, or inherits it from a descriptor. */
  readonly isAllOrNothing: boolean;
  /** The rule has or inherits `exempt`, `charge`, `costs` or `on_limit`. */
  readonly hasWeirKeys: boolean;
  /** The file's limits with the operators' changes. */
  readonly fileLimits: readonly Limit[];
  /** The limits that are enforced. They differ from `fileLimits` only if the request supplies a limit. */
  readonly limits: readonly Limit[];
  /** The limit that the request supplies. It is not in `limits` if an operator has set a number. */
  readonly supplied: Limit | null;
}

export interface MatchContext {
  readonly file: LimitsFile;
  readonly operator: OperatorState;
  readonly now: number;
}

/** Remembers its matches, because a long run would otherwise spend much of its time here. */
export class Matcher {
  readonly #context: MatchContext;
  readonly #matches = new Map<string, Match>();

  constructor(context: MatchContext) {
    this.#context = context;
  }

  match(entries: readonly Entry[], limit: RequestLimit | undefined): Match {
    const id = `${formatEntries(entries)} ${limit ? formatLimit(limit) : ''}`;
    const match = this.#matches.get(id) ?? matchDescriptor(this.#context, entries, limit);
    this.#matches.set(id, match);
    return match;
  }
}

/** The nearest `charge` key decides. */
function chargesAll(levels: readonly Pick<FileRule, 'charge'>[]): boolean {
  return levels.findLast(({ charge }) => charge)?.charge === 'all';
}

function matchDescriptor(
  context: MatchContext,
  sent: readonly Entry[],
  requestLimit: RequestLimit | undefined,
): Match {
  const entries = stripBillingDay(sent);
  const rules = findRules(context.file, entries);
  const rule = rules.at(-1) ?? null;
  const isExempt = rule?.exempt === true;
  const isUnlimited = isExempt || rule?.rate_limit?.unlimited === true;
  const ruleId = rule === null ? entries.map(({ key }) => key).join('.') : formatRulePath(rules);
  const fileLimits = rule === null || isUnlimited ? [] : listLimits(context, rules, sent);
  const levels = entries.map((_, index) =>
    findRules(context.file, entries.slice(0, index + 1)).at(-1),
  );
  const costs = [context.file, ...levels].findLast((level) => level?.costs)?.costs ?? null;
  const match = {
    ruleId,
    costs,
    rule,
    isUnlimited,
    isAllOrNothing: rules.some(({ charge }) => charge === 'all_or_nothing'),
    hasWeirKeys:
      isExempt ||
      costs !== null ||
      (rule?.on_limit ?? context.file.on_limit) !== undefined ||
      chargesAll([context.file, ...rules]),
    fileLimits,
    limits: fileLimits,
    supplied: null,
  };
  if (requestLimit === undefined || (isExempt && requestLimit.requests > 0)) return match;
  const supplied = buildRequestLimit(context, { entries, rules, fileLimits }, requestLimit);
  if (fileLimits.some(hasOperatorNumber)) {
    const enforce = (limit: Limit): Limit =>
      hasOperatorNumber(limit) && !limit.isCustomerBlocked
        ? { ...limit, isShadow: false, lockoutMs: getEnforcedLockoutMs(limit) }
        : limit;
    return { ...match, supplied, limits: fileLimits.map(enforce) };
  }
  return { ...match, supplied, isUnlimited: false, limits: [supplied] };
}

/** Returns the match of a refund or a reported cost. A customer's block does not replace its supplied limit. */
export function restoreSuppliedLimit(match: Match): Match {
  const { supplied, fileLimits } = match;
  const isReplaced = fileLimits.some((limit) =>
    hasOperatorNumber({ ...limit, isCustomerBlocked: false }),
  );
  return supplied === null || isReplaced ? match : { ...match, limits: [supplied] };
}

/** A request that supplies a limit is never locked out by a limit in shadow mode. */
function getEnforcedLockoutMs(limit: Limit | undefined): number {
  return limit?.isShadow === false ? limit.lockoutMs : 0;
}

function hasOperatorNumber({ customer, isCustomerBlocked, override }: Limit): boolean {
  return isCustomerBlocked || customer !== null || (override !== null && 'limit' in override);
}

/** Returns one rule for each entry, or none if an entry has no rule. The generated siblings have distinct keys. */
function findRules(file: LimitsFile, entries: readonly Entry[]): FileRule[] {
  const rules: FileRule[] = [];
  for (const { key, value } of entries) {
    const siblings = (rules.at(-1) ?? file).descriptors ?? [];
    const rule = siblings.find(
      (candidate) => candidate.key === key && matchesValue(candidate, value),
    );
    if (rule === undefined) return [];
    rules.push(rule);
  }
  return rules;
}

function matchesValue({ value: pattern, values, cidr }: FileRule, value: string): boolean {
  if (values !== undefined) return values.includes(value);
  if (cidr !== undefined)
    return isIPv4(value) && cidr.some((candidate) => isInNetwork(value, candidate));
  if (pattern === undefined) return true;
  return pattern.endsWith('*') ? value.startsWith(pattern.slice(0, -1)) : value === pattern;
}

function isInNetwork(address: string, network: string): boolean {
  const [first = '', bits] = network.split('/');
  const list = new BlockList();
  list.addSubnet(first, Number(bits));
  return list.check(address);
}

/** Names the counters of a descriptor. With `share_threshold`, the rule's first value replaces the request's value. */
function formatCounted(rules: readonly FileRule[], entries: readonly Entry[]): string {
  const counted = entries.map(({ key, value }, index) => {
    const rule = rules[index];
    const shared = rule?.share_threshold && (rule.value ?? (rule.values ?? rule.cidr)?.[0]);
    return { key, value: shared ?? value };
  });
  return formatEntries(counted);
}

function listLimits(
  context: MatchContext,
  rules: readonly FileRule[],
  sent: readonly Entry[],
): Limit[] {
  const entries = stripBillingDay(sent);
  const { file, now } = context;
  const rule = rules.at(-1) as FileRule;
  const counted = formatCounted(rules, entries);
  const records = findRecords(context, entries);
  const path = formatRulePath(rules);
  const names = listLimitNames(rule, path);
  const levels = [file, ...rules];
  const { concurrent } = rule;
  const slots: FileLimit[] = concurrent
    ? [
        {
          requests_per_unit: concurrent.requests,
          ...(concurrent.plans && { plans: concurrent.plans }),
        },
      ]
    : [];
  return [...listRateLimits(rule), ...slots].map((source, index) => {
    const { requests_per_unit: requests = 0 } = source;
    const { multiplier, ...shape } = readShape(source, rule);
    const calendar = findCalendar(
      source,
      levels,
      records.find(({ startsOn }) => startsOn)?.startsOn ?? readBillingDay(source, sent),
    );
    const limit: Limit = {
      ...locateCounter(counted, { ...shape, calendar }, now),
      multiplier,
      requests,
      capacity: source.burst ?? requests,
      name: source.name ?? '',
      replaces: source.replaces?.map(({ name }) => name) ?? [],
      isHidden: source.hidden === true,
      isShadow: (rule.shadow_mode ?? source.shadow_mode) === true,
      isQuota: rule.quota_mode === true,
      warnsNear: source.warn_near === true,
      lockoutMs: Number.parseInt(source.block_for ?? '0', 10) * UNIT_MS.second,
      chargesAll: chargesAll(levels),
      onLimit: mergeOnLimit(file.on_limit, rule.on_limit),
      customer: null,
      inheritsRecord: records.some((record) => record.entries.length < entries.length),
      isCustomerBlocked: records.some(({ isBlocked }) => isBlocked),
      isDated: records.some(({ dated }) => dated),
      topUp: sumTopUps(records, names[index]),
      override: null,
      hasBillingDay: source.starts_on !== undefined,
      hasPlans: source.plans !== undefined,
      usageName: source.keep_periods ? formatOverrideName(names[index] ?? '', path) : null,
      hasOwnKeys: Object.keys(source).some((key) => !REFERENCE_KEYS.includes(key)),
    };
    const name = names[index] ?? '';
    const own = applyRecords(limit, source, records, name);
    const [first, ...others] = listOverrides(context, { counted, path, name });
    if (first === undefined || !isBlock(first) || own.isShadow) return applyOverride(own, first);
    const ofRule = others.find(({ target }) => target.entries === undefined);
    return { ...applyOverride(own, ofRule), isCustomerBlocked: true };
  });
}

/** Returns the descriptor's own record, and then the record of its entry with the customer key. */
function findRecords(
  { file, operator, now }: MatchContext,
  entries: readonly Entry[],
): CustomerLimit[] {
  const customer = entries.filter(({ key }) => key === file.customer_key);
  return [...new Set([entries, customer].map(formatEntries))].flatMap((text) =>
    operator.customers
      .filter((record) => formatEntries(record.entries) === text)
      .flatMap((record) => applyDates(record, now)),
  );
}

/** Drops inactive dated values. An active dated limit becomes a record that comes first. */
function applyDates({ dated, ...record }: CustomerLimit, now: number): CustomerLimit[] {
  const { from = 0, until = Infinity, plan, limit } = dated ?? {};
  if (dated === undefined || now < from || now >= until) return [record];
  const first = limit?.isTopUp === false ? [{ entries: record.entries, ...limit }] : [];
  return [...first, { ...record, dated, ...(plan !== undefined && { plan }) }];
}

function sumTopUps(records: readonly CustomerLimit[], name: string | undefined): number {
  return records
    .flatMap(({ dated }) => dated?.limit ?? [])
    .reduce((sum, limit) => sum + (limit.isTopUp && limit.name === name ? limit.requests : 0), 0);
}

function addTopUp(limit: Limit): Limit {
  return limit.topUp && !limit.whenLimited
    ? setRequests(limit, limit.requests + limit.topUp)
    : limit;
}

/** A limit without a unit stands for the rule's `concurrent`. */
function readShape(
  { unit, unit_multiplier: multiplier = 1, algorithm = 'fixed_window' }: FileLimit,
  { concurrent }: FileRule,
): Pick<Limit, 'kind' | 'unit' | 'multiplier' | 'lengthMs'> {
  if (unit !== undefined)
    return { kind: algorithm, unit, multiplier, lengthMs: UNIT_MS[unit] * multiplier };
  const lengthMs = Number.parseInt(concurrent?.expires ?? '', 10) * UNIT_MS.minute;
  return { kind: 'concurrent', unit: null, multiplier, lengthMs };
}

function isBlock({ target, effect }: LimitOverride): boolean {
  return target.rule === undefined && 'limit' in effect && effect.limit === 0;
}

/** Returns the overrides by precedence: one for a descriptor comes before one for its rule. */
function listOverrides(
  { file, operator }: MatchContext,
  { counted, path, name }: Readonly<Record<'counted' | 'path' | 'name', string>>,
): LimitOverride[] {
  const matching = operator.overrides.filter(({ target: { entries, rule = path } }) => {
    const matchesCounter = !entries || formatCounted(findRules(file, entries), entries) === counted;
    return matchesCounter && (rule === path || rule === formatOverrideName(name, path));
  });
  return matching.toSorted((a, b) => Number(!a.target.entries) - Number(!b.target.entries));
}

function locateCounter(
  counted: string,
  shape: Pick<Limit, 'kind' | 'unit' | 'lengthMs' | 'calendar'>,
  now: number,
): typeof shape & Pick<Limit, 'counterId' | 'counted' | 'window'> {
  const { kind, unit, lengthMs, calendar } = shape;
  const window =
    calendar === null || unit === null
      ? findEpochWindow(lengthMs, now)
      : findCalendarWindow(unit, calendar, now);
  const start = calendar === null ? '' : ` from day ${calendar.monthStarts}`;
  return { ...shape, window, counted, counterId: `${counted} ${kind} ${lengthMs} ms${start}` };
}

function findCalendar(
  { calendar, starts_on }: FileLimit,
  levels: readonly Pick<FileRule, 'timezone' | 'week_starts'>[],
  billingDay: number,
): Calendar | null {
  if (calendar === undefined && starts_on === undefined) return null;
  return {
    timezone: levels.findLast(({ timezone }) => timezone)?.timezone ?? 'UTC',
    weekStarts: levels.findLast(({ week_starts }) => week_starts)?.week_starts ?? 'monday',
    monthStarts: starts_on === undefined ? 1 : billingDay,
  };
}

/** A request without a valid day counts from the 1st. */
function readBillingDay({ starts_on }: FileLimit, sent: readonly Entry[]): number {
  if (typeof starts_on === 'number') return starts_on;
  const value = sent.find(({ key }) => key === starts_on)?.value ?? '';
  return Number(/\d\d?$/.exec(value)?.[0] ?? 1);
}

function mergeOnLimit(top: OnLimit | undefined, own: OnLimit | undefined): OnLimit | null {
  if (top === undefined && own === undefined) return null;
  return { ...top, ...own, headers: { ...top?.headers, ...own?.headers } };
}

/** Any record's own number takes precedence over the plan. Among records, the first that sets a field wins. */
function applyRecords(
  limit: Limit,
  { plans }: FileLimit,
  records: readonly CustomerLimit[],
  name: string,
): Limit {
  const own = records.find(
    (record) => record.requests !== undefined && (record.name ?? name) === name,
  );
  if (own?.requests !== undefined) return setAmount({ ...limit, customer: 'number' }, own.requests);
  const plan = records.find((record) => record.plan)?.plan;
  const planRequests = plan === undefined ? undefined : plans?.[plan];
  if (planRequests === undefined) return limit;
  return setAmount({ ...limit, customer: 'plan' }, planRequests);
}

/** `unlimited` is the largest limit that can be counted, and clients do not see it. */
function setAmount(limit: Limit, amount: Amount): Limit {
  if (amount !== 'unlimited') return setRequests(limit, amount);
  const max = limit.kind === 'fixed_window' ? 1e15 : 2 ** 32 - 1;
  return {
    ...limit,
    requests: max,
    capacity: max,
    isHidden: true,
    hasOwnKeys: true,
    whenLimited: limit,
  };
}

/** `--limit` on a rule leaves customer limits and top-ups alone; `--scale` changes them too. */
function applyOverride(base: Limit, override: LimitOverride | undefined): Limit {
  const limit = addTopUp(base);
  if (override === undefined) return limit;
  const { target, effect } = override;
  if ('scale' in effect) {
    if (limit.whenLimited) return { ...limit, override: effect };
    const requests = Math.floor(limit.requests * effect.scale);
    const capacity = Math.floor(limit.capacity * effect.scale);
    return { ...limit, requests, capacity, override: effect };
  }
  if (target.entries === undefined && limit.customer !== null) return limit;
  if (target.entries === undefined)
    return { ...addTopUp(setRequests(base, effect.limit)), override: effect };
  return { ...setRequests(limit.whenLimited ?? limit, effect.limit), override: effect };
}

/** A bucket's burst keeps its proportion to the rate. */
function setRequests(limit: Limit, requests: number): Limit {
  const { capacity, requests: before } = limit;
  return {
    ...limit,
    requests,
    capacity: before === 0 ? requests : Math.ceil((capacity * requests) / before),
  };
}

interface MatchedRules {
  readonly entries: readonly Entry[];
  readonly rules: readonly FileRule[];
  readonly fileLimits: readonly Limit[];
}

/** The counterpart is the file's limit with the same unit and multiplier, or else the first one. */
function buildRequestLimit(
  { file, now }: MatchContext,
  { entries, rules, fileLimits }: MatchedRules,
  { requests: supplied, unit, multiplier }: RequestLimit,
): Limit {
  const sameWindow = fileLimits.find(
    (candidate) => candidate.unit === unit && candidate.multiplier === multiplier,
  );
  const counterpart = sameWindow ?? fileLimits[0];
  const override = counterpart?.override ?? null;
  const { topUp = 0, calendar = null, usageName = null }: Partial<Limit> = sameWindow ?? {};
  const total = supplied + topUp;
  const requests = override && 'scale' in override ? Math.floor(total * override.scale) : total;
  const lengthMs = UNIT_MS[unit] * multiplier;
  return {
    ...locateCounter(
      formatEntries(entries),
      { kind: 'fixed_window', unit, lengthMs, calendar },
      now,
    ),
    multiplier,
    requests,
    capacity: requests,
    name: '',
    replaces: [],
    isHidden: counterpart?.isHidden ?? false,
    isShadow: false,
    isQuota: fileLimits.some(({ isQuota }) => isQuota),
    warnsNear: false,
    lockoutMs: getEnforcedLockoutMs(counterpart),
    chargesAll: rules.length > 0 && chargesAll([file, ...rules]),
    onLimit: mergeOnLimit(file.on_limit, rules.at(-1)?.on_limit),
    customer: null,
    inheritsRecord: false,
    isCustomerBlocked: false,
    override,
    hasBillingDay: sameWindow?.hasBillingDay ?? false,
    usageName,
    hasOwnKeys:
      usageName !== null ||
      calendar !== null ||
      counterpart?.isHidden === true ||
      getEnforcedLockoutMs(counterpart) > 0,
  };
}
