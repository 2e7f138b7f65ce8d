/** A preview or a result names the harm of a change, in words that are true. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { AUTHOR, daily, define, startOperator, toTarget } from './operator.ts';

const PLANS = define(`key: user, ${daily().replace('pro: 15', 'basic: 8, pro: 15, max: 99')}`);
const DRY_RUN = { ...AUTHOR, validateOnly: true };

async function startImporter() {
  const operator = await startOperator(PLANS);
  const load = (rows: readonly string[], flags = ''): Promise<string> => {
    const file = join(operator.directory, 'plans.csv');
    writeFileSync(file, `user,plan\n${rows.join('\n')}\n`);
    return operator.change(`customer import shop ${file} ${flags}`);
  };
  return { ...operator, load };
}

const listRows = (prefix: string, count: number, plan: string): string[] =>
  Array.from({ length: count }, (_, n) => `${prefix}${n},${plan}`);

test('an import names the customer whom it cuts off among many upgrades and additions', async () => {
  const { load, allowed } = await startImporter();
  await load(['zdown,pro', ...listRows('up', 300, 'pro')]);
  await allowed('user=zdown@10', 1);
  const rows = [...listRows('new', 300, 'pro'), ...listRows('up', 300, 'max'), 'zdown,basic'];
  const preview = await load(rows, '--dry-run');
  expect(preview).toContain('user=zdown is now rejected');
  expect(preview).toContain('user=up');
  expect(preview).not.toMatch(/user=new|were checked/);
  expect(await load(rows)).toContain('user=zdown is now rejected');
  expect(await allowed('user=zdown', 1)).toBe(0);
});

test('an import names 20 rejected customers, and says how many it has not checked', async () => {
  const { load, allowed } = await startImporter();
  await load([...listRows('busy', 23, 'pro'), ...listRows('idle', 480, 'pro')]);
  for (let n = 0; n < 23; n += 1) await allowed(`user=busy${n}@10`, 1);
  const preview = await load(listRows('busy', 23, 'basic'), '--dry-run');
  expect(preview.match(/is now rejected/g)).toHaveLength(20);
  expect(preview).toContain('and 3 more customers');
  expect(await load(['other,pro'], '--dry-run --replace')).toContain(
    'only 500 of the 503 customers who may get less quota were checked',
  );
});

test('a list of addresses is not blocked as one value', async () => {
  const { console } = await startOperator(PLANS);
  for (const separator of [', ', ' ', ',']) {
    const entries = [{ key: '*', value: `198.51.100.8${separator}198.51.100.9` }];
    const override = { target: { domain: 'shop', entries }, limit: '0', ...AUTHOR };
    expect(await console('SetOverride', { override, lasts: '60s' })).toMatchObject({
      code: 'invalid_argument',
      message: expect.stringContaining('several addresses'),
    });
  }
});

test('the block of a masked address says how many addresses it covers', async () => {
  const { change } = await startOperator(
    define(
      `key: masked_remote_address, ${daily()}, descriptors: [{ key: remote_address, ${daily('', 'each')} }]`,
    ),
  );
  for (const command of ['customer block shop %', 'override set shop % --limit 0']) {
    const block = (value: string) =>
      change(`${command.replace('%', `masked_remote_address=${value}`)} --dry-run`);
    expect(await block('198.51.100.0/24')).toContain(
      'the block covers 256 addresses, from 198.51.100.0 to 198.51.100.255',
    );
    expect(await block('2001:db8::/64')).toContain('every address from 2001:db8:: to');
    for (const single of ['198.51.100.9/32', '0.0.0.0/0,remote_address=198.51.100.9'])
      expect(await block(single)).not.toContain('the block covers');
  }
});

test('a reset says that other values share the counter', async () => {
  const { change } = await startOperator(
    define(
      `key: user, values: [ann, bob], share_threshold: true, ${daily('', 'team')}`,
      `key: user, ${daily()}`,
    ),
  );
  expect(await change('counter reset shop user=ann')).toContain('other values share this counter');
  expect(await change('counter reset shop user=eve')).not.toContain('other values');
});

test('a trial of a lower plan warns, unlike a higher one or a scheduled downgrade', async () => {
  const { change } = await startOperator(PLANS);
  await change('customer set shop user=ann --plan pro');
  const preview = (flags: string) => change(`customer set shop user=ann ${flags} --dry-run`);
  expect(await preview('--plan basic --until 2100-01-01')).toMatch(
    /warning: 'plan basic until .*' is a downgrade: it lowers per-user/,
  );
  for (const flags of ['--plan max --until 2100-01-01', '--plan basic --from 2100-01-01'])
    expect(await preview(flags)).not.toContain('warning');
});

test('a listed lockout says when the client can retry', async () => {
  const { allowed, send, change, console } = await startOperator(
    define(
      'key: user, rate_limit: { unit: day, algorithm: token_bucket, requests_per_unit: 1, block_for: 1h }',
    ),
  );
  const list = async () => {
    const { lockouts } = await console('ListLockouts', { target: { domain: 'shop' } });
    return (lockouts as [Record<'until' | 'retryAt', string>])[0];
  };
  await allowed('user=ann', 2);
  const waitMs = 1000 * Number.parseFloat((await send('user=ann')).statuses[0].durationUntilReset);
  expect(Math.abs(Date.parse((await list()).retryAt) - Date.now() - waitMs)).toBeLessThan(600_000);
  await change('override set shop user=ann --limit 9');
  const { until, retryAt } = await list();
  expect(retryAt).toBe(until);
});

test('a verdict gives no time for a full concurrency limit, and no value twice', async () => {
  const { allowed, console } = await startOperator(
    define(
      'key: job, concurrent: { requests: 1, expires: 5m }',
      'key: pin, rate_limits: [{ unit: day, requests_per_unit: 1 }, { unit: year, requests_per_unit: 9 }]',
    ),
  );
  const ask = async (descriptor: string) => {
    await allowed(descriptor, 2);
    return (await console('GetCounters', { target: toTarget(descriptor) })).nextRequests[0];
  };
  expect((await ask('job=a'))?.['summary']).toContain('is rejected until a request ends');
  expect((await ask('pin=a'))?.['summary']).toContain('the limit pin (1/day), with');
  expect(await console('ListRejections', { domain: 'shop', descriptor: 'pin=a' })).toMatchObject({
    rejections: [{ summary: 'the limit pin (1/day)' }],
  });
});

test("the console's advice names controls that the operator can reach", async () => {
  const limit = (name: string) => `key: remote_address, ${daily('', name)}`;
  const { console } = await startOperator(
    define(limit('all'), `key: route, descriptors: [{ ${limit('login')} }]`),
  );
  const update = (change: object) =>
    console('UpdateCustomer', {
      domain: 'shop',
      descriptor: 'remote_address=192.0.2.1',
      change,
      ...DRY_RUN,
    });
  expect((await update({ blocked: true })).effects.at(-1)).toContain(
    'choose Block a value on the Overrides page, and enter 192.0.2.1',
  );
  expect((await update({ limits: [{ amount: '+5' }] }))['message']).toContain('choose Top up');
});

test('the history is searched for an amount as the console shows it', async () => {
  const { change, console } = await startOperator(PLANS);
  await change('override set shop user=ann --limit 5000');
  await change('override set shop user=bob --limit 7');
  expect((await console('ListHistory', { search: '5,000' }))['entries']).toMatchObject([
    { descriptor: 'user=ann' },
  ]);
});
