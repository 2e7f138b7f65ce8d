/** One record per customer (`customer_key`), unlimited plans, and what `weir customer set` says will happen. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Shop, startShop } from '../../admin/api/customers/support.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { weir } from '../run-weir.ts';

const WITHOUT_KEY = `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 30, top: unlimited }, keep_periods: 3 }
    descriptors:
      - key: model
        rate_limit: { name: per-model, unit: month, starts_on: 1, keep_periods: 1, requests_per_unit: 5, plans: { pro: 20, top: unlimited } }
  - key: route
    value: search
    descriptors:
      - key: customer
        rate_limit: { name: searches, unit: year, algorithm: token_bucket, requests_per_unit: 2, burst: 3, plans: { finder: 4 } }
`;
const WITH_KEY = `customer_key: customer\n${WITHOUT_KEY}`;
const SMALL = 'customer=ann,model=small';
const SEARCH = 'route=search,customer=ann';

async function start(limits: string, env: Record<string, string> = {}) {
  const { port: redisPort } = await startOwnRedis();
  const shop = await startShop({ files: { 'shop.yaml': limits }, redisPort, env });
  const run = async (line: string): Promise<string[]> => {
    const [code, ...lines] = await shop.weir(...line.split(' '));
    return [`exit ${code}`, ...lines.map((text) => text.replace(/ {2,}/g, ' | '))];
  };
  return { ...shop, redisPort, run, change: (line: string) => run(`customer ${line} --reason r`) };
}

async function countAllowed(shop: Shop, times: number, ...descriptors: string[]): Promise<number> {
  let allowed = 0;
  for (let count = 0; count < times; count += 1)
    if ((await shop.send(1, ...descriptors)) === 200) allowed += 1;
  return allowed;
}

test("a customer's plan and block reach every descriptor with the entry, on every replica", {
  tags: 'slow',
}, async () => {
  const shop = await start(WITH_KEY);
  const other = await startShop({ files: { 'shop.yaml': WITH_KEY }, redisPort: shop.redisPort });
  expect(await shop.change('set shop customer=ann --plan pro')).toEqual([
    'exit 0',
    'customer=ann: no record → plan pro',
    'monthly: 30/month instead of 10/month',
    'per-model: 20/month instead of 5/month',
  ]);
  await until(async () => (await other.explain(SMALL)).includes("plan 'pro': 20/month"), Boolean);
  expect(await countAllowed(other, 30, 'customer=ann', SMALL)).toBe(20);
  expect(await countAllowed(shop, 30, 'customer=bob', 'customer=bob,model=small')).toBe(5);
  await until(
    async () => (await shop.run('usage shop --limit per-model')).join('\n'),
    (text) => /ann.* 20\b.* pro/.test(text),
  );
  const [, header, ...rows] = await shop.run('usage shop --customer ann --format csv');
  expect(header).toMatch(/,notes,limit_name,key_customer,key_model$/);
  expect(rows.pop()).toContain('note partial_period');
  expect(rows.map((row) => row.split(',').slice(-3).join()).toSorted()).toEqual([
    'monthly,ann,',
    'per-model,ann,small',
  ]);

  await shop.change('block shop customer=eve');
  expect(await shop.send(1, 'customer=eve,model=small')).toBe(429);
  expect(await shop.send(1, 'route=search,customer=eve')).toBe(429);
  expect(await shop.change('unblock shop customer=eve,model=small')).toContain(
    'inherits from customer=eve: blocked',
  );
});

test('without the key, the command and weir check name the limit that a record misses', {
  tags: 'slow',
}, async () => {
  const shop = await start(WITHOUT_KEY);
  expect(await shop.change('set shop customer=ann --plan pro')).toContain(
    'the record does not cover longer descriptors, such as the limit per-model: to cover them, add customer_key: customer to the limits file',
  );
  expect(await countAllowed(shop, 30, 'customer=ann', SMALL)).toBe(5);
  expect((await shop.run('usage shop --customer ann')).join()).toContain('sets customer_key');
  expect((await shop.run(`check ${shop.directory}`)).join()).toContain(
    'add customer_key: customer.',
  );

  writeFileSync(join(shop.directory, 'shop.yaml'), WITH_KEY);
  await until(async () => (await shop.explain(SMALL)).includes('20/month'), Boolean);
  expect(await countAllowed(shop, 30, 'customer=ann,model=large')).toBe(20);
});

test('a longer record wins for the fields that it sets, and an unnamed limit is not inherited', {
  tags: 'slow',
}, async () => {
  const shop = await start(WITH_KEY);
  await shop.change(
    'set shop customer=ann --plan pro --billing-day 15 --limit 7 --limit searches=6',
  );
  expect(await shop.change(`set shop ${SMALL} --limit per-model=3`)).toEqual([
    'exit 0',
    `${SMALL}: no record → per-model=3`,
    'per-model: 3/month instead of 20/month',
    'inherits from customer=ann: plan pro, searches=6, billing day 15',
    'this affects only customer=ann,model=small, not the other limits of customer=ann',
  ]);
  const counts = [];
  for (const descriptor of ['customer=ann', SMALL, 'customer=ann,model=large', SEARCH])
    counts.push(await countAllowed(shop, 25, descriptor));
  expect(counts).toEqual([7, 3, 20, 9]);
  expect(await shop.get(SMALL)).toMatchObject({ counters: [{ billingDay: '15', used: 3 }] });
  await shop.run(`override set shop ${SMALL} --scale 2 --reason r`);
  expect(await shop.run('customer get shop customer=ann')).toEqual(
    expect.arrayContaining([
      'customer=ann,model=* | per-model | 20/month | per value',
      `${SEARCH} | searches | 6/year | 9`,
      expect.stringMatching(/^override: .*model=small/),
    ]),
  );
});

test('a record is validated against all of its limits', { tags: 'slow' }, async () => {
  const shop = await start(WITH_KEY);
  expect(await shop.change('set shop customer=ann --plan finder')).toContain(
    'searches: 4/year instead of 2/year',
  );
  expect(await shop.call('GetCustomerSummary', { domain: 'shop' })).toMatchObject({
    customers: 1,
    orphaned: 0,
  });
  expect((await shop.change('set shop customer=ann --plan por')).join()).toMatch(
    /^exit [12].*expected one of pro, top, finder/,
  );
  expect((await shop.change('set shop customer=ann --limit 5/year')).join()).toMatch(
    /^exit [12].*searches=2\/year; to set the limit of a longer descriptor, give its name/,
  );
});

test('weir diff reports the customers that would lose a limit without the key', {
  tags: 'slow',
}, async () => {
  const shop = await start(WITH_KEY);
  await shop.change('set shop customer=ann --plan pro');
  expect(
    await shop.run(`diff ${createLimitsDirectory({ 'shop.yaml': WITHOUT_KEY })} --for 0`),
  ).toEqual(
    expect.arrayContaining([
      '! shop per-model: still 5/month, but customer_key changed',
      '! shop: the record would no longer apply to per-model; affects 1 customer, such as customer=ann',
    ]),
  );
});

test('an unlimited customer is counted, never rejected, and shown no limit', {
  tags: 'slow',
}, async () => {
  const shop = await start(WITH_KEY, {
    LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
    LIMIT_POLICY_HEADERS: 'draft-10',
  });
  await shop.change('set shop customer=bob --plan top');
  expect(
    await shop.change('set shop customer=ann --limit monthly=unlimited --limit searches=Unlimited'),
  ).toEqual([
    'exit 0',
    'customer=ann: no record → monthly=unlimited, searches=unlimited',
    'monthly: unlimited instead of 10/month',
    "searches: unlimited instead of 2/year, up to this limit's maximum of 4294967295/year",
  ]);
  expect(await shop.send(9e9, 'customer=ann', 'customer=bob', 'customer=bob,model=small')).toBe(
    200,
  );
  expect(await shop.send(4e9, SEARCH)).toBe(200);
  const descriptors = [{ entries: [{ key: 'customer', value: 'ann' }] }];
  expect(
    JSON.parse((await shop.json(JSON.stringify({ domain: 'shop', descriptors }))).body),
  ).toEqual({
    overallCode: 'OK',
    statuses: [{ code: 'OK', limitRemaining: 4_294_967_295 }],
  });
  expect(await shop.get('customer=ann')).toMatchObject({
    counters: [{ allows: 'unlimited', used: 9e9 + 1 }],
  });

  await shop.run('override set shop customer=bob --scale 0.000000000000001 --reason r');
  expect(await shop.send(1, 'customer=bob')).toBe(200);
  await shop.run('override set shop customer=bob --limit 5 --reason r');
  expect(await shop.send(1, 'customer=bob')).toBe(429);
  expect(await shop.getClientResponse([[{ key: 'customer', value: 'bob' }]])).toContain(
    'RateLimit-Limit: 5',
  );
});

test('an export with unlimited values can be imported again', { tags: 'slow' }, async () => {
  const shop = await start(WITH_KEY);
  await shop.change('set shop customer=ann --limit unlimited --limit per-model=unlimited');
  const [, ...table] = await shop.run('customer export shop');
  expect(table[1]).toContain('per-model=unlimited; unlimited');
  const path = join(createLimitsDirectory({ 'backup.csv': `${table.join('\n')}\n` }), 'backup.csv');
  expect(await shop.change(`import shop ${path}`)).toContain(
    '1 row: 0 new, 0 changed, 1 unchanged, 0 removed',
  );
});

test('an upgrade after rejected retries is usable at once', {
  tags: 'slow',
}, async () => {
  const shop = await start(WITH_KEY);
  expect(await countAllowed(shop, 60, 'customer=ann')).toBe(10);
  await shop.change('set shop customer=ann --plan pro');
  expect(await countAllowed(shop, 30, 'customer=ann')).toBe(20);
  expect((await shop.change('set shop customer=ann --limit 15 --dry-run')).join('\n')).toMatch(
    /customer=ann is still rejected for .* by the limit monthly \(15\/month for this customer\), with 30 used$/m,
  );
});

test('a region keeps reported usage only if it has the billing day first, and a late import says so', {
  tags: 'slow',
}, async () => {
  const region = await start(WITH_KEY);
  const table = (id: string): string =>
    join(
      createLimitsDirectory({ 'eu.csv': `customer,plan,billing_day\n${id},pro,15\n` }),
      'eu.csv',
    );
  await region.change(`import shop ${table('early')}`);
  await region.send(30, 'customer=early', 'customer=late');
  expect((await region.change(`import shop ${table('late')}`)).join()).toContain(
    'continues on other counters',
  );
  expect(await countAllowed(region, 30, 'customer=early')).toBe(0);
  expect(await countAllowed(region, 30, 'customer=late')).toBe(30);
});

test('limit tests apply a record to longer descriptors', () => {
  const tests = `domain: shop
tests:
  one record:
    - customer=ann: set plan top, searches=6
    - ${SMALL}: 50 pass
    - ${SEARCH}: 9 pass, then refused by searches
    - customer=ann: set blocked
    - ${SMALL}: refused
`;
  const files = { 'shop.yaml': WITH_KEY, 'tests.yaml': tests };
  expect(weir(['check', 'DIR/shop.yaml', '--tests', 'DIR/tests.yaml'], files).printed).toEqual([
    '1 file, 3 rules, 1 test: 0 errors, 0 warnings',
  ]);
});
