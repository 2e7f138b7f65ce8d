/** Inferred payments on real replicas. inferred-costs.test.ts has the single decisions. */
import { describe, expect, test } from 'vitest';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';

const BUDGET = 'unit: day, requests_per_unit: 5500';
const LIMITS = `domain: pay
descriptors:
  - { key: sliding, rate_limit: { ${BUDGET}, algorithm: sliding_window } }
  - { key: bucket, rate_limit: { unit: year, requests_per_unit: 5500, algorithm: token_bucket } }
  - { key: list, rate_limits: [{ ${BUDGET} }, { unit: month, requests_per_unit: 1000000 }] }
  - { key: plain, rate_limit: { ${BUDGET} } }
`;

describe('zero-hit checks at one replica and payments at the other', () => {
  test('6 of 40 requests are allowed, at every kind of limit', { tags: 'slow' }, async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    for (const key of ['sliding', 'bucket', 'list', 'plain']) {
      let allowed = 0;
      for (let sent = 0; sent < 40; sent += 1) {
        if ((await a.send(`${key}=ann@0`)).status !== 200) continue;
        allowed += 1;
        await b.send(`${key}=ann@1000`);
      }
      expect([key, allowed]).toEqual([key, 6]);
    }
    expect(await b.counts('list=ann')).toEqual([6000, 6000]);
    expect(await b.metrics()).not.toContain('weir_costs_dropped_total{');
  });

  test('a marker is two prefixed keys, of which one lasts at least 12 hours', async () => {
    const { a, redis } = await startReplicaPair(LIMITS, { CACHE_KEY_PREFIX: 'weir:' });
    const client = connectRedis(redis.port);
    await a.allowed('sliding=ann@0', 3);
    const keys = (await client.keys('*payments*')).toSorted();
    expect(keys).toEqual(['weir:d#payments,3:pay=sliding', 'weir:dnoon#payments,3:pay=sliding']);
    expect(await client.mget(keys)).toEqual(['1', '1']);
    const seconds = await Promise.all(keys.map((key) => client.ttl(key)));
    expect(Math.max(...seconds)).toBeGreaterThan(12 * 3600 - 60);
  });
});

test('the metric counts the costs that are dropped at a rule without zero-hit checks', async () => {
  const { allowed, metrics } = await startReplica(LIMITS);
  expect(await allowed('sliding=a@2000', 5)).toBe(2);
  expect(await metrics()).toContain('weir_costs_dropped_total{domain="pay",rule="sliding"} 3');
});
