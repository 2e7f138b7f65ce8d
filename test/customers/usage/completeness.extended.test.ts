/** Keeps its own tally of allowed hits through each fault. Every loss must have a note, and a harmless fault none. */
import { describe, expect, test } from 'vitest';
import { until } from '../../support/waiting.ts';
import { JOURNAL_KEY, type Server } from './faulty-redis.ts';
import { COMPLETE, defineRestartTests, setUp, startWeir, type Weir } from './tally.ts';

async function fill(server: Server, weir: Weir, policy: string): Promise<void> {
  const used = Number(/used_memory:(\d+)/.exec(await server.call('INFO memory'))?.[1]);
  await server.call(`CONFIG SET maxmemory-policy ${policy} maxmemory ${used + 1_000_000}`);
  await server.call('CONFIG RESETSTAT');
  const isFull = /evicted_keys:\d{3}|errorstat_OOM/;
  let batch = 0;
  await until(
    async () => {
      await weir.send('ip', 400, `${policy}-${batch++}-`.padEnd(800, 'x'));
      return server.call('INFO stats errorstats');
    },
    (info) => isFull.test(info),
  );
}

describe.each([
  { name: 'one Redis', isCluster: false },
  { name: 'a cluster', isCluster: true },
])('$name', ({ isCluster }) => {
  test('a rollout, an outage and evictions that spare usage leave no note', async () => {
    const { servers, target, weir, spend, settle, audit } = await setUp(isCluster);
    const next = await startWeir(servers, { env: { WORKERS: isCluster ? '1' : '2' } });
    await spend();
    await weir.service.stop();
    await target.call('SAVE');
    await target.kill();
    await spend(next);
    await target.restart();
    await settle();
    for (const policy of ['volatile-ttl', 'noeviction']) {
      await fill(target, next, policy);
      await spend(next);
      await target.call('CONFIG SET maxmemory 0');
      await settle();
    }
    expect(await audit(next)).toEqual(COMPLETE);
    await next.service.stop();
    expect(await target.call(`HKEYS ${JOURNAL_KEY}`)).not.toContain('process');
  });

  test('evicted usage has a note under each policy, and its size unless the journal is evicted too', async () => {
    const { target, weir, spend, settle, audit } = await setUp(isCluster);
    const evictAll = async (policy: string): Promise<void> => {
      await target.call(`CONFIG SET maxmemory-policy ${policy} maxmemory 1`);
      await until(
        () => target.call('DBSIZE'),
        (keys) => keys === (policy.startsWith('volatile') ? '1' : '0'),
      );
    };
    for (const policy of ['volatile-lru', 'volatile-lfu', 'volatile-random', 'volatile-ttl']) {
      await (policy === 'volatile-lru' ? fill(target, weir, policy) : evictAll(policy));
      await target.call('CONFIG SET maxmemory 0');
      // Later usage must not hide the loss.
      await spend();
      await settle();
      const { lost, gaps } = await audit();
      expect(gaps, policy).toContainEqual({ note: 'data_loss', hits: lost });
    }
    for (const policy of ['allkeys-lru', 'allkeys-lfu', 'allkeys-random']) {
      await spend();
      const evictedAt = Date.now();
      await evictAll(policy);
      await target.call('CONFIG SET maxmemory 0');
      await until(audit, ({ gaps }) =>
        gaps.some(
          ({ note, endTime = '' }) => note === 'data_loss' && Date.parse(endTime) >= evictedAt,
        ),
      );
    }
  });

  test.each(['SIGKILL', 'SIGTERM'] as const)(
    'a replica that gets %s in an outage, and has no sibling, leaves a note with the time',
    async (signal) => {
      const { servers, target, weir, spend, awaitNote } = await setUp(isCluster, isCluster ? 1 : 0);
      const survivor = await startWeir(servers, { env: { LOCAL_LIMITER_REPLICAS: '2' } });
      await target.call('SAVE');
      await target.kill();
      await spend();
      const spentAt = Date.now();
      await weir.service.stop(signal);
      await target.restart();
      const { lost, gaps } = await awaitNote('unflushed_hits', survivor);
      expect(lost).toBeGreaterThan(0);
      const { startTime = '', endTime = '' } =
        gaps.find(({ note }) => note === 'unflushed_hits') ?? {};
      expect([Date.parse(startTime) < spentAt, Date.parse(endTime) > spentAt]).toEqual([
        true,
        true,
      ]);
    },
  );
});

describe('the cluster node with the journal', () => defineRestartTests(true, 0));
describe('another cluster node', () => defineRestartTests(true, 1));
