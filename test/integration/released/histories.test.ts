/** Replicas of both releases add to one limit's history. */
import { expect, onTestFinished, test } from 'vitest';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { createCounts, sumMinutes } from '../../../src/core/counting/limit-history.ts';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { until } from '../../support/child.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';
import { parseTestSettings } from '../../support/settings.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 3 } }
`;
const USER = { domain: 'shop', rule: 'user' };

describeWithReleased(PREVIOUS_RELEASE, 'the traffic history', (main) => {
  test('adds up across both releases, and an incident outlasts a write by the old one', async () => {
    await using redis = await startRedis();
    const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${redis.port}` });
    const shared = openSharedRedis(settings.redis as RedisSettings, settings);
    onTestFinished(() => shared.redis.close());
    const traffic = new TrafficHistory({ wallNow: Date.now });
    traffic.share(new HistoryStore({ ...shared, keyPrefix: '', hashValue: null }));
    const exchange = async () => {
      await traffic.sync();
      return (await traffic.read([USER])).limits[0];
    };
    const now = Date.now();
    const episode = { startMs: now, seenMs: now, usual: { allowed: 9, rejected: 0, served: 5 } };
    const incident = { size: 'cut', seenMs: now, ratio: 0.5 };
    const counts = { ...createCounts(), allowed: 1000, rejected: 1 };
    traffic.add([{ ...USER, window: '', counts, histogram: [] }], now);
    traffic.remember(USER, { episode, incident });
    await until(exchange, (limit) => limit?.isShared === true);

    await using old = await startService({
      main,
      files: { 'shop.yaml': LIMITS },
      redisPort: redis.port,
    });
    const request = { method: 'POST', body: formatRequest('shop', 'user=ann') };
    for (let n = 0; n < 5; n++) await fetch(`http://127.0.0.1:${old.ports.http}/json`, request);
    const sum = async () => sumMinutes((await exchange())?.history ?? { minutes: [] }, 0);
    await expect.poll(sum, { timeout: 30_000 }).toMatchObject({ allowed: 1003, rejected: 3 });
    traffic.add([{ ...USER, window: '', counts, histogram: [] }], Date.now());
    await traffic.flush();
    expect((await exchange())?.history.episode).toEqual(episode);
    expect([...traffic.listLimits().values()]).toMatchObject([{ incident }]);
    expect(old.child.output).not.toContain('cannot check for problems');
  });
});
