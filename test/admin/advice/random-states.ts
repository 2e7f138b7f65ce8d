/** Generates the limits and changes of trials.ts. The numbers are small and the targets few, so that changes overlap. */
import { createDice as createRolls } from '../../support/dice.ts';

export interface Dice {
  chance(probability: number): boolean;
  pick<T>(choices: readonly T[]): T;
}

export interface Domain {
  readonly name: string;
  readonly text: string;
  /** The names of the customer's own limits. */
  readonly limits: readonly string[];
  /** Whether the rule for `customer,meter` has a fixed value. */
  readonly nested: 'fixed' | 'open' | null;
  readonly hasLockout: boolean;
}

export interface Change {
  readonly method: string;
  readonly request: object;
  /** Absent for a change of one client. */
  readonly scope?: 'rule' | 'domain';
  readonly isBlock?: boolean;
  readonly isRecord?: boolean;
  readonly isNested?: boolean;
}

const LEASED = ', quota: leased';
const DAY_MS = 86_400_000;

export function createDice(seed: number): Dice {
  const rollBelow = createRolls(seed);
  const roll = (): number => rollBelow(10_000) / 10_000;
  return {
    chance: (probability) => roll() < probability,
    pick: (choices) => choices[Math.floor(roll() * choices.length)]!,
  };
}

export function generateDomain(name: string, dice: Dice): Domain {
  const generateLimit = (limitName: string, unit: string): string => {
    const kind = dice.pick([
      '',
      ', keep_periods: 2',
      ', keep_periods: 2',
      ', algorithm: token_bucket',
      ', algorithm: sliding_window',
      // Without a quota group, Redis counts a leased limit. It must be the only limit of its descriptor.
      limitName === 'inner' || limits.length === 1 ? LEASED : '',
    ]);
    const isDaily = unit === 'day' || kind === LEASED || kind.includes('algorithm');
    const period = isDaily ? 'day' : 'month, starts_on: 1';
    const lockout = dice.chance(0.25) && kind !== LEASED ? ', block_for: 1h' : '';
    return `{ name: ${limitName}, unit: ${period}, requests_per_unit: ${dice.pick([2, 3, 5])}, plans: { basic: 4, pro: 9 }${kind}${lockout} }`;
  };
  const limits = dice.chance(0.35) ? ['first', 'second'] : ['first'];
  const nested = dice.pick(['fixed', 'fixed', 'open', null, null] as const);
  const text = [
    `domain: ${name}`,
    ...(dice.chance(0.6) ? ['customer_key: customer'] : []),
    ...(dice.chance(0.15) ? ['charge: all_or_nothing'] : []),
    'descriptors:',
    '  - key: customer',
    ...(dice.chance(0.15) ? ['    charge: all_or_nothing'] : []),
    limits.length === 1
      ? `    rate_limit: ${generateLimit('first', dice.pick(['day', 'month']))}`
      : `    rate_limits: [${generateLimit('first', 'day')}, ${generateLimit('second', 'month').replace('unit: day', 'unit: week')}]`,
    ...(nested === null
      ? []
      : [
          `    descriptors: [{ key: meter, ${dice.chance(0.15) ? 'charge: all_or_nothing, ' : ''}${nested === 'fixed' ? 'value: m, ' : ''}rate_limit: ${generateLimit('inner', 'day')} }]`,
        ]),
    `  - { key: team, value: 'a*', share_threshold: true, rate_limit: ${generateLimit('shared', 'day')} }`,
    `  - { key: team, rate_limit: ${generateLimit('team', 'day')} }`,
  ].join('\n');
  return {
    name,
    text,
    limits,
    nested,
    hasLockout: text.slice(0, text.indexOf('key: team')).includes('block_for'),
  };
}

/** The first client of each pair gets an override. Only `a1` and `a2` share a counter. */
export const TEAM_PAIRS = [
  ['a1', 'team=a2'],
  ['b1', 'team=b2'],
] as const;

/** The effect differs from every limit in the file. */
export function generateTeamOverride({ name: domain }: Domain, value: string, dice: Dice): Change {
  const target = { domain, entries: [{ key: 'team', value }] };
  const effect = dice.pick([{ limit: '0' }, { limit: '1' }, { limit: '30' }, { scale: 4 }]);
  const override = { target, ...effect, by: 'ann', reason: 'test' };
  return { method: 'SetOverride', request: { override, lasts: '3600s' } };
}

export function generateChange(
  { name: domain, limits, nested }: Domain,
  id: string,
  dice: Dice,
): Change {
  const isNested = nested !== null && dice.chance(0.2);
  const entries = [
    { key: 'customer', value: id },
    ...(isNested ? [{ key: 'meter', value: 'm' }] : []),
  ];
  const descriptor = entries.map(({ key, value }) => `${key}=${value}`).join();
  const name = isNested ? 'inner' : dice.pick(limits);
  const amount = String(dice.pick([1, 3, 6, 10, 30]));
  const effect = dice.chance(0.5) ? { limit: amount } : { scale: dice.pick([0.5, 2, 4]) };
  const target = { domain, entries };
  const anyKey = { domain, entries: [{ key: '*', value: id }] };
  const somewhere = isNested ? domain : dice.pick([domain, domain, domain, '*']);
  const override = (fields: object, flags: Partial<Change> = {}): Change => ({
    method: 'SetOverride',
    request: { override: { ...fields, by: 'ann', reason: 'test' }, lasts: '3600s' },
    isNested,
    ...flags,
  });
  const call = (method: string, request: object): Change => ({ method, request, isNested });
  const update = (change: object, isBlock = false): Change => ({
    ...call('UpdateCustomer', { domain, descriptor, change, requestId: amount }),
    isRecord: true,
    isBlock,
  });
  const until = new Date(Date.now() + DAY_MS).toISOString().replace(/\.\d+/, '');
  return dice.pick([
    override({ target: { ...target, rule: name }, ...effect }),
    override({ target: { ...target, rule: name }, ...effect }),
    override({ target, ...effect }),
    override({ target, ...effect }),
    override({ target: { ...target, domain: somewhere }, limit: '0' }, { isBlock: true }),
    override({ target: anyKey, limit: '0' }, { isBlock: true }),
    override(
      { target: { domain, rule: dice.pick([...limits, 'customer']) }, ...effect },
      { scope: 'rule' },
    ),
    override(
      { target: { domain, rule: dice.pick([...limits, 'customer']) }, ...effect },
      { scope: 'rule' },
    ),
    ...(dice.chance(0.3)
      ? [override({ target: { domain }, mode: dice.pick(['open', 'closed']) }, { scope: 'domain' })]
      : []),
    call('ClearOverrides', { target: { ...target, rule: dice.pick(['', name, 'block']) } }),
    call('ClearOverrides', { target: anyKey }),
    update({ plan: dice.pick(['basic', 'pro', '']) }),
    update({ plan: dice.pick(['basic', 'pro']) }),
    update({ limits: [{ name, amount }] }),
    update({ limits: [{ name, amount: `+${amount}` }], until }),
    update({ billingDay: dice.pick(['15', '16', '']) }),
    update({ blocked: true }, true),
    update({ blocked: false }),
    { ...call('DeleteCustomer', { domain, descriptor }), isRecord: true },
    call('CreditCounters', { target, hits: Number(amount), quotaOnly: dice.chance(0.5) }),
    call('CreditCounters', { target: { ...target, rule: dice.pick(['', name]) }, all: true }),
    call('LiftLockouts', { target, resetCounters: true }),
  ]);
}
