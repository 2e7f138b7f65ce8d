/** When the peer closes a stable connection, only the calls in flight fail. */
import { expect, test } from 'vitest';
import type { RedisStoreOptions } from '../../../../src/counters/redis/redis-options.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { until } from '../../../support/child.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { type Rig, startRig, waitForHealth } from '../rig.ts';

/** Starts a store whose connection counts as stable. */
async function startStableRig(options: Partial<RedisStoreOptions> = {}): Promise<Rig> {
  let aheadMs = 0;
  const rig = await startRig({ monotonic: () => performance.now() + aheadMs, ...options });
  expect(await sendCharge(rig.store, { key: 'k' })).toBe('0>1');
  aheadMs += 10_000;
  return rig;
}

test('queues charges during the immediate reconnect', async () => {
  await using rig = await startStableRig();
  const lost = waitForHealth(rig.store, false);
  await rig.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await lost;
  expect(await sendCharge(rig.store, { key: 'k' })).toBe('1>2');
  expect(rig.store.reconnects).toBe(1);
});

test('fails charges immediately if the server is down', async () => {
  await using rig = await startStableRig({ timeoutMs: 60_000 });
  const lost = waitForHealth(rig.store, false);
  await rig.server.kill();
  await lost;
  const early = await sendCharge(rig.store, { key: 'k' });
  expect([early, await sendCharge(rig.store, { key: 'k' })]).toEqual([
    'unavailable',
    'unavailable',
  ]);
  const recovered = waitForHealth(rig.store, true);
  await using _ = await startRedis({ port: rig.server.port });
  await recovered;
  await until(
    () => sendCharge(rig.store, { key: 'k' }),
    (reading) => reading === '0>1',
  );
});

test('fails charges immediately if the closed connection was new', async () => {
  await using rig = await startRig({ timeoutMs: 60_000 });
  const lost = waitForHealth(rig.store, false);
  await rig.redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await lost;
  expect(await sendCharge(rig.store, { key: 'k' })).toBe('unavailable');
});
