/** Customer limits across replicas: imported at one, enforced at all. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { connect } from './connect.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: customer
    rate_limit: { unit: day, requests_per_unit: 1, plans: { business: 3 } }
    descriptors:
      - { key: path, rate_limit: { unit: day, requests_per_unit: 1 } }
  - key: member
    rate_limit: { unit: month, starts_on: since, requests_per_unit: 1 }
  - key: two
    rate_limits:
      - { unit: minute, requests_per_unit: 5, name: quick }
      - { unit: day, requests_per_unit: 1, name: slow }
`,
};
const REASON = ['--reason', 'plans of December'];

function writeTable(text: string): string {
  return join(createLimitsDirectory({ 'plans.csv': text }), 'plans.csv');
}

test('applies an import at all replicas, including later ones and during a Redis outage', {
  tags: 'slow',
}, async () => {
  const redis = await startOwnRedis();
  const start = () => startReplica(FILES['shop.yaml'], { redisPort: redis.port });
  const [first, second] = await Promise.all([start(), start()]);
  const path = writeTable(
    'customer=acme,business\ncustomer=globex,5/day\n"customer=x,path=/a",4\ntwo=1,slow=2/day\n',
  );
  const load = (...args: string[]) =>
    first.weir('customer', 'import', 'shop', path, ...REASON, ...args);
  expect(await load('--dry-run')).toEqual([
    0,
    '4 rows: 4 new, 0 changed, 0 unchanged, 0 removed',
    '  customer=acme: no record → plan business',
    '  customer=globex: no record → 5/day',
    '  customer=x,path=/a: no record → 4',
    '  two=1: no record → slow=2/day',
    'nothing was changed',
  ]);
  expect(await load()).toEqual([0, '4 rows: 4 new, 0 changed, 0 unchanged, 0 removed']);
  await expect
    .poll(() => second.explain('customer=globex'))
    .toContain("customer's own limit: 5/day");
  expect(await second.allowed('customer=acme', 10)).toBe(3);
  expect(await second.allowed('customer=globex', 10)).toBe(5);
  expect(await second.allowed('customer=else', 10)).toBe(1);
  expect(await second.allowed('two=1', 10)).toBe(2);
  // A temporary override scales customer limits too.
  await first.weir('override', 'set', 'shop', 'customer', '--scale', '2', ...REASON);
  await expect.poll(() => second.explain('customer=globex')).toContain('override: 10/day');
  const later = await start();
  expect(await later.explain('customer=acme')).toContain('override: 6/day');

  const change = (command: string, ...args: string[]) =>
    first.weir('customer', command, 'shop', ...args, ...REASON);
  const listRecords = async () => (await first.weir('customer', 'export', 'shop')).slice(2);
  expect(await change('delete', 'customer=acme')).toEqual([
    0,
    'customer=acme: plan business → no record',
    'customer: 2/day instead of 6/day',
    'customer: the record alone gives 1/day instead of 3/day',
    expect.stringMatching(/^customer=acme is now rejected .*2\/day by an override\), with 3 used/),
  ]);
  expect(await change('set', 'customer=new', '--limit', '7')).toEqual([
    0,
    'customer=new: no record → 7',
    'customer: 14/day instead of 2/day',
    'customer: the record alone gives 7/day instead of 1/day',
  ]);
  expect(await change('delete', 'customer=acme')).toEqual([
    1,
    "weir: nothing to delete: 'customer=acme' has no record",
  ]);
  await change('set', 'member=m', '--billing-day', '15');
  // The descriptor may include the billing day, as requests do.
  expect(await first.weir('customer', 'get', 'shop', 'member=m,since=3')).toContain(
    'member=m: billing day 15',
  );
  await change('delete', 'member=m');
  writeFileSync(path, 'customer=globex,6/day\n');
  expect(await load()).toEqual([
    0,
    '1 row: 0 new, 1 changed, 0 unchanged, 0 removed',
    'kept 3 customers not in the file: use --replace to remove them',
  ]);
  expect(await load('--replace')).toEqual([
    0,
    expect.stringContaining('two=1 is still rejected'),
    '1 row: 0 new, 0 changed, 1 unchanged, 3 removed',
    '  customer=new: 7 → no record',
    '  customer=x,path=/a: 4 → no record',
    '  two=1: slow=2/day → no record',
    expect.stringContaining('to undo: weir customer undo shop'),
  ]);
  expect(await listRecords()).toEqual(['customer=globex,,6/day,,no,']);
  for (const replica of [first, second, later]) {
    await expect.poll(() => replica.explain('customer=globex')).toContain('override: 12/day');
  }
  const redo = await load('--replace', '--dry-run');
  expect(redo).toEqual([
    0,
    '1 row: 0 new, 0 changed, 1 unchanged, 0 removed',
    'nothing was changed',
  ]);
  // Redis loses its data, as after a restart.
  await connect(redis.port).redis.flushall();
  await expect.poll(listRecords).toEqual(['customer=globex,,6/day,,no,']);
  await redis.stop();
  expect((await second.explain('customer=globex')).includes('override: 12/day')).toBe(true);
  expect((await load())[0]).toBe(1);
});

test('changes nothing if a table has errors, and reports each of them', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const { weir } = await startAdminReplica({ files: FILES, redisPort });
  const path = writeTable(
    'customer=a,5/hour\ncustomer=b,gold\ncustom=c,5\ncustomer=d,5/hr/x\ntwo=1,9/month\ncustomer=e,5\n',
  );
  expect(await weir('customer', 'import', 'shop', path, ...REASON)).toEqual([
    1,
    `${path}, row 1: '5/hour' matches none of the limits of this descriptor: 1/day (and 1 more row: 4)`,
    `${path}, row 2: unknown plan 'gold': expected one of business`,
    `${path}, row 3: 'custom=c' has no limit in the domain 'shop'`,
    `${path}, row 5: '9/month' matches none of the limits of this descriptor: quick=5/minute, slow=1/day`,
    expect.stringContaining('to map a value to a plan, use --plan'),
    'weir: nothing was changed',
  ]);
  expect((await weir('customer', 'export', 'shop')).join()).not.toContain('customer=');
});

test('keeps customer limits under a rule override, and reports a removed plan', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const { weir, explain, directory } = await startAdminReplica({ files: FILES, redisPort });
  await weir('customer', 'set', 'shop', 'customer=acme', '--limit', '3', ...REASON);
  await weir('customer', 'set', 'shop', 'customer=globex', '--plan', 'business', ...REASON);
  await expect.poll(() => explain('customer=acme')).toContain("customer's own limit: 3/day");
  const set = (target: string, ...args: string[]) =>
    weir('override', 'set', 'shop', target, ...args, ...REASON);
  expect((await set('customer', '--limit', '2')).slice(0, 3)).toEqual([
    0,
    'customer: 2/day instead of 1/day',
    'customer limits are not affected: use --scale to change them too',
  ]);
  expect(await explain('customer=acme')).toContain("customer's own limit: 3/day");
  expect(await explain('customer=else')).toContain('override: 2/day');
  expect((await set('customer=acme', '--scale', '2', '--dry-run'))[1]).toBe(
    'customer: 6/day instead of 3/day',
  );
  const path = join(directory, 'shop.yaml');
  writeFileSync(path, FILES['shop.yaml'].replace(/, plans: {.*?}/, ''));
  await expect
    .poll(async () => (await weir('status')).join('\n'))
    .toContain(
      "shop: the record of customer=globex no longer matches the limits: unknown plan 'business': the limit has no plans",
    );
});

test('reports that Redis is required, and rejects invalid arguments', async () => {
  const { weir } = await startAdminReplica({ files: FILES });
  const path = writeTable('customer=a,5\n');
  expect(await weir('customer', 'import', 'shop', path, ...REASON)).toEqual([
    1,
    'weir: customer limits require Redis, which is not configured: set REDIS_URL, or set the limits in a limits file instead',
  ]);
  const misused = [
    ['import', 'shop', ...REASON],
    ['import', 'shop', path],
    ['delete', 'shop', '=1', ...REASON],
  ];
  const results = await Promise.all(misused.map((args) => weir('customer', ...args)));
  expect(results.map(([code, text]) => [code, text])).toEqual([
    [2, "weir: missing required argument 'file'"],
    [2, "weir: required option '--reason <text>' not specified"],
    [2, "weir: invalid descriptor '=1': use key=value,key=value"],
  ]);
});

test('lists a formula as text, in a form that can be imported again', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const { weir } = await startAdminReplica({ files: FILES, redisPort });
  await weir('customer', 'set', 'shop', 'customer=;=1+1', '--limit', '5/day', ...REASON);
  const [, ...lines] = await weir('customer', 'export', 'shop');
  expect(lines[1]).toBe('"customer=;=1+1",,5/day,,no,');
  const [, summary] = await weir(
    'customer',
    'import',
    'shop',
    writeTable(lines.join('\n')),
    ...REASON,
  );
  expect(summary).toBe('1 row: 0 new, 0 changed, 1 unchanged, 0 removed');
});
