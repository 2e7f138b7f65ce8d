import { expect, test } from 'vitest';
import { selectChangedDescriptors } from '../../../src/config/edits/changed-descriptors.ts';
import { summarizeEdit } from '../../../src/config/edits/summarize-edit.ts';
import { compilePatterns } from '../../../src/core/rules/entry-patterns.ts';
import { captureParsed, parse } from './limits.ts';

const toVersion = (limits: string) => captureParsed(parse(limits));
const summarize = async (before: string, after: string) =>
  summarizeEdit('shop', await toVersion(before), await toVersion(after));
const select = async (before: string, after: string) =>
  selectChangedDescriptors(await toVersion(before), await toVersion(after));
const repeat = (count: number, format: (n: number) => string): string =>
  Array.from({ length: count }, (_, n) => format(n)).join(', ');

const ALL = '{ user, 9/day }';
const ANN = '{ user=ann, 2/day }';
const ALL_AND_ANN = `${ALL}, ${ANN}`;
const list = (values: string) => `{ user, values: [${values}], 2/day }`;
const [LIST_A, LIST_AB] = [`${ALL}, ${list('a')}`, `${ALL}, ${list('a, b')}`];
const network = (cidr: string) => `{ user, cidr: [${cidr}], 2/day }`;
const tiers = (low: string, high: string) => `${list(low)}, { user, values: [${high}], 5/day }`;
const SHARED = '{ user=a*, share_threshold: true, 9/day }';
const nest = (parent: string, child = ALL) => `{ ${parent}, descriptors: [${child}] }`;
const plans = (text: string, requests = 10) => `{ user, ${requests}/day(plans: { ${text} }) }`;

test.each([
  ['a cut', ALL, '{ user, 1/day }', ''],
  ['a cut of one value', ALL_AND_ANN, `${ALL}, { user=ann, 0/day }`, ''],
  ['a cut that keeps the plans', plans('pro: 6'), plans('pro: 6', 1), 'hasSamePlans'],
  ['an exception', ALL, ALL_AND_ANN, 'isException splitFrom isAdded'],
  ['an exception in a list', LIST_A, LIST_AB, 'isException splitFrom'],
  ['a ban', '', '{ user=eve, 0/day }', 'isException isAdded'],
  ['a ban of everyone', '', '{ user, 0/day }', 'isAdded'],
  ['a first limit for one value', '', ANN, 'isAdded'],
  ['a limit for some clients', ALL, `${ALL}, { user=a*, 1/day }`, 'isAdded'],
  ["a limit for a tenant's clients", nest('t'), `${nest('t')}, ${nest('t=a')}`, 'isAdded'],
  ['a split from a shared counter', SHARED, `${SHARED}, ${ANN}`, 'isAdded'],
  ['a removed exception', ALL_AND_ANN, ALL, 'predecessor inherited'],
  ['a value that leaves its list', LIST_AB, LIST_A, 'predecessor inherited'],
  ['a wildcard that leaves its list', `${ALL}, ${list('a, b*')}`, LIST_A, 'predecessor inherited'],
  ['a removed network', `${ALL}, ${network('1::/16')}`, ALL, 'predecessor inherited'],
  ['a value that changes lists', tiers('a, b', 'c'), tiers('a', 'c, b'), 'isException splitFrom'],
  ['an exception to nested rules', nest('t'), nest('t', ALL_AND_ANN), 'isAdded'],
  ['a nested list', nest('t=a', LIST_AB), nest('t=a', LIST_A), 'predecessor inherited'],
  ['a removed limit', ALL, '', 'unlimited narrowedTo'],
  ['a limit that moves a level down', ALL, nest('user', '{ b }'), 'unlimited narrowedTo'],
  ['a removed nested limit', nest('t'), '', 'unlimited narrowedTo'],
  ['a lifted ban', '{ user=eve, 0/day }', '', ''],
  ['a removed limit in shadow mode', '{ user, 9/day, shadow_mode: true }', '', ''],
  ['a descriptor that stays without a limit', ALL, '{ user }', ''],
  ['a declared lack of a limit', ALL, nest('user, rate_limit: { unlimited: true }', '{ b }'), ''],
  ['the removal of one of two limits', '{ user, 9/day + 1/hour }', ALL, ''],
])('marks %s for the judge of harm', async (_, before, after, marks) => {
  const summary = await summarize(before, after);
  const common = new Set(['rule', 'name', 'change', 'previous']);
  const listMarks = (limit: object) =>
    Object.entries(limit).flatMap(([key, value]) => (value && !common.has(key) ? [key] : []));
  expect(summary?.limits.map((limit) => listMarks(limit).join(' '))).toEqual([marks]);
});

const BURST = '{ user, 9/day(algorithm: token_bucket, burst: 3) }';
const [ONE_KEY, TWO_KEYS] = [`${ALL}; required_keys: [a]`, `${ALL}; required_keys: [a, b]`];
const replacing = (name: string) =>
  `{ user, 9/day(name: ${name}) }, { tier=pro, 5/day(replaces: [{ name: each }]) }`;

test.each([
  ['went from no limit to 9/day', '', ALL, null],
  ['went from 9/day to no limit', ALL, '', 9],
  ['went from 9/day to 9/day with a burst of 3', ALL, BURST, 9],
  ['went from 9/day in shadow mode to 9/day', '{ user, 9/day, shadow_mode: true }', ALL, null],
  ['went from 1/hour to 2/hour', '{ a, 9/day + 1/hour }', '{ a, 9/day + 2/hour }', 1],
  ['had its settings changed', ALL, '{ user, 9/day(block_for: 1h) }', 9],
  ['had its settings changed', replacing('each'), replacing('renamed'), 9],
  ['had its plans changed (a: 2/day → 1/day)', plans('a: 2'), plans('a: 1'), 10],
  ["took over from the removed limit 'user=ann' (2/day to 9/day)", ALL_AND_ANN, ALL, 2],
  ["took over a value from the limit 'user=a+more' (2/day to 9/day)", LIST_AB, LIST_A, 2],
  ['went from none to a', ALL, ONE_KEY, null],
  ['went from a to a, b', ONE_KEY, TWO_KEYS, null],
  ['went from none to a', `${ONE_KEY}; on_missing_key: open`, ONE_KEY, null],
  ['had its settings changed', TWO_KEYS, ONE_KEY, 9],
])('says that a limit %s', async (change, before, after, requests) => {
  const [limit] = (await summarize(before, after))?.limits ?? [];
  expect([limit?.change, limit?.previous?.requests ?? null]).toEqual([change, requests]);
});

test.each([
  ['the largest cut', plans('pro: 6, free: 10, ban: 0'), 100],
  ['a raise', plans('pro: 601, free: 20, ban: 1'), undefined],
  ['a cut to 0', plans('pro: 600, free: 0, ban: 0'), 0],
  ["a removed plan, which gets the limit's number", plans('pro: 600, ban: 0'), 2],
  ['the removal of all plans', '{ user, 10/day }', 60],
])('the factor of the plans follows %s', async (_, after, factor) => {
  const summary = await summarize(plans('pro: 600, free: 20, ban: 0'), after);
  expect(summary?.limits.map(({ planFactor }) => planFactor)).toEqual([factor]);
});

test.each([
  [ALL, ANN, { value: '' }, ['user_ann']],
  [ALL, list('a, b'), { value: '' }, ['user_a+more']],
  [`${ALL}, { user=b*, 1/day }`, '{ user=b*, 1/day }, { user=bo, 2/day }', { value: '' }, []],
  [`${ALL}, { b, 1/day }`, '{ b, 1/day }, { b=x, 2/day }', { value: '' }, []],
  ['{ user=a*, 2/day }', '{ user=ab*, 2/day }', { value: 'a*' }, ['user_ab*']],
  [network('::/8'), network('::/16'), { value: '::/8', isNetwork: true }, ['user_::/16']],
  [network('1::/16, 2::/16'), network('11::/16, 2::/16'), { value: '1::/16', isNetwork: true }, []],
  [ANN, '{ user=bob, 2/day }', { value: 'ann' }, []],
  [list('a, b'), list('a, c'), { value: 'b' }, []],
  // A value that moves out of a list does not hide a typo in another.
  [list('a, b'), '{ user=aa, 2/day }, { user=b, 2/day }', { value: 'a' }, []],
])('an edit from %s to %s unlimits %j, except for %j', async (before, after, pattern, rules) => {
  const removed = (await summarize(before, after))?.limits.filter(({ unlimited }) => unlimited);
  expect(removed?.map(({ unlimited }) => unlimited)).toEqual([[{ key: 'user', ...pattern }]]);
  expect(removed?.[0]?.narrowedTo?.map(({ rule }) => rule)).toEqual(rules);
});

test('a billing day that becomes a nested descriptor takes over its limit', async () => {
  const before = '{ user=ann, 2/month(starts_on: day) }';
  const summary = await summarize(before, '{ user, descriptors: [{ day, 1/month }] }');
  expect(summary?.limits).toContainEqual(expect.objectContaining({ predecessor: 'user_ann' }));
});

test('names the limit that an exception was split from, or that another replaces', async () => {
  expect((await summarize(ALL, ALL_AND_ANN))?.limits).toMatchObject([
    { rule: 'user_ann', name: 'user=ann', isException: true, splitFrom: 'user', isAdded: true },
  ]);
  expect((await summarize(ALL_AND_ANN, ALL))?.limits).toMatchObject([
    { rule: 'user', predecessor: 'user_ann', inherited: [{ key: 'user', value: 'ann' }] },
  ]);
});

test('the takeover of a single address matches only that address', async () => {
  const [limit] = (await summarize(`${ALL}, ${network('1.2.3.4/32')}`, ALL))?.limits ?? [];
  const matches = compilePatterns(limit?.inherited ?? []);
  const addresses = ['1.2.3.4', '1.2.3.5'];
  expect(addresses.filter((value) => matches([{ key: 'user', value }]))).toEqual(['1.2.3.4']);
});

test('a new rule for all values has a change of its own, even if a wildcard matched them', async () => {
  const before = nest('t', '{ user=*, 99/day }');
  const summary = await summarize(before, `${before}, ${nest('t=a')}`);
  expect(summary?.limits.filter(({ inherited }) => inherited === undefined)).toMatchObject([
    { rule: 't_a.user', change: 'went from 99/day to 9/day', isAdded: true },
  ]);
});

const [WIDE, NARROW] = ['{ user=a*, 2/day }', '{ user=ax*, 1/day }'];
const [NET_1, NET_2] = [network('1::/16'), network('2::/16')];

test.each([
  ['the order of literals', `${ANN}, { b }`, `{ b }, ${ANN}`, ''],
  ['the order of networks', `${NET_1}, ${NET_2}`, `${NET_2}, ${NET_1}`, ''],
  ['the order of wildcards', `${WIDE}, ${NARROW}`, `${NARROW}, ${WIDE}`, 'user=ax* user=a*'],
  [
    'the order of lists',
    `${list('a*')}, ${list('b*')}`,
    `${list('b*')}, ${list('a*')}`,
    'user user',
  ],
  ['a literal', `${ANN}, { a=x }`, `${ANN}, { a=y }`, 'a=y'],
  ['a sibling of a list', `${list('a')}, { a=x }`, `${list('a')}, { a=y }`, 'user a=y'],
  ['a sibling of a subtree', `${nest('t', ANN)}, { b=x }`, nest('t', ANN), 't user=ann'],
  ['a child', `${nest('t=a', ALL_AND_ANN)}, { b }`, `${nest('t=a')}, { b }`, 't=a user'],
  ['a top-level key', `${ANN}, { b }`, `${ANN}, { b }; charge: all_or_nothing`, 'user=ann b'],
])(
  'a change of %s selects only the descriptors that it can affect',
  async (_, before, after, names) => {
    const selected = (await select(before, after))?.next.descriptors;
    expect(selected?.map(({ key, value }) => (value ? `${key}=${value}` : key)).join(' ')).toBe(
      names,
    );
  },
);

test('a long list is reduced to its first 20 values and its changes', async () => {
  const values = repeat(30, (n) => `${n + 1}::/16`);
  const selected = await select(network(values), network(`${values}, ff::/16`));
  expect(selected?.next.descriptors[0]?.cidr?.slice(19)).toEqual(['20::/16', 'ff::/16']);
});

test.each([
  [200, false],
  [201, true],
])('a selection of %i changed descriptors is partial: %s', async (count, isPartial) => {
  const selected = await select(
    '',
    repeat(count, (n) => `{ a=${n} }`),
  );
  expect([selected?.isPartial, selected?.next.descriptors.length]).toEqual([isPartial, 200]);
});

test('compares up to 1,000 values, and says so if there are more', async () => {
  const build = (count: number) => list(repeat(count, (n) => `u${n}`));
  expect((await select('', build(1000)))?.next.descriptors).toHaveLength(1);
  const totals = expect.stringContaining('too many rules');
  expect(await summarize(build(1001), '')).toEqual({ totals, lines: [], limits: [] });
});

const many = (count: number, requests: number) =>
  repeat(count, (n) => `{ user=u${n}, ${requests}/day }`);

test('finds a change among more rules than can be compared, and no change in their order', {
  tags: 'slow',
}, async () => {
  const rules = many(1001, 5);
  const summary = await summarize(rules, rules.replace('u700, 5', 'u700, 50'));
  expect(summary?.lines).toEqual([expect.stringContaining('user=u700: 50/day (was 5/day)')]);
  expect(await summarize(ALL_AND_ANN, `${ANN}, ${ALL}`)).toBeNull();
});

test('an edit that is too large to compare in full says so, even if the rest has no effect', async () => {
  const summary = await summarize(
    '',
    repeat(201, (n) => `{ a=${n} }`),
  );
  expect(summary?.totals).toBe('at least 0 new, 0 changed, 0 removed');
});

test.each([
  [20, []],
  [22, ['and 2 more lines']],
])('a summary of %i changes has 20 lines and %j', async (count, rest) => {
  const summary = await summarize('', list(repeat(count, (n) => `u${n}`)));
  expect(summary?.totals).toBe(`0 new, ${count} changed, 0 removed`);
  expect(summary?.lines.slice(19)).toEqual(['! shop user=u19: 2/day (was no limit)', ...rest]);
});

test.each([
  [49, 'a new limit', '', '{ z, 1/day }', 49],
  [50, 'a new limit', '', '{ z, 1/day }', 0],
  [50, 'a removed limit', '{ z, 1/day }', '', 0],
  [50, 'a limit that leaves shadow mode', '{ z, 1/day, shadow_mode: true }', '{ z, 1/day }', 0],
  [50, 'lower plans', '{ z, 1/day(plans: { a: 2 }) }', '{ z, 1/day(plans: { a: 1 }) }', 0],
  [50, 'another cut', '{ z, 2/day }', '{ z, 1/day }', -1],
])(
  'after %i cuts, lists 50 limits and finds a place for %s',
  async (count, _, old, next, index) => {
    const cut = list(repeat(count, (n) => `u${n}`));
    const summary = await summarize(`${cut}, ${old}`, `${cut.replace('2/', '1/')}, ${next}`);
    const rules = summary?.limits.map(({ rule }) => rule);
    expect([rules?.length, rules?.indexOf('z')]).toEqual([50, index]);
  },
);

test('a limit that is narrowed to many values names 50 of them', async () => {
  expect((await summarize(ALL, many(51, 5)))?.limits[0]?.narrowedTo).toHaveLength(50);
});

test('a very long value is cut short in the diff, and is not shared as a limit', async () => {
  const summary = await summarize(ALL, `{ user=${'x'.repeat(2000)}, 1/day }`);
  expect(summary?.lines[1]).toHaveLength(301);
  expect(summary?.limits).toMatchObject([{ rule: 'user', narrowedTo: [] }]);
});

test('an edit of only labels is not recorded, and beside a cut it names no limit for the judge', async () => {
  const labeled = '{ user, 9/day(name: x), detailed_metric: true, metadata: { a: 1 } }';
  expect(await summarize(ALL, labeled)).toBeNull();
  expect(await summarize(`${ALL}, { b, 2/day }`, `${labeled}, { b, 1/day }`)).toMatchObject({
    lines: [expect.stringContaining('b: 1/day'), expect.stringContaining('name changed')],
    limits: [{ rule: 'b' }],
  });
});

test('an overlap is recorded, but does not give a whole limit a previous size', async () => {
  const suffix = '{ user=*z, 1/day }';
  expect(await summarize(`${WIDE}, ${suffix}`, `${suffix}, ${WIDE}`)).toMatchObject({
    lines: [expect.stringContaining('user=a*z: 1/day (was 2/day)')],
    limits: [],
  });
});

const ban = (addresses: string, requests = 0) => `{ ip, cidr: [${addresses}], ${requests}/day }`;
const OTHER_ADDRESSES = '{ ip, 9/day }';
const listAddresses = (count: number, from = 1) => repeat(count, (n) => `1::${n + from}`);

test.each([
  ['an address', '1::1, 1::2, 1::3'],
  ['an address that replaces another', '1::1, 1::3'],
  ['a new first address', '1::3, 1::1, 1::2'],
  ['a network', '1::1, 1::2, 2::/16'],
  ['a network after 60 addresses', `${listAddresses(62)}, 2::/16`],
])('adding %s to a blocklist, or reverting that, changes no limit', async (_, addresses) => {
  for (const others of ['', OTHER_ADDRESSES]) {
    const [old, next] = [`${ban('1::1, 1::2')}, ${others}`, `${ban(addresses)}, ${others}`];
    const [added, reverted] = [await summarize(old, next), await summarize(next, old)];
    expect([added?.limits, reverted?.limits]).toEqual([[], []]);
    expect(added?.blocklistChanges?.filter(({ rule }) => rule !== 'ip')).toHaveLength(1);
  }
});

test.each([
  ['a ban of one value', '', '{ ip=1::1, 0/day }', 1],
  ['a ban of all users of a list', '', nest('org, values: [a]', '{ user, 0/day }'), 0],
  ['a ban of one user of a list', '', nest('org, values: [a]', '{ user=b, 0/day }'), 1],
  ['a ban of some paths for a list', '', nest('ip, cidr: [1::1]', '{ path=a*, 0/day }'), 0],
  ['a cut of a list to 0', ban('1::1', 5), ban('1::1'), 1],
  [
    'an address that leaves a ban of one path',
    nest('ip, cidr: [1::1, 1::2, 1::3]', '{ path=a, 0/day }'),
    nest('ip, cidr: [1::1, 1::2]', '{ path=a, 0/day }'),
    0,
  ],
])('the judge gets the changed limits of %s', async (_, old, next, count) => {
  expect((await summarize(old, next))?.limits).toHaveLength(count);
});

test.each(['1::1, 1::2, 1::3', '1::3, 1::1, 1::2', '1::2'])(
  'the addresses %s do not excuse a cut of their list',
  async (after) => {
    const build = (addresses: string, requests: number) =>
      `${ban(addresses, requests)}, ${OTHER_ADDRESSES}`;
    const summary = await summarize(build('1::1, 1::2', 5), build(after, 1));
    const last = summary?.limits.at(-1);
    expect([last?.change, last?.isException]).toEqual([
      expect.stringMatching(/^went from [59].day to 1.day$/),
      undefined,
    ]);
  },
);

const UNBLOCKED = '9/day (was 0/day). Counters carry over';

test.each([
  ['the sixth', (all: string) => all.replace('1::6, ', ''), [`! shop ip=1::6: ${UNBLOCKED}`]],
  [
    'the first',
    (all: string) => all.replace('1::1, ', ''),
    [`! shop ip=1::1: ${UNBLOCKED}`, '! shop ip=1::2: still 0/day, but the metric name changed'],
  ],
  [
    'an inserted one',
    (all: string) => all.replace('1::6, ', '2::1, 1::6, '),
    [expect.stringContaining('ip=2::1: 0/day (was 9/day)')],
  ],
])('of 1,100 blocked addresses, the history lists only %s', async (_, edit, lines) => {
  const build = (addresses: string) => `${ban(addresses)}, ${OTHER_ADDRESSES}`;
  const all = listAddresses(1100);
  expect((await summarize(build(all), build(edit(all))))?.lines).toEqual(lines);
});

test('an address that moves between lists with other nested rules is a change', async () => {
  const build = (first: string, second: string) =>
    `${nest(`ip, cidr: [${first}]`)}, ${nest(`ip, cidr: [${second}]`, '{ user, 1/day }')}`;
  const summary = await summarize(
    build('1::1, 1::2, 1::3', '2::1, 2::2'),
    build('1::1, 1::2', '2::1, 2::2, 1::3'),
  );
  expect(summary?.lines).toEqual([expect.stringContaining('ip=1::3,user: 1/day (was 9/day)')]);
});

test('an exemption that changes from replaces to exempt is recorded, and names no limit for the judge', async () => {
  const build = (form: string) => `{ user, 9/day(name: x) }, { ip, cidr: [1::/16], ${form} }`;
  const before = build('rate_limit: { unlimited: true, replaces: [{ name: x }] }');
  expect(await summarize(before, build('exempt: true'))).toMatchObject({
    lines: [expect.stringContaining('exempt from all limits')],
    limits: [],
  });
});
