/** Generates settings, client calls and operator changes. */
import {
  BILLING_DAY_KEY,
  type Call,
  type CallMode,
  type CustomerLimit,
  type Dated,
  type Descriptor,
  type Entry,
  formatOverrideName,
  type LimitOverride,
  listLimitNames,
  listRateLimits,
  type OperatorState,
  type RequestLimit,
  type Settings,
  type Slot,
} from '../inputs.ts';
import { type Domain, generateAmount, type Route, SESSION_KEY } from './limits-file.ts';
import type { Random } from './random.ts';

const CACHE: Settings = { LOCAL_CACHE_SIZE_IN_BYTES: '1000000' };
const LIMIT_HEADERS: Settings = { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' };

/** Returns the settings of each replica pair in one round. The first two guarantee the cache and the headers. */
export function generateSettings(random: Random): Settings[] {
  const optional = (): Settings => ({
    ...random.maybe(0.5, LIMIT_HEADERS),
    ...random.maybe(0.5, { LIMIT_RETRY_AFTER: 'true' }),
    ...random.maybe(0.5, { LIMIT_POLICY_HEADERS: 'draft-10' }),
    ...random.maybe(0.3, { LIMIT_REQUEST_HEADERS_ENABLED: 'true' }),
    ...random.maybe(0.3, { LIMIT_PER_UNIT_HEADERS_ENABLED: 'true' }),
  });
  const global = random.pick<Settings>([
    { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' },
    { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' },
    { SHADOW_MODE: 'true' },
    { QUOTA_MODE: 'true' },
    {},
  ]);
  return [
    {
      ...optional(),
      ...LIMIT_HEADERS,
      LIMIT_RETRY_AFTER: 'true',
      LIMIT_POLICY_HEADERS: 'draft-10',
    },
    { ...optional(), ...LIMIT_HEADERS, ...CACHE },
    { ...optional(), ...random.maybe(0.4, CACHE), ...global },
  ];
}

/** Returns a descriptor of the route, with a billing day if one of its limits reads one. */
export function generateEntries(random: Random, { clients, rule }: Route): readonly Entry[] {
  const entries = random.pick(clients);
  const readsDay = listRateLimits(rule).some(({ starts_on }) => starts_on === BILLING_DAY_KEY);
  if (!readsDay || random.chance(0.15)) return entries;
  const value = random.pick(['15', '15', '2025-12-15', '31', 'unknown']);
  return [...entries, { key: BILLING_DAY_KEY, value }];
}

/** A request-supplied limit for a descriptor that matches no rule. */
const SESSION_LIMIT: RequestLimit = { requests: 9, unit: 'minute', multiplier: 1 };

const EXEMPT_PROBABILITY = 0.15;

type Cost = 'default' | 'named' | 'reported' | 'zero' | 'refund';

const COSTS: readonly Cost[] = [
  ...(['default', 'default', 'default', 'default'] as const),
  ...(['named', 'named', 'named', 'reported', 'zero', 'zero', 'refund'] as const),
];

const MODES: readonly CallMode[] = [
  ...(['DEFAULT', 'DEFAULT', 'DEFAULT', 'DEFAULT', 'DEFAULT', 'CHECK_AND_CONSUME'] as const),
  ...(['CHECK', 'CHECK', 'CONSUME', 'CONSUME'] as const),
];

/** A call has at most one descriptor per route. Usually all of its descriptors have the same kind of cost, as with Envoy. */
export function generateCall(random: Random, { file, routes, exemption }: Domain): Call {
  const chosen = random.shuffle(routes).filter((_, index) => index === 0 || random.chance(0.5));
  const mode = random.pick(MODES);
  // A CHECK with a refund is invalid.
  const costs = mode === 'CHECK' ? COSTS.filter((kind) => kind !== 'refund') : COSTS;
  const cost = random.pick(costs);
  // Neither mode marks a rule as pay-afterwards, so both can send a cost of 0 on every route.
  const adapt = (route: Route): Route =>
    mode === 'CHECK' || mode === 'CONSUME' ? { ...route, paysAfterwards: true } : route;
  const isMixed = random.chance(0.3);
  const descriptors = chosen.map((route) =>
    generateDescriptor(random, adapt(route), isMixed ? random.pick(costs) : cost),
  );
  if (exemption !== null && random.chance(EXEMPT_PROBABILITY)) {
    const exempt = generateDescriptor(random, exemption, random.pick(['default', cost]));
    descriptors.splice(random.integer(0, descriptors.length), 0, exempt);
  }
  if (file.required_keys?.includes(SESSION_KEY) && random.chance(0.7)) {
    const limit = random.maybe(0.3, { limit: SESSION_LIMIT });
    descriptors.push({ entries: [{ key: SESSION_KEY, value: 'abc' }], ...limit });
  }
  return {
    mode,
    descriptors,
    ...random.maybe(0.08, { hits: random.integer(1, 3) }),
  };
}

/** Generates the end-of-stream call of an allowed call: slot releases, and sometimes a cost for another route. */
export function generateRelease(
  random: Random,
  { routes, exemption }: Domain,
  allowed: Call,
  slot: Slot,
): Call {
  const usedKeys = new Set(allowed.descriptors.flatMap(({ entries }) => entries[0]?.key ?? []));
  const others = routes
    .filter(({ clients }) => !usedKeys.has(clients[0]?.[0]?.key ?? '') && random.chance(0.4))
    .map((route) =>
      generateDescriptor(random, route, random.pick(['named', 'named', 'reported', 'zero'])),
    );
  // A client can become exempt while its request is in flight.
  if (exemption !== null && random.chance(EXEMPT_PROBABILITY))
    others.push(generateDescriptor(random, exemption, 'default'));
  const releases = allowed.descriptors
    .filter((_, index) => index === 0 || random.chance(0.8))
    .map(
      ({ entries, limit }): Descriptor => ({
        entries,
        ...(limit && { limit }),
        hits: 1,
        isRefund: true,
        slot,
      }),
    );
  const mode = random.pick(MODES.filter((kind) => kind !== 'CHECK'));
  return { mode, descriptors: [...releases, ...others] };
}

function generateDescriptor(random: Random, route: Route, cost: Cost): Descriptor {
  const { requestLimit, paysAfterwards } = route;
  const descriptor: Descriptor = {
    entries: generateEntries(random, route),
    ...(requestLimit !== null && random.maybe(0.55, { limit: requestLimit })),
  };
  const hits = random.pick([1, 2, 2, 3, 3, 5, 14]);
  if (cost === 'named') {
    const declared = random.maybe(0.1, { cost: random.pick(['upfront', 'misspelled'] as const) });
    return { ...descriptor, hits, ...declared };
  }
  if (cost === 'reported') {
    const reported = random.maybe(0.85, { hits: random.chance(0.1) ? 0 : hits });
    return { ...descriptor, ...reported, cost };
  }
  if (cost === 'refund') return { ...descriptor, hits: random.pick([1, 2, 6]), isRefund: true };
  return cost === 'zero' && paysAfterwards ? { ...descriptor, hits: 0 } : descriptor;
}

export function generateOperatorState(
  random: Random,
  { file, routes }: Domain,
  now: number,
): OperatorState {
  const limited = routes.filter(({ rule }) => rule.rate_limit?.unlimited !== true);
  return {
    mode: random.chance(0.06) ? random.pick(['open', 'closed']) : null,
    overrides: limited.flatMap((route) => generateOverrides(random, route)),
    customers: limited.flatMap((route) => generateRecords(random, route, now, file.customer_key)),
  };
}

/** The first client may get a record of its own, and one for its entry with the customer key. */
function generateRecords(
  random: Random,
  route: Route,
  now: number,
  customerKey?: string,
): CustomerLimit[] {
  const generate = () => ({
    ...generateCustomerLimit(random, route),
    isBlocked: random.chance(0.25),
    ...random.maybe(0.6, { dated: generateDated(random, route, now) }),
  });
  const entry = route.clients[0]?.find(({ key }) => key === customerKey);
  const own = random.chance(entry === undefined ? 0.6 : 0.4) ? [generate()] : [];
  if (entry === undefined || random.chance(0.15)) return own;
  // Only a named limit can reach a longer descriptor.
  const [name = ''] = listLimitNames(route.rule, route.path);
  const record = generate();
  return [...own, { ...(record.requests !== undefined && { name }), ...record, entries: [entry] }];
}

/** A rule gets at most one override for its first client and one for all clients. */
export function generateOverrides(random: Random, { rule, path, clients }: Route): LimitOverride[] {
  const names = listLimitNames(rule, path).map((name) => formatOverrideName(name, path));
  return [clients[0], undefined]
    .filter(() => random.chance(0.22))
    .map((entries) => {
      const effect = random.chance(0.5)
        ? { limit: random.pick([0, 1, 4, 15, 30]) }
        : { scale: random.pick([0.5, 2, 3]) };
      // With several limits, a positive `--limit` has to name one of them.
      const isNamed =
        random.chance(0.3) || ('limit' in effect && effect.limit > 0 && names.length > 1);
      const all = entries === undefined ? { rule: path } : { entries };
      return { target: isNamed ? { ...all, rule: random.pick(names) } : all, effect };
    });
}

function generateCustomerLimit(random: Random, { rule, path, clients }: Route): CustomerLimit {
  const limits = listRateLimits(rule);
  const hasDay = limits.some(({ starts_on }) => starts_on !== undefined);
  const names = listLimitNames(rule, path);
  const entries = clients[0] ?? [];
  const day = random.maybe(hasDay ? 0.5 : 0, { startsOn: random.pick([15, 29]) });
  const plan = random.maybe(hasPlans(rule) ? 0.8 : 0, { plan: 'business' });
  if (plan.plan !== undefined && random.chance(0.75)) return { entries, ...plan, ...day };
  if (day.startsOn !== undefined && random.chance(0.5)) return { entries, ...day };
  const name = random.maybe(names.length > 1 ? 1 : 0.3, { name: random.pick(names) });
  return { entries, requests: generateAmount(random), ...name, ...plan, ...day };
}

function hasPlans(rule: Route['rule']): boolean {
  return [...listRateLimits(rule), rule.concurrent].some((limit) => limit?.plans !== undefined);
}

/** The next step of the clock often crosses a start or an end. */
function generateDated(random: Random, { rule, path }: Route, now: number): Dated {
  const soon = Math.floor(now / 1000) * 1000 + random.pick([1000, 60_000, 86_400_000]);
  const span = random.pick<Dated>([
    { until: soon },
    { until: soon },
    { from: soon },
    { from: soon, until: soon + 86_400_000 },
  ]);
  const plan = random.maybe(hasPlans(rule) ? 0.6 : 0, { plan: random.pick(['business', '']) });
  const limit = {
    name: random.pick(listLimitNames(rule, path)),
    requests: random.integer(1, 9),
    isTopUp: span.until !== undefined && random.chance(0.7),
  };
  return { ...span, ...plan, ...random.maybe(plan.plan === undefined ? 1 : 0.5, { limit }) };
}
