/** After a failover to a lagging replica, the lost hits are reported exactly. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { sendCharge } from '../../contract/charges.ts';
import { describeWithToxiproxy } from '../../support/programs.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../../support/redis/sentinel-fixture.ts';
import { startToxiproxy, type Toxiproxy } from '../../support/servers/toxiproxy.ts';
import { createStore } from './fixture.ts';

describeWithToxiproxy('a replica that is behind', () => {
  let toxiproxy: Toxiproxy;
  beforeAll(async () => {
    toxiproxy = await startToxiproxy();
  });
  afterAll(() => toxiproxy[Symbol.asyncDispose]());

  test('is promoted, and exactly its missing hits are counted as lost', async () => {
    await using fixture = await startSentinelFixture();
    const sentinels = fixture.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }));
    const { store } = createStore(0, { address: { primary: SENTINEL_PRIMARY, sentinels } });
    await store.start();
    const [primary, ...replicas] = fixture.nodes as [RedisNode, ...RedisNode[]];
    const link = await toxiproxy.proxy(primary.port);
    for (const replica of replicas) await replica.call('REPLICAOF', '127.0.0.1', link.port);
    expect(await sendCharge(store, { key: 'k', hits: 10 })).toBe('0>10');
    for (const replica of replicas) await expect.poll(() => replica.text('GET', 'k')).toBe('10');
    // The Sentinels would reconfigure these replicas, but only after 8 s.
    await link.timeout();
    expect(await sendCharge(store, { key: 'k', hits: 3 })).toBe('10>13');
    expect(await sendCharge(store, { key: 'k', hits: 0 })).toBe('13>13');
    expect(await sendCharge(store, { key: 'k', hits: 4 })).toBe('13>17');
    const promoted = fixture.waitForPromotion();
    await fixture.killPrimary();
    const { node } = await promoted;
    // Peeks have no sequence number, so they don't reveal the loss.
    await expect.poll(() => sendCharge(store, { key: 'k', hits: 0 })).toBe('10>10');
    expect(store.lost).toMatchObject({ lostHits: 0, historyLosses: 0 });
    expect(await sendCharge(store, { key: 'k', hits: 5 })).toBe('10>15');
    expect(store.lost).toMatchObject({ lostHits: 7, historyLosses: 0 });
    expect(await sendCharge(store, { key: 'k', hits: 5 })).toBe('15>20');
    expect(store.lost).toMatchObject({ lostHits: 7, historyLosses: 0 });
    expect(await node.text('GET', 'k')).toBe('20');
  });
});

test('counts a history loss when Redis restarts without its data', async () => {
  const first = await startRedis();
  const { store } = createStore(first.port);
  await store.start();
  expect(await sendCharge(store, { key: 'k', hits: 3 })).toBe('0>3');
  await first.kill();
  await using _ = await startRedis({ port: first.port });
  await expect.poll(() => sendCharge(store, { key: 'k', hits: 2 })).toBe('0>2');
  expect(store.lost).toMatchObject({ lostHits: 0, historyLosses: 1 });
});
