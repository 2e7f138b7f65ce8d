/** When the peer closes a stable connection, only the calls in flight fail. */
import { expect, test } from 'vitest';
import type { RedisStoreOptions } from '../../../../src/counters/redis/redis-options.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { type Fixture, startFixture, waitForHealth } from '../fixture.ts';

/** Starts a store whose connection counts as stable. */
async function startStableFixture(options: Partial<RedisStoreOptions> = {}): Promise<Fixture> {
  let aheadMs = 0;
  const fixture = await startFixture({ monotonic: () => performance.now() + aheadMs, ...options });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  aheadMs += 10_000;
  return fixture;
}

test('queues charges during the immediate reconnect', async () => {
  await using fixture = await startStableFixture();
  const lost = waitForHealth(fixture.store, false);
  await fixture.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await lost;
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('1>2');
  expect(fixture.store.reconnects).toBe(1);
});

test('fails charges immediately if the server is down', async () => {
  await using fixture = await startStableFixture({ timeoutMs: 60_000 });
  const lost = waitForHealth(fixture.store, false);
  await fixture.server.kill();
  await lost;
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
  const recovered = waitForHealth(fixture.store, true);
  await using _ = await startRedis({ port: fixture.server.port });
  await recovered;
  await expect.poll(() => sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
});

test('fails charges immediately if the closed connection was new', async () => {
  await using fixture = await startFixture({ timeoutMs: 60_000 });
  const lost = waitForHealth(fixture.store, false);
  await fixture.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await lost;
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('unavailable');
});
