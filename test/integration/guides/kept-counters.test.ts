/** Follows "Move from kept counters to plans and billing" in the migration guide. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { startReplica } from '../../support/replica-pair.ts';

const read = (text: string): string =>
  readCodeBlock('getting-started/migrating.md', text).replaceAll(/^ {3}/gm, '');
const WITH_PLANS = read('value: acme');
const ORIGINAL = WITH_PLANS.replaceAll(/name: monthly, |, plans: \{.*?\}/g, '');
const LOWERED = WITH_PLANS.replace(/ {2}- key: customer\n +value: acme.*/s, '').replace(
  '3000',
  '1000',
);
const BILLING_DAY = 'customer set shop customer=globex --billing-day 15 --reason test'.split(' ');

test('customers keep their counts and quotas until billing starts', async () => {
  const { port: redisPort } = await startOwnRedis();
  const start = (limits: string, env: Record<string, string> = { KEY_FORMAT: 'reference' }) =>
    startReplica(limits, { redisPort, env, windowSeconds: 86_400 });
  const charge = async (replica: Awaited<ReturnType<typeof start>>, descriptor: string) => {
    const [{ currentLimit, limitRemaining }] = (await replica.send(descriptor)).statuses;
    return `${currentLimit.requestsPerUnit - limitRemaining} of ${currentLimit.requestsPerUnit}`;
  };
  const original = await start(ORIGINAL);
  expect(await charge(original, 'customer=acme@5000')).toBe('5000 of 100000');
  expect(await charge(original, 'customer=bob@500')).toBe('500 of 3000');

  const withPlans = await start(WITH_PLANS);
  await original.stop();
  const [code, ...lines] = await withPlans.weir(...parseCommand(read('--plan pro').trim()).args);
  expect(code, lines.join('\n')).toBe(0);
  expect((await withPlans.weir(...BILLING_DAY)).join()).toMatch(/^[12],.*starts_on/);
  expect(await charge(withPlans, 'customer=acme')).toBe('5001 of 100000');

  const lowered = await start(LOWERED);
  await withPlans.stop();
  expect(await charge(lowered, 'customer=acme')).toBe('5002 of 100000');
  expect(await charge(lowered, 'customer=bob')).toBe('501 of 1000');

  const billing = await start(read('keep_periods'), {});
  await lowered.stop();
  expect(await charge(billing, 'customer=acme@7')).toBe('7 of 100000');
  expect((await billing.weir(...BILLING_DAY))[0]).toBe(0);
  const usage = await billing.weir('usage', 'shop', '--limit', 'monthly');
  expect(usage.join('\n')).toMatch(/^customer=acme +\S+ +\S+ +7 +7 +0 +100000 /m);
});
