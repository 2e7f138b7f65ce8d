/** When the peer closes a stable connection, only the calls in flight fail. */
import { expect, test } from 'vitest';
import type { RedisStoreOptions } from '../../../../src/counters/redis/redis-options.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { type Fixture, startFixture, waitForHealth } from '../fixture.ts';

const STABLE_MS = 10_000;

/** Starts a store whose connection counts as stable. */
async function startStableFixture(
  options: Partial<RedisStoreOptions> = {},
  clock = { aheadMs: 0 },
): Promise<Fixture> {
  const fixture = await startFixture({
    monotonic: () => performance.now() + clock.aheadMs,
    ...options,
  });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  clock.aheadMs += STABLE_MS;
  return fixture;
}

test('queues charges during the immediate reconnect', async () => {
  const clock = { aheadMs: 0 };
  await using fixture = await startStableFixture({}, clock);
  for (const reconnects of [1, 2]) {
    const lost = waitForHealth(fixture.store, false);
    await fixture.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    await lost;
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe(`${reconnects}>${reconnects + 1}`);
    expect(fixture.store.reconnects).toBe(reconnects);
    clock.aheadMs += STABLE_MS;
  }
});

test('fails charges immediately if the server is down', { tags: 'slow' }, async () => {
  await using fixture = await startStableFixture({ timeoutMs: 60_000 });
  let { server } = fixture;
  for (const hits of [1, 2]) {
    const lost = waitForHealth(fixture.store, false);
    await server.kill();
    await lost;
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
    const recovered = waitForHealth(fixture.store, true);
    server = await startOwnRedis(server.port);
    await recovered;
    await expect.poll(() => sendCharge(fixture.store, { key: 'k', hits })).toBe(`0>${hits}`);
  }
});

test('fails charges immediately if the closed connection was new', async () => {
  await using fixture = await startFixture({ timeoutMs: 60_000 });
  const lost = waitForHealth(fixture.store, false);
  await fixture.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await lost;
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
});
