import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';

const LIMITS =
  'domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: 5 } }]\n';

test('explain leads with the limit that applies, if it is not the limit of the file', async () => {
  const replica = await startAdminReplica({ files: { 'shop.yaml': LIMITS } });
  const readLead = async () => (await replica.weir('explain', 'shop', 'user=ann'))[3];
  expect(await readLead()).toBe('1. user=ann');
  await replica.weir(...'override set shop user=ann --limit 9 --for 1d --reason test'.split(' '));
  expect(await readLead()).toBe('effective limit: 9/day (override)');
  await replica.weir('override', 'set', 'shop', '--mode', 'closed', '--reason', 'test');
  expect(await readLead()).toBe('effective limit: the domain is closed');
});

test("explain leads with a customer's block", async () => {
  const { port: redisPort } = await startOwnRedis();
  const replica = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, redisPort });
  await replica.weir('customer', 'block', 'shop', 'user=ann', '--reason', 'unpaid');
  const lead = (await replica.weir('explain', 'shop', 'user=ann'))[3];
  expect(lead).toBe('effective limit: the customer is blocked');
});

test("explain names the customer's plan that sets a limit", { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  const files = { 'shop.yaml': LIMITS.replace('5 }', '5, plans: { pro: 50 } }') };
  const { weir } = await startAdminReplica({ files, redisPort });
  const explain = (...flags: string[]) => weir('explain', 'shop', 'user=ann', ...flags);
  const planLine = "customer's plan 'pro': 50/day, instead of 5/day in the limits file";
  const change = (...args: string[]) => weir(...args, '--reason', 'test');

  await change('customer', 'set', 'shop', 'user=ann', '--plan', 'pro');
  expect(await explain()).toContain(planLine);
  const [, ...json] = await explain('--json');
  expect(JSON.parse(json.join('')).explanation).toContain(planLine);

  // A `--limit` override of the whole rule skips customers with a plan.
  await change('override', 'set', 'shop', 'user', '--limit', '7');
  expect(await explain()).toContain(planLine);

  await change('override', 'set', 'shop', 'user=ann', '--scale', '2');
  expect(await explain()).toContain('override: 100/day, instead of 5/day in the limits file');

  await change('override', 'clear', 'shop', '--all');
  await change('customer', 'set', 'shop', 'user=ann', '--limit', '9');
  const lines = await explain();
  expect(lines.filter((line) => /limit:/.test(String(line)))).toEqual([
    "effective limit: 9/day (customer's own limit)",
    'limit: 9 per day',
    "customer's own limit: 9/day, instead of 5/day in the limits file",
  ]);
});

test('explain says that a value is also counted elsewhere only if that counter has hits', async () => {
  const limit = 'rate_limit: { unit: year, requests_per_unit: 5 }';
  const { weir, allowed } = await startReplica(`domain: shop
descriptors: [{ key: remote_address, ${limit} }, { key: masked_remote_address, ${limit} }]`);
  const readAlternative = async () => (await weir('explain', 'shop', '192.0.2.7'))[2];
  await allowed('remote_address=192.0.2.7', 5);
  expect(await readAlternative()).toBe('It also matches masked_remote_address=192.0.2.7/32.');
  await allowed('masked_remote_address=192.0.2.7/32', 1);
  expect(await readAlternative()).toBe('It is also counted as masked_remote_address=192.0.2.7/32.');
});
