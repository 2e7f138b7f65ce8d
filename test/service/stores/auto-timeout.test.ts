/** The default REDIS_TIMEOUT, and background writes, with a real Redis. */
// @module-tag slow
import { expect, test, vi } from 'vitest';
import { AUTO_TIMEOUT_MS_MAX } from '../../../src/core/call-timeout.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { StallWatch } from '../../support/runner/stall-watch.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { expectUnlessStalled } from '../../support/timing.ts';
import { ENDLESS_GRACE_MS, pause, until } from '../../support/waiting.ts';
import { startRedisStore } from './test-stores.ts';

async function startStore(env: Record<string, string>) {
  const { guard } = await startRedisStore(env);
  const send = async (budgetMs: number, isBackground = false) => {
    const request = group({ key: 'k', unit: Unit.YEAR, limit: 1e6, failureMode: 'local' });
    const deadlineMs = budgetMs && performance.now() + budgetMs;
    await sendGroups(guard, [{ ...request, deadlineMs, isBackground }]);
    return request.charges[0];
  };
  return { guard, send };
}

test('a Redis that is too slow for every caller still gets every hit', async () => {
  await using redis = await startRedis();
  await using link = await DistantLink.start(redis.port, 60);
  const { guard, send } = await startStore({ REDIS_URL: `127.0.0.1:${link.port}` });
  let blocked = 0;
  let sent = 0;
  while (blocked < 50 || guard.replay.replayedHits < 50) {
    sent += 1;
    if ((await send(20))?.degraded === 'breaker') blocked += 1;
    await pause(10);
  }
  await guard.flush(ENDLESS_GRACE_MS);
  expect((await send(0, true))?.before).toBe(sent);
  await until(
    () => send(1000),
    (charge) => charge?.degraded === null,
  );
});

test('a short stall of a cluster fails only the calls with a close deadline', async () => {
  await using fixture = await startClusterFixture({ hasReplicas: false });
  await fixture.tolerateDelays();
  const REDIS_URL = fixture
    .nodes()
    .map(({ address }) => address)
    .join();
  const { guard, send } = await startStore({ REDIS_TYPE: 'CLUSTER', REDIS_URL });
  await send(0, true);
  await using stalls = new StallWatch();
  for (const node of fixture.nodes()) node.freeze();
  const startMs = performance.now();
  const patient = [send(10_000), send(0), send(0, true)];
  expect((await send(60))?.degraded).toBe('timeout');
  for (const node of fixture.nodes()) node.thaw();
  const reasons = (await Promise.all(patient)).map((charge) => charge?.degraded);
  // The nodes were frozen for only 50 ms.
  const wasLate = performance.now() - startMs > 0.8 * AUTO_TIMEOUT_MS_MAX;
  expectUnlessStalled(wasLate && stalls.wasStalled, () =>
    expect(reasons).toEqual([null, null, null]),
  );
  await guard.flush(ENDLESS_GRACE_MS);
  expect((await send(0, true))?.before).toBe(5);
});

test("a refund that outwaits a stall is not lost by overtaking another replica's hits", async () => {
  await using redis = await startRedis();
  await using link = await DistantLink.start(redis.port, 0);
  const a = await startStore({ REDIS_URL: `127.0.0.1:${link.port}` });
  const b = await startStore({ REDIS_URL: `127.0.0.1:${redis.port}` });
  for (const { send } of [a, b]) await send(0, true);
  link.stall();
  redis.freeze();
  await Promise.all(Array.from({ length: 98 }, () => a.send(20)));
  const refund = group({ key: 'k', unit: Unit.YEAR, limit: 1e6, hits: 85, isRefund: true });
  const refunded = sendGroups(b.guard, [{ ...refund, retriesRefunds: true }]);
  await pause(200);
  redis.thaw();
  await refunded;
  link.restore();
  for (const { guard } of [a, b]) await guard.flush(ENDLESS_GRACE_MS);
  expect((await b.send(0, true))?.before).toBe(15);
});

test('a cluster node that is always slower than the others is not a stall', async () => {
  await using fixture = await startClusterFixture({ hasReplicas: false });
  const nodes = fixture.nodes();
  const { guard } = await startStore({ REDIS_TYPE: 'CLUSTER', REDIS_URL: nodes[0]?.address ?? '' });
  const recordStall = vi.spyOn(guard.replay, 'recordStall');
  await using stalls = new StallWatch();
  for (const delayMs of [500, 300]) {
    const groups = Array.from({ length: 30 }, (_, index) => ({
      ...group({ key: `k${index}` }),
      isBackground: true,
    }));
    recordStall.mockClear();
    nodes[0]?.freeze();
    const sent = sendGroups(guard, groups);
    await pause(delayMs);
    nodes[0]?.thaw();
    await sent;
  }
  expectUnlessStalled(stalls.wasStalled, () =>
    expect(recordStall.mock.calls.filter(([ms]) => ms > 250)).toEqual([]),
  );
});

test('a flush gives up if Redis stays down', async () => {
  await using redis = await startRedis();
  const { guard, send } = await startStore({ REDIS_URL: `127.0.0.1:${redis.port}` });
  await redis.kill();
  await send(20);
  await guard.flush(50);
  expect(guard.replay.entries).toBe(1);
});
