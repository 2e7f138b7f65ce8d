/** A Redis whose latency exceeds the usual probe timeout. */
import { expect, test } from 'vitest';
import { group, sendGroups } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { startRedisStore } from './test-stores.ts';

const LATENCY_MS = 400;

test('recovers after an outage of a high-latency Redis', { tags: 'slow' }, async () => {
  await using server = await startRedis();
  await using link = await DistantLink.start(server.port, LATENCY_MS);
  const { guard, backends } = await startRedisStore({
    REDIS_URL: `127.0.0.1:${link.port}`,
    REDIS_TIMEOUT: '1s',
    REDIS_BREAKER_FAILURES_IN_ROW: '1',
  });
  const state = () => backends[0]?.nodes()[0]?.breakerStore.getBreakerState('check').kind;
  server.freeze();
  // The breaker ignores a timeout during which this process stalled, so it can take several calls.
  await until(
    () => sendGroups(guard, [group({ key: 'k', failureMode: 'open' })]).then(state),
    (kind) => kind === 'open',
  );
  server.thaw();
  expect(await until(state, (kind) => kind !== 'open' && kind !== 'half-open')).toMatch(
    /^(ramping|closed)$/,
  );
});
