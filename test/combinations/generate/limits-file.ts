/** Generates a limits file and the descriptors that clients send to it. Limits are small, so a few calls exhaust them. */
import {
  type Amount,
  BILLING_DAY_KEY,
  type Entry,
  type FileLimit,
  type FileRule,
  formatRulePath,
  type LimitsFile,
  listRateLimits,
  type OnLimit,
  type RequestLimit,
  UNITS,
  type Unit,
} from '../inputs.ts';
import type { Random } from './random.ts';

/** The limits-file keys that the generator never produces, each with the reason. */
export const EXCLUDED_KEYS: Readonly<Record<string, string>> = {
  on_store_failure: 'applies only during a Redis outage, which test/faults covers',
  critical: 'applies only while Redis recovers, which test/counters/guarded covers',
  quota: 'leased limits are approximate by design, so test/simulation checks their bounds instead',
  metadata: 'is copied into dynamic metadata and affects no decision, header or counter',
};

/** One rule with a limit, as clients and operators address it. */
export interface Route {
  readonly rule: FileRule;
  readonly path: string;
  /** The descriptors that clients send. Most of them match `rule`. */
  readonly clients: readonly (readonly Entry[])[];
  /** The limit that some requests supply. */
  readonly requestLimit: RequestLimit | null;
  /** Whether clients send zero-hit checks. Other routes keep ordinary named costs for the whole scenario. */
  readonly paysAfterwards: boolean;
}

export interface Domain {
  readonly file: LimitsFile;
  readonly routes: readonly Route[];
  /** A rule with `exempt`. It is not in `routes`, because only a few calls should match it. */
  readonly exemption: Route | null;
}

const RULE_CHARGES = ['all', 'all', 'all_or_nothing'] as const;
/** A required key without a rule. */
export const SESSION_KEY = 'session';
const RULE_KEYS = ['user', 'tenant', 'tool'] as const;
const EXEMPT_KEY = 'office';
const TIME_ZONES = ['Europe/Berlin', 'America/New_York', 'Asia/Tokyo'] as const;
/** Some lockouts end between two phases of a round, and others outlast it. */
const LOCKOUT_LENGTHS = ['1s', '20s', '150s', '7200s'] as const;
const WEEK_STARTS = ['sunday', 'tuesday', 'saturday'] as const;

export function generateDomain(random: Random, domain: string): Domain {
  const keys = RULE_KEYS.slice(0, random.integer(2, 3));
  const names: string[] = [];
  const customerRuleKey = random.chance(0.7) ? random.pick(keys) : null;
  const generated = keys.map((key) =>
    generateRoute(random, key, names, key === customerRuleKey || random.chance(0.1)),
  );
  const exemption = random.chance(0.8)
    ? generateRoute(random, EXEMPT_KEY, names, random.chance(0.3))
    : null;
  const file: LimitsFile = {
    domain,
    ...(customerRuleKey !== null && {
      customer_key: random.pick([customerRuleKey, `${customerRuleKey}_group`]),
    }),
    ...random.maybe(0.35, { charge: random.pick(['all', 'all_or_nothing', 'all_or_nothing']) }),
    ...generateCosts(random),
    ...random.maybe(0.45, {
      required_keys: [random.pick([RULE_KEYS[0], SESSION_KEY])],
      ...random.maybe(0.6, { on_missing_key: random.pick(['closed', 'closed', 'open']) }),
    }),
    ...random.maybe(0.5, { on_limit: generateOnLimit(random, 'file') }),
    ...generateCalendar(random),
    descriptors: [...generated.flatMap(({ rules }) => rules), ...(exemption?.rules ?? [])],
  };
  return { file, routes: generated.map(({ route }) => route), exemption: exemption?.route ?? null };
}

/** `names` collects the limit names of the file, so that later rules can replace earlier ones. */
function generateRoute(
  random: Random,
  key: string,
  names: string[],
  isNested: boolean,
): { readonly rules: readonly FileRule[]; readonly route: Route } {
  const { matcher, values } = generateMatcher(random);
  const rule: FileRule = { key, ...matcher, ...generateRuleBody(random, key, names) };
  const parent: FileRule | null = isNested
    ? {
        key: `${key}_group`,
        ...random.maybe(0.35, { charge: random.pick(RULE_CHARGES) }),
        ...generateCosts(random),
        ...random.maybe(0.3, { value_to_metric: true }),
        ...generateCalendar(random),
        descriptors: [rule],
      }
    : null;
  const prefix = parent === null ? [] : [{ key: parent.key, value: 'eu' }];
  const route: Route = {
    rule,
    path: formatRulePath(parent === null ? [rule] : [parent, rule]),
    clients: values.map((value) => [...prefix, { key, value }]),
    requestLimit: random.chance(0.4) ? generateRequestLimit(random, rule) : null,
    paysAfterwards: random.chance(0.5),
  };
  return { rules: [parent ?? rule], route };
}

function generateMatcher(random: Random): {
  readonly matcher: Partial<FileRule>;
  readonly values: readonly string[];
} {
  const shared = random.maybe(0.4, { share_threshold: true });
  const anyValue = { matcher: {}, values: ['ann', 'bob'] };
  return random.pick([
    anyValue,
    anyValue,
    anyValue,
    { matcher: { value: 'ann' }, values: ['ann', 'ann', 'ann', 'eve'] },
    { matcher: { value: 'a*', ...shared }, values: ['ann', 'abe'] },
    { matcher: { values: ['ann', 'bob'], ...shared }, values: ['ann', 'bob'] },
    { matcher: { cidr: ['10.1.0.0/16'], ...shared }, values: ['10.1.0.7', '10.1.2.3'] },
  ]);
}

function generateRuleBody(random: Random, key: string, names: string[]): Partial<FileRule> {
  if (key === EXEMPT_KEY) return { exempt: true };
  const replaces = random.maybe(names.length > 0 ? 0.4 : 0, {
    replaces: [{ name: random.pick(names.length > 0 ? names : ['']) }],
  });
  if (random.chance(0.05)) return { rate_limit: { unlimited: true, ...replaces } };
  const isConcurrent = random.chance(0.3);
  const count = random.pick([isConcurrent ? 0 : 1, 1, 1, 1, 2, 2, 3]);
  // Months are the only unit with billing days, so they get extra weight.
  const units = [...new Set(random.shuffle([...UNITS, 'month', 'month', 'month'] as const))];
  const limits = units.slice(0, count).map((unit, index): FileLimit => {
    const name = random.maybe(0.7, { name: `${key}-${unit}` });
    if (name.name !== undefined) names.push(name.name);
    return {
      ...name,
      ...generateLimit(random, unit),
      ...(index === 0 && replaces),
      ...random.maybe(count > 1 ? 0.2 : 0, { shadow_mode: true }),
    };
  });
  const [first] = limits;
  return {
    ...(count > 1 ? { rate_limits: limits } : first && { rate_limit: first }),
    ...(isConcurrent && {
      concurrent: {
        requests: random.integer(1, 4),
        expires: random.pick(['2m', '60m']),
        ...random.maybe(0.45, { plans: { business: generateAmount(random) } }),
      },
    }),
    ...random.maybe(0.15, { shadow_mode: true }),
    ...random.maybe(0.25, { quota_mode: true }),
    ...random.maybe(0.2, { charge: random.pick(RULE_CHARGES) }),
    ...generateCosts(random),
    ...random.maybe(0.35, { on_limit: generateOnLimit(random, key) }),
    ...random.maybe(0.1, { detailed_metric: true }),
    ...generateCalendar(random),
  };
}

function generateLimit(random: Random, unit: Unit): FileLimit {
  const window = generateWindow(random, unit);
  const isFixed = (window.algorithm ?? 'fixed_window') === 'fixed_window';
  return {
    unit,
    requests_per_unit:
      window.burst === undefined && random.chance(0.06) ? 0 : random.integer(2, 12),
    ...window,
    ...random.maybe(0.45, { plans: { business: generateAmount(random) } }),
    ...random.maybe(0.12, { hidden: true }),
    ...random.maybe(0.15, { warn_near: true }),
    ...random.maybe(0.2, { block_for: random.pick(LOCKOUT_LENGTHS) }),
    ...random.maybe(isFixed ? 0.1 : 0, { suggest: true }),
    ...random.maybe(isFixed ? 0.4 : 0, { keep_periods: random.integer(1, 2) }),
  };
}

export function generateAmount(random: Random): Amount {
  return random.chance(0.3) ? 'unlimited' : random.integer(1, 20);
}

function generateWindow(random: Random, unit: Unit): FileLimit {
  if (unit === 'month' && random.chance(0.65)) {
    return { starts_on: random.chance(0.8) ? BILLING_DAY_KEY : 15 };
  }
  const hasCalendar = UNITS.indexOf(unit) >= UNITS.indexOf('day');
  if (hasCalendar && random.chance(0.3)) return { calendar: true };
  return {
    // A bucket must drain within 10 years.
    ...random.maybe(unit === 'year' ? 0 : 0.2, { unit_multiplier: random.pick([2, 5]) }),
    ...random.pick<FileLimit>([
      {},
      random.maybe(0.3, { algorithm: 'fixed_window' }),
      { algorithm: 'sliding_window' },
      { algorithm: 'sliding_window' },
      { algorithm: 'token_bucket', ...random.maybe(0.5, { burst: random.integer(1, 8) }) },
    ]),
  };
}

function generateCosts(random: Random): Pick<FileRule, 'costs'> {
  return random.maybe(0.2, { costs: random.pick(['upfront', 'reported']) });
}

function generateCalendar(random: Random): Pick<FileRule, 'timezone' | 'week_starts'> {
  return {
    ...random.maybe(0.2, { timezone: random.pick(TIME_ZONES) }),
    ...random.maybe(0.15, { week_starts: random.pick(WEEK_STARTS) }),
  };
}

function generateOnLimit(random: Random, origin: string): OnLimit {
  return {
    headers: { 'x-origin': origin, ...random.maybe(0.4, { [`x-${origin}-wait`]: '{seconds}' }) },
    ...random.maybe(0.5, { body: random.pick([`${origin}: {seconds} s`, '{name} is {limit}']) }),
    ...random.maybe(0.4, { problem: random.chance(0.8) }),
  };
}

/** Most request-supplied limits have the window of one of the file's limits. */
function generateRequestLimit(random: Random, rule: FileRule): RequestLimit {
  const limits = listRateLimits(rule);
  const counterpart = limits.length > 0 && random.chance(0.7) ? random.pick(limits) : {};
  return {
    requests: random.chance(0.06) ? 0 : random.integer(2, 9),
    unit: counterpart.unit ?? random.pick(['minute', 'hour', 'day', 'month']),
    multiplier: counterpart.unit_multiplier ?? 1,
  };
}
