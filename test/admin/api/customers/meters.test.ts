/** How the API relates a customer to the longer descriptors that contain the customer's entry. */
// @module-tag slow
import { expect, test } from 'vitest';
import { ACME, PRO, setLimit, startBilling } from './billing.ts';
import { AUTHOR } from './support.ts';

const RULES = `descriptors:
  - key: user
    rate_limit: { name: users, unit: day, requests_per_unit: 1, plans: { pro: 2 } }
    descriptors:
      - { key: path, rate_limit: { name: paths, unit: day, requests_per_unit: 1, plans: { pro: 2 } } }
  - key: customer
    value: both
    rate_limit: { name: both, unit: day, requests_per_unit: 1 }
    descriptors:
      - { key: model, rate_limit: { name: both, unit: day, requests_per_unit: 1 } }
  - key: customer
    rate_limit: { name: direct, unit: month, starts_on: since, requests_per_unit: 100, plans: { basic: 150, pro: 200 } }
    descriptors:
      - { key: meter, value: tokens, rate_limit: { name: tokens, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 20 } } }
      - { key: model, rate_limit: { name: models, unit: day, requests_per_unit: 5, plans: { pro: 50 } } }
      - { key: trial, shadow_mode: true, rate_limit: { name: trials, unit: day, requests_per_unit: 1 } }
`;
const TOKENS = `${ACME},meter=tokens`;
const WITH_KEY = 'domain: shop\ncustomer_key: customer\n';

/** The domain `plain` has the same rules as `shop`, but no `customer_key`. */
async function start() {
  const shop = await startBilling([WITH_KEY + RULES, `domain: plain\n${RULES}`]);
  return { shop, plain: shop.inDomain('plain') };
}

function toTarget(domain: string, descriptor: string, rule = '') {
  const entries = descriptor.split(',').map((entry) => entry.split('='));
  return { domain, rule, entries: entries.map(([key, value]) => ({ key, value })) };
}

test('a change names the part of the customer that it does not reach', async () => {
  const { shop, plain } = await start();
  const missed = (name: string) =>
    `the record does not cover longer descriptors, such as the limit ${name}: to cover them, add customer_key: customer to the limits file`;
  const onlyTokens = `this affects only ${TOKENS}, not the other limits of ${ACME}`;
  const cases: [domain: typeof plain, descriptor: string, change: object, notes: unknown[]][] = [
    [plain, ACME, PRO, [missed('tokens')]],
    [plain, ACME, { plan: 'basic' }, []],
    [plain, ACME, setLimit('', 5), []],
    [plain, TOKENS, PRO, []],
    [
      plain,
      ACME,
      { blocked: true },
      [expect.stringContaining('this descriptor'), missed('tokens')],
    ],
    [shop, 'user=ann', PRO, []],
    [shop, 'customer=eve', { blocked: true }, [expect.stringContaining('with this entry')]],
    [shop, TOKENS, setLimit('', 7), [onlyTokens]],
    [shop, ACME, { ...PRO, ...setLimit('', 5) }, [expect.stringContaining('take precedence')]],
    [shop, TOKENS, setLimit('', ''), [`inherits from ${ACME}: plan pro`, onlyTokens]],
  ];
  for (const [domain, descriptor, change, notes] of cases) {
    const { effects } = await domain.set(descriptor, change);
    const others = effects.filter((text) => !/^\w+: /.test(text));
    expect.soft(others, `${descriptor} ${JSON.stringify(change)}`).toEqual(notes);
  }
  expect((await shop.set(TOKENS, { limits: [{ amount: '7' }] })).effects).toContain(onlyTokens);
  expect(await shop.get(TOKENS)).toMatchObject({ notes: [`inherits from ${ACME}: plan pro`] });
  expect(await plain.get(TOKENS)).toMatchObject({ notes: [], coveredCounters: [] });
});

test("a customer's page has the limits, usage and overrides of its meters", async () => {
  const { shop, plain } = await start();
  expect(await shop.get()).toHaveProperty('coveredCounters.1.capacity', 5);
  expect((await shop.set(ACME, PRO, { validateOnly: true })).effects).toHaveLength(3);
  await shop.set(ACME, PRO);
  await shop.set('customer=eve', { blocked: true });
  await shop.send(`${ACME},since=1@20 + ${TOKENS}@5`);
  expect(await shop.get()).toMatchObject({
    coveredCounters: [
      { name: 'tokens', used: 5, capacity: 20 },
      {
        target: toTarget('shop', `${ACME},model=*`, 'customer.model'),
        capacity: 50,
        isTrial: false,
      },
      { name: 'trials', isTrial: true, isBlocked: false },
    ],
    notes: [],
    overrides: [],
  });
  const blocked = { isTrial: false, isBlocked: true, isOver: true };
  expect(await shop.get('customer=eve')).toMatchObject({
    coveredCounters: [{ isBlocked: true }, { ...blocked, allows: '5/day' }, blocked],
  });
  // 5 of 20 tokens is more than 20 of 200 requests.
  expect(await shop.read('ListCustomers', { withUsage: true })).toMatchObject({
    usage: { [ACME]: { name: 'tokens', used: 5 } },
  });

  await shop.override(TOKENS, { scale: 2 });
  await shop.override('', { scale: 3 }, 'models');
  await shop.override('', { mode: 'open' });
  await shop.override('*=acme', { limit: '0' });
  for (const [descriptor, rule] of [
    ['customer=eve,meter=tokens', ''],
    ['user=acme', ''],
    ['', 'users'],
  ] as const)
    await shop.override(descriptor, { scale: 4 }, rule);
  await shop.override('*=eve', { limit: '0' });
  const page = await shop.get();
  expect(page).toHaveProperty('overrides.length', 4);
  expect(JSON.stringify(page)).not.toMatch(/"scale":4|"eve"/);
  await plain.override(TOKENS, { scale: 2 });
  expect(await plain.get()).toMatchObject({ overrides: [] });
  expect(await plain.get(TOKENS)).toMatchObject({ overrides: [{ scale: 2 }] });
});

test('a reset by name reaches a meter only for a customer with exactly one such counter', async () => {
  const { shop } = await start();
  const reset = async (domain: string, descriptor: string, rule = '') => {
    const request = { target: toTarget(domain, descriptor, rule), all: true, validateOnly: true };
    const { effects, message } = await shop.call('CreditCounters', { ...request, ...AUTHOR });
    return message ?? effects.join('\n');
  };
  const skipsMeters =
    /^direct: .*\nthis does not affect the meters of customer=acme: .* such as customer=acme,meter=tokens or customer=acme,model=\* or customer=acme,trial=\*\n/;
  const cases: [domain: string, descriptor: string, rule: string, expected: RegExp][] = [
    ['shop', ACME, 'tokens', /^tokens: .*\nthis affects only customer=acme,meter=tokens,/],
    ['shop', ACME, 'direct', /^direct: .*\nnothing/],
    ['shop', 'customer=both', 'both', /^both.*\nnothing/],
    ['shop', ACME, 'models', /several counters for 'models'.* \(customer=acme,model=\*\)/],
    ['shop', ACME, 'typo', /'customer=acme' has no limit named/],
    ['shop', ACME, '', skipsMeters],
    ['shop', `${ACME},since=9`, '', skipsMeters],
    ['shop', `${ACME},model=a`, 'models', /^models: /],
    ['shop', `${ACME},model=a`, '', /^models: .*\nthis affects only .*\nnothing/],
    ['shop', `${ACME},other=a`, '', /has no limit/],
    ['shop', 'user=ann', 'paths', /'user=ann' has no limit named/],
    ['shop', 'user=ann', '', /^users: .*\nnothing/],
    ['plain', ACME, 'tokens', /'customer=acme' has no limit named/],
    ['plain', ACME, '', /^direct: .*\nnothing/],
    ['typo', ACME, 'tokens', /'typo'/],
  ];
  for (const [domain, descriptor, rule, expected] of cases)
    expect.soft(await reset(domain, descriptor, rule), descriptor).toMatch(expected);
});

test('a response lists at most 50 limits and names at most 5 meters', async () => {
  const formatMeters = (count: number) =>
    Array.from(
      { length: count },
      (_, n) =>
        `      - { key: meter, value: m${n}, rate_limit: { name: each, unit: day, requests_per_unit: 10, plans: { pro: 1 } } }\n`,
    ).join('');
  const shop = await startBilling([
    `${WITH_KEY}descriptors:\n  - key: customer\n    descriptors:\n${formatMeters(52)}  - key: customer\n    value: small\n    descriptors:\n${formatMeters(10)}  - { key: customer, value: any, descriptors: [{ key: model, rate_limit: { unit: day, requests_per_unit: 1 } }] }\n`,
  ]);
  await shop.send(Array.from({ length: 52 }, (_, n) => `${ACME},meter=m${n}`).join(' + '));
  const { effects } = await shop.set(ACME, PRO);
  expect([effects.length, effects[50], effects.at(-1)]).toEqual([
    50 + 1 + 50 + 1,
    'and 2 more',
    'further descriptors of this client (2) were not checked, and may be rejected',
  ]);
  const page = await shop.get();
  expect(page).toHaveProperty('coveredCounters.length', 50);
  expect(page).toHaveProperty('notes', ['the record covers 2 more limits, which are not shown']);

  // A listing reads at most 10 meters per customer, and none that matches many values.
  await shop.set('customer=any', { blocked: true });
  await shop.set('customer=small', PRO);
  expect(await shop.read('ListCustomers', { withUsage: true })).toHaveProperty('usage', {
    'customer=small': expect.objectContaining({ name: 'each' }),
  });
  for (const rule of ['', 'each']) {
    const target = toTarget('shop', ACME, rule);
    const { message } = await shop.call('CreditCounters', { target, hits: 1, ...AUTHOR });
    expect(message.match(/meter=m\d+/g), message).toHaveLength(5);
  }
});
