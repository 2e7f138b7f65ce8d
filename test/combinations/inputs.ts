/** The inputs of a scenario. The generators produce them; the oracle and the replicas both receive them. */

export const UNITS = ['second', 'minute', 'hour', 'day', 'week', 'month', 'year'] as const;
export type Unit = (typeof UNITS)[number];

export type Costs = 'upfront' | 'reported';

/** The value of a plan or of a customer's own limit. */
export type Amount = number | 'unlimited';

/** The properties of the following five types are the keys of a limits file. */
export interface LimitsFile {
  readonly domain: string;
  readonly charge?: 'all' | 'all_or_nothing';
  readonly costs?: Costs;
  readonly customer_key?: string;
  readonly required_keys?: readonly string[];
  readonly on_missing_key?: 'closed' | 'open';
  readonly on_limit?: OnLimit;
  readonly timezone?: string;
  readonly week_starts?: string;
  readonly descriptors: readonly FileRule[];
}

export interface FileRule {
  readonly key: string;
  readonly value?: string;
  readonly values?: readonly string[];
  readonly cidr?: readonly string[];
  readonly share_threshold?: true;
  readonly rate_limit?: FileLimit;
  readonly rate_limits?: readonly FileLimit[];
  readonly concurrent?: FileConcurrencyLimit;
  readonly exempt?: true;
  readonly shadow_mode?: true;
  readonly quota_mode?: true;
  readonly charge?: 'all' | 'all_or_nothing';
  readonly costs?: Costs;
  readonly on_limit?: OnLimit;
  readonly timezone?: string;
  readonly week_starts?: string;
  readonly detailed_metric?: true;
  readonly value_to_metric?: true;
  readonly descriptors?: readonly FileRule[];
}

export interface FileLimit {
  readonly unlimited?: true;
  readonly name?: string;
  readonly unit?: Unit;
  readonly unit_multiplier?: number;
  readonly requests_per_unit?: number;
  readonly algorithm?: 'fixed_window' | 'sliding_window' | 'token_bucket';
  readonly burst?: number;
  readonly calendar?: true;
  readonly starts_on?: string | number;
  readonly plans?: Readonly<Record<string, Amount>>;
  readonly replaces?: readonly { readonly name: string }[];
  readonly shadow_mode?: true;
  readonly hidden?: true;
  /** In seconds, such as `20s`. */
  readonly block_for?: string;
  readonly warn_near?: true;
  readonly suggest?: true;
  readonly keep_periods?: number;
}

interface FileConcurrencyLimit {
  readonly requests: number;
  readonly plans?: Readonly<Record<string, Amount>>;
  readonly expires: `${number}m`;
}

export interface OnLimit {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly problem?: boolean;
}

/** The environment variables that both replicas share. An absent variable has its default. */
export interface Settings {
  readonly LOCAL_CACHE_SIZE_IN_BYTES?: string;
  readonly STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT?: 'true';
  readonly SHADOW_MODE?: 'true';
  readonly QUOTA_MODE?: 'true';
  readonly LIMIT_RESPONSE_HEADERS_ENABLED?: 'true';
  readonly LIMIT_REQUEST_HEADERS_ENABLED?: 'true';
  readonly LIMIT_PER_UNIT_HEADERS_ENABLED?: 'true';
  readonly LIMIT_POLICY_HEADERS?: 'draft-10';
  readonly LIMIT_RETRY_AFTER?: 'true';
}

export interface Entry {
  readonly key: string;
  readonly value: string;
}

/** The entry in which requests send the billing day. */
export const BILLING_DAY_KEY = 'billing_day';

export interface RequestLimit {
  readonly requests: number;
  readonly unit: Unit;
  readonly multiplier: number;
}

export interface Descriptor {
  readonly entries: readonly Entry[];
  /** `hits_addend` of the descriptor. */
  readonly hits?: number;
  /** The value of a `weir_cost` entry. */
  readonly cost?: Costs | 'misspelled';
  readonly isRefund?: true;
  readonly limit?: RequestLimit;
  /** Makes a refund a slot release. */
  readonly slot?: Slot;
}

/** The concurrency slots of an allowed call. */
export interface Slot {
  /** The `weir_place` of the response. The other fields are for the oracle. */
  readonly token: string;
  readonly takenAt: number;
  readonly counterIds: readonly string[];
}

/** The values of a request's `quota_mode`, in the order of Envoy's enum. */
export const CALL_MODES = ['DEFAULT', 'CHECK_AND_CONSUME', 'CHECK', 'CONSUME'] as const;
export type CallMode = (typeof CALL_MODES)[number];

/** One ShouldRateLimit request. */
export interface Call {
  readonly mode: CallMode;
  readonly descriptors: readonly Descriptor[];
  /** `hits_addend` of the request; never 0. */
  readonly hits?: number;
}

/** `weir override set` for a descriptor, or for a rule by its path or by the name of one limit. */
export interface LimitOverride {
  /** With `entries`, `rule` selects one of the descriptor's limits. */
  readonly target: { readonly entries?: readonly Entry[]; readonly rule?: string };
  readonly effect: { readonly limit: number } | { readonly scale: number };
}

/** A customer's record. */
export interface CustomerLimit {
  readonly entries: readonly Entry[];
  readonly requests?: Amount;
  /** Restricts `requests` to the limit with this name. */
  readonly name?: string;
  readonly plan?: string;
  readonly startsOn?: number;
  readonly isBlocked?: boolean;
  readonly dated?: Dated;
}

/** Values that apply from `from`, and before `until`. */
export interface Dated {
  readonly from?: number;
  readonly until?: number;
  /** '' stands for no plan. */
  readonly plan?: string;
  readonly limit?: { readonly name: string; readonly requests: number; readonly isTopUp: boolean };
}

/** Everything that operators have set in one domain. */
export interface OperatorState {
  readonly mode: 'open' | 'closed' | null;
  readonly overrides: readonly LimitOverride[];
  readonly customers: readonly CustomerLimit[];
}

export const NO_OPERATOR_STATE: OperatorState = { mode: null, overrides: [], customers: [] };

/** Longer than all clock steps of a round together, so no override expires. */
export const OVERRIDE_SECONDS = 86_400;

export function formatEntries(entries: readonly Entry[]): string {
  return entries.map(({ key, value }) => `${key}=${value}`).join(',');
}

/** The billing day is not part of what rules match and counters count. */
export function stripBillingDay(entries: readonly Entry[]): Entry[] {
  return entries.filter(({ key }) => key !== BILLING_DAY_KEY);
}

/** Returns the limits of `rate_limit` or `rate_limits`. */
export function listRateLimits({ rate_limit, rate_limits = [] }: FileRule): readonly FileLimit[] {
  return rate_limit === undefined ? rate_limits : [rate_limit];
}

/** Returns the names by which operators address the limits of a rule. The concurrency limit is last. */
export function listLimitNames(rule: FileRule, path: string): string[] {
  const names = listRateLimits(rule).map((limit) => {
    const {
      name,
      unit = null,
      unit_multiplier: multiplier = 1,
      requests_per_unit: requests = 0,
    } = limit;
    return (
      name ?? (rule.rate_limit ? path : `${path}.${formatLimit({ requests, unit, multiplier })}`)
    );
  });
  return rule.concurrent ? [...names, `${path}.concurrent`] : names;
}

/** In an override, the path of a rule selects all of its limits, so an unnamed `rate_limit` needs a suffix. */
export function formatOverrideName(name: string, path: string): string {
  return name === path ? `${path}.rate_limit` : name;
}

/** Returns `5/hour`, `5/2 hours` or `5 at once`. */
export function formatLimit(
  limit: Omit<RequestLimit, 'unit'> & { readonly unit: Unit | null },
): string {
  const { requests, unit, multiplier } = limit;
  if (unit === null) return `${requests} at once`;
  return multiplier === 1 ? `${requests}/${unit}` : `${requests}/${multiplier} ${unit}s`;
}

/** Returns the path by which `weir override` addresses the last of these nested rules. */
export function formatRulePath(rules: readonly FileRule[]): string {
  const names = rules.map(({ key, value, cidr, values = cidr }) => {
    if (values !== undefined) return `${key}_${values[0]}${values.length > 1 ? '+more' : ''}`;
    return value === undefined ? key : `${key}_${value}`;
  });
  return names.join('.');
}
