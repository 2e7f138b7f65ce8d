/** The fields and sentences that the console renders, in the cases that random trials do not reach. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { AUTHOR, callAs, daily, define, startOperator, toTarget } from './operator.ts';

const NESTED = define(
  `key: user, ${daily()}, descriptors: [{ key: model, ${daily('', 'per-model')} }]`,
);

test.each([
  ['a fixed window', ''],
  ['a token bucket', 'algorithm: token_bucket, burst: 2'],
  ['a sliding window', 'algorithm: sliding_window'],
])('the suggested limit of %s lets in a client who kept retrying', async (_, fields) => {
  const { allowed, console, change } = await startOperator(define(`key: user, ${daily(fields)}`));
  await allowed('user=ann', 30);
  const { counters } = await console('GetCounters', { target: toTarget('user=ann') });
  expect(
    await change(`override set shop user=ann --limit ${counters[0]?.['suggestedLimit']}`),
  ).not.toContain('warning');
  expect(await allowed('user=ann', 2)).toBe(2);
});

test.each([
  ['a limit of 5', '5', 7],
  ['a limit of 0', '0', 0],
])('the suggestion for %s survives further retries', async (_, limit, earlier) => {
  const { allowed, console, change } = await startOperator(define(`key: user, ${daily()}`));
  await change(`override set shop per-user --limit ${limit}`);
  await allowed('user=ann', earlier);
  const { counters } = await console('GetCounters', { target: toTarget('user=ann') });
  await allowed('user=ann', 6);
  await change(`override set shop user=ann --limit ${counters[0]?.['suggestedLimit']}`);
  expect(await allowed('user=ann', 1)).toBe(1);
});

test.each([
  ['little extra room', 'rate_limit: { unit: day, requests_per_unit: 5 }', '5060/day'],
  ['a paid limit no extra room', daily(), '5005/day'],
])('a flood of retries earns %s in the suggestion', async (_, limit, suggestion) => {
  const { allowed, console } = await startOperator(define(`key: user, ${limit}`));
  await allowed('user=ann@5000', 1);
  const { counters } = await console('GetCounters', { target: toTarget('user=ann') });
  expect(counters[0]?.['suggestedLimit']).toBe(suggestion);
});

test('the wait ignores a limit that has one hit left, because a rejection does not charge it', async () => {
  const { allowed, console } = await startOperator(
    define(
      'key: user, rate_limits: [{ unit: day, requests_per_unit: 3 }, { unit: year, requests_per_unit: 4 }]',
    ),
  );
  await allowed('user=ann', 4);
  const { nextRequests, counters } = await console('GetCounters', { target: toTarget('user=ann') });
  const [retryAt, resetsAt] = [nextRequests[0]?.['retryAt'], counters[0]?.['resetsAt']];
  expect(Date.parse(String(retryAt)) - Date.parse(String(resetsAt))).toBeLessThan(10_000);
});

test("the block of an address advises a block under every key, which covers a route's limit", async () => {
  const limit = (name: string) => `key: remote_address, ${daily('', name)}`;
  const { allowed, change, runPrinted } = await startOperator(
    define(limit('all'), `key: route, descriptors: [{ ${limit('login')} }]`),
  );
  await runPrinted(await change('customer block shop remote_address=192.0.2.1'));
  expect(await allowed('route=login,remote_address=192.0.2.1', 1)).toBe(0);
});

test('a block under every key is offered only the value that identifies the client', async () => {
  const under = (parent: string, ...rules: string[]) =>
    `${parent}, descriptors: [${rules.map((rule) => `{ ${rule} }`).join()}]`;
  const limited = (rule: string) => `${rule}, rate_limit: { unit: day, requests_per_unit: 2 }`;
  const limits = define(
    under(
      'key: api_key',
      limited('key: route, value: export'),
      limited('key: method, values: [PUT, POST]'),
      limited('key: remote_address'),
    ),
    under('key: tenant', limited('key: user')),
    under('key: tenant, value: vip', limited('key: path')),
    under('key: model', limited('key: team')),
    under('key: masked_remote_address, value: 0.0.0.0/0', limited('key: remote_address')),
    limited('key: site, value: all'),
  );
  const { console } = await startOperator(`customer_key: team\n${limits}`);
  for (const [descriptor, value] of Object.entries({
    'api_key=k1,route=export': 'k1',
    'api_key=k1,method=PUT': 'k1',
    'api_key=k1,remote_address=192.0.2.1': '192.0.2.1',
    'masked_remote_address=0.0.0.0/0,remote_address=192.0.2.1': '192.0.2.1',
    'model=large,team=red': 'red',
    'tenant=acme,user=ann': '',
    'tenant=vip,path=/a': '',
    'site=all': '',
  })) {
    const response = await console('GetCounters', { target: toTarget(descriptor) });
    expect({ clientValue: '', ...response }, descriptor).toMatchObject({ clientValue: value });
  }
});

test("the console's polls reuse the other replicas' rejections until the page lists them", async () => {
  const first = await startOperator(NESTED);
  const second = await startOperator(NESTED, { redisPort: first.redisPort });
  const list = () => first.console('ListRejections', { domain: 'shop', descriptor: 'user=ann' });
  const poll = async () =>
    (await first.console('GetCounters', { target: toTarget('user=ann') })).nextRequests;
  await expect.poll(list, { timeout: 20_000 }).toMatchObject({ replicas: 2 });
  await second.allowed('user=ann,model=a', 6);
  expect(await poll()).toHaveLength(1);
  await list();
  expect(await poll()).toHaveLength(2);
});

test('the printed lift resets the counter only if it is at its limit', async () => {
  const { allowed, change, runPrinted } = await startOperator(
    define(`key: user, ${daily('block_for: 1h')}`),
  );
  await allowed('user=ann', 6);
  expect(await change('override set shop user=ann --limit 4')).toContain('--reset');
  await change('override set shop user=ann --limit 20');
  expect(await runPrinted(await change('override set shop user=ann --limit 20'))).not.toContain(
    'warning',
  );
  expect(await allowed('user=ann', 1)).toBe(1);
});

test('a dry run says that it cannot read the count', async () => {
  const redis = await startOwnRedis();
  const { change } = await startOperator(NESTED, { redisPort: redis.port });
  await redis.stop();
  expect(await change('override set shop user=ann --limit 9 --dry-run')).toContain(
    'warning: cannot tell whether the client would be rejected',
  );
});

test('a verdict finds the longer descriptor that another replica has rejected', async () => {
  const first = await startOperator(NESTED);
  const second = await startOperator(NESTED, { redisPort: first.redisPort });
  await second.allowed('user=ann,model=a', 6);
  const ask = () => callAs(first.url, {}, 'GetCounters', { target: toTarget('user=ann') });
  await expect
    .poll(async () => (await ask()).nextRequests, { timeout: 20_000 })
    .toMatchObject([
      { outcome: 'allowed' },
      { descriptor: 'user=ann,model=a', outcome: 'rejected' },
    ]);
});

test('a verdict says that it cannot check a descriptor whose value is hashed', async () => {
  const { directory } = await startOperator(NESTED, { redisPort: undefined });
  writeFileSync(join(directory, 'key'), 'a secret of at least 16 bytes');
  const { allowed, console } = await startOperator(NESTED, {
    env: { VALUE_HASH_KEY_FILE: join(directory, 'key') },
  });
  await allowed('user=ann,model=a', 6);
  const { explanation } = await console('GetCounters', { target: toTarget('user=ann') });
  expect(String(explanation)).toContain('further descriptors of this client (1) were not checked');
});

test("an address's verdict includes the limit of a route, and ignores a feature that the client lacks", async () => {
  const route = (name: string, requests: number) =>
    `key: route, value: ${name}, descriptors: [{ key: ip, rate_limit: { name: ${name}, unit: day, requests_per_unit: ${requests} } }]`;
  const { allowed, console } = await startOperator(
    define(`key: ip, ${daily()}`, route('login', 1), route('beta', 0)),
  );
  await allowed('ip=192.0.2.1 + route=login,ip=192.0.2.1', 1);
  expect(
    (await console('GetCounters', { target: toTarget('ip=192.0.2.1') })).nextRequests,
  ).toMatchObject([
    { outcome: 'allowed', remaining: 4 },
    { outcome: 'rejected', displayName: 'login' },
  ]);
});

test('a verdict tells a lockout that is about to start from one that runs, and a rule at 0 from a block', async () => {
  const { allowed, console, change } = await startOperator(
    define(`key: user, ${daily('block_for: 1h')}`),
  );
  const ask = async (descriptor: string) =>
    (await console('GetCounters', { target: toTarget(descriptor) })).nextRequests[0];
  await allowed('user=ann', 5);
  for (const _ of [1, 2])
    expect(await ask('user=ann')).toMatchObject({
      startsLockout: true,
      summary: expect.stringContaining('would be locked out'),
    });
  await allowed('user=ann', 1);
  expect(await ask('user=ann')).toMatchObject({
    startsLockout: false,
    summary: expect.stringContaining('is locked out'),
  });
  await change('override set shop per-user --limit 0');
  expect(await ask('user=bob')).toMatchObject({
    outcome: 'rejected',
    cause: 'override',
    blocks: [],
  });
});

test('the console learns each block that remains, and gets no command', async () => {
  const { change, console } = await startOperator(`customer_key: user\n${NESTED}`);
  for (const target of ['user=eve', "'*=eve'", 'user=eve,model=a'])
    await change(`override set shop ${target} --limit 0`);
  await change('customer block shop user=eve');
  const dryRun = { ...AUTHOR, validateOnly: true };
  const clear = await console('ClearOverrides', { target: toTarget('*=eve'), ...dryRun });
  expect(clear.nextRequests).toContainEqual(
    expect.objectContaining({
      descriptor: 'user=eve',
      blockedRecords: ['user=eve'],
      blocks: [expect.objectContaining({ target: toTarget('user=eve') })],
    }),
  );
  const unblock = { domain: 'shop', descriptor: 'user=eve', change: { blocked: false } };
  expect((await console('UpdateCustomer', { ...unblock, ...dryRun })).warnings).toEqual([
    'an override of user=eve still blocks this client: choose Unblock',
    'an override of *=eve still blocks this client: choose Unblock',
    'an override of user=eve,model=a still blocks user=eve,model=a: choose Unblock',
  ]);
  expect(await change("override clear '*' user=eve --dry-run")).toContain(
    'weir customer unblock shop user=eve',
  );
});

test('a plan change under an override states the limit that requests get', async () => {
  const { change } = await startOperator(`customer_key: user\n${NESTED}`);
  await change('override set shop user=ann --limit 7');
  await change('override set shop per-model --scale 2');
  const output = await change('customer set shop user=ann --plan pro');
  expect(output).toContain(
    'per-user: stays at 7/day\nper-user: the record alone gives 15/day instead of 5/day',
  );
  expect(output).toContain('per-model: 30/day instead of 10/day');
});

test('a billing day that is changed back, or undone, warns that the earlier counter returns', async () => {
  const { change, allowed, directory, console } = await startOperator(
    define(
      'key: user, rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 5 }',
    ),
  );
  await change('customer set shop user=ann --billing-day 15');
  await allowed('user=ann', 5);
  writeFileSync(join(directory, 'days.csv'), 'descriptor,billing_day\nuser=ann,16\n');
  await change(`customer import shop ${join(directory, 'days.csv')}`);
  const { entries } = await console('ListHistory', { domain: 'shop' });
  const [{ undoId }] = entries as [{ undoId: string }];
  expect(await change('customer set shop user=ann --billing-day 15 --dry-run')).toMatch(
    /an earlier counter returns, with 5 used\nuser=ann is now rejected/,
  );
  for (const flag of [' --dry-run', ''])
    expect(await change(`customer undo shop ${undoId}${flag}`)).toMatch(
      /user=ann is now rejected.*billing day changes for 1 customer/s,
    );
  expect(await allowed('user=ann', 1)).toBe(0);
});

test('the plan that follows a trial is the scheduled one', async () => {
  const { change, console } = await startOperator(
    define(`key: user, ${daily().replace('pro: 15', 'pro: 15, basic: 6')}`),
  );
  const get = () => console('GetCustomer', { domain: 'shop', descriptor: 'user=ann' });
  await change('customer set shop user=ann --plan pro --until 2099-01-01');
  expect(await get()).toMatchObject({ customer: { currentPlan: 'pro', nextPlan: '' } });
  await change('customer set shop user=ann --plan basic --from 2099-01-01');
  expect(await get()).toMatchObject({ customer: { currentPlan: 'pro', nextPlan: 'basic' } });
});
