/** What operators see of a lockout, and how they lift it, on two replicas with a real Redis. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplicaPair } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 2, block_for: 30d } }
  - { key: trial, shadow_mode: true, rate_limit: { unit: hour, requests_per_unit: 1, block_for: 30d } }
`;
const ENV = {
  CACHE_KEY_PREFIX: 'weir:',
  EVENTS_STREAM: 'events',
  LOCAL_CACHE_SIZE_IN_BYTES: '100000',
};

test('a lockout is shown everywhere, survives a credit, and is lifted by a reset', {
  tags: 'slow',
}, async () => {
  const { a, b, redis } = await startReplicaPair(LIMITS, ENV);
  const counter = async (...args: string[]) => (await b.weir('counter', ...args)).join('\n');
  const change = (command: string, ...args: string[]) =>
    counter(command, 'shop', 'user=ann', '--reason', 'test', ...args);
  await a.allowed('user=ann', 2);
  const statuses = await Promise.all([a, b, a, b].map((replica) => replica.send('user=ann')));
  expect(statuses.map(({ status }) => status)).toEqual([429, 429, 429, 429]);

  const metrics = (await a.metrics()) + (await b.metrics());
  const lockouts = [...metrics.matchAll(/^weir_rule_blocks_total\{.*rule="user".* (\d+)$/gm)];
  expect(lockouts.map(([, count = '']) => count).toSorted()).toEqual(['0', '1']);
  const env = { ...ENV, REDIS_URL: `127.0.0.1:${redis.port}` };
  await expect
    .poll(async () => (await runAdminCli(env, ['events', '--kind', 'abuse'])).join('\n'))
    .toMatch(/ blocked domain=shop rule=user key=.*ann.* limit=2 ms=2592000000 shadow=false/);
  expect(await b.explain('user=ann')).toMatch(
    /lockout: ends in \d+ days; weir lockout lift ends it/,
  );
  expect(await counter('get', 'shop', 'user=ann')).toMatch(/BLOCKED FOR\n.* \d+ days$/);

  expect(await change('credit', '--hits', '100')).toMatch(
    /0 of 2 used .*user=ann is still locked out for \d+ days/s,
  );
  expect(await change('reset', '--dry-run')).toContain('lockout lifted\nnothing was changed');
  expect(await a.counters('user=ann')).toMatchObject([
    { isOver: true, blockedUntil: expect.any(String) },
  ]);
  expect(await a.allowed('user=ann', 1)).toBe(0);
  expect(await change('reset')).toContain('lockout lifted');
  expect(await a.explain('user=ann')).not.toContain('block: ');
  expect(await a.allowed('user=ann', 3)).toBe(2);

  expect(await a.allowed('trial=ann', 3)).toBe(3);
  expect(await b.explain('trial=ann')).toMatch(/lockout: ends in \d+ days, but in shadow mode/);
});

test('a reset fails if it cannot read or lift the lockout', async () => {
  const { a, redis } = await startReplicaPair(LIMITS);
  const client = connectRedis(redis.port);
  const reset = async () =>
    (await a.weir('counter', 'reset', 'shop', 'user=ann', '--reason', 'test')).join('\n');
  await a.allowed('user=ann', 3);
  await a.weir('counter', 'credit', 'shop', 'user=ann', '--hits', '3', '--reason', 'test');
  await client.config('SET', 'maxmemory', '1');
  expect(await reset()).toMatch(/^1\n.*cannot lift the lockout/s);
  await client.config('SET', 'maxmemory', '0');
  await client.set('block,h,h4:shop,4:user=ann', 'text');
  expect(await reset()).toMatch(/^1\n.*cannot read the lockout/s);
  expect(await a.explain('user=ann')).toContain('cannot read the lockout');
});
