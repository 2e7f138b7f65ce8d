/** Checks that exhausted or nearly exhausted limits stay enforced when Redis is slow or unresponsive. */
import { expect, test } from 'vitest';
import { pause } from '../support/child.ts';
import { type Outcome, RlsClient } from '../support/clients/rls-client.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startShop, userRequest, waitForClosedBreakers } from './harness.ts';
import { PROFILE } from './profile.ts';
import { RedisFaultProxy } from './redis-fault-proxy.ts';

const LIMIT = 20;
const SHOP = `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${LIMIT} } }
`;

function isAdmitted(outcome: Outcome): boolean {
  return 'response' in outcome && outcome.response['overallCode'] === 'OK';
}

/** Reads the RateLimit-Remaining header. */
function readRemaining(outcome: Outcome): number {
  const headers = 'response' in outcome ? outcome.response['responseHeadersToAdd'] : [];
  const header = (headers as { key: string; value: string }[]).find(
    ({ key }) => key.toLowerCase() === 'ratelimit-remaining',
  );
  return Number(header?.value);
}

test(
  'rejects all 1,000 hits on an exhausted counter when every tenth reply is late',
  async () => {
    await using redis = await startRedis();
    await using proxy = await RedisFaultProxy.to(redis.port);
    await using service = await startShop({ redisPort: proxy.port, files: { 'shop.yaml': SHOP } });
    using client = new RlsClient(service.ports.grpc);
    const check = async (): Promise<boolean> =>
      isAdmitted(await client.shouldRateLimit(userRequest(1)));
    for (let hit = 0; hit < LIMIT; hit += 1) await check();
    proxy.lateEvery = 10;
    proxy.lateMs = 2 * PROFILE.deadlineMs;
    let admitted = 0;
    for (let round = 0; round < 100; round += 1) {
      const answers = await Promise.all(Array.from({ length: 10 }, check));
      admitted += answers.filter(Boolean).length;
    }
    expect(admitted).toBe(0);
    expect(await service.metricSum('weir_degraded_charges_total')).toBeGreaterThan(0);
  },
  PROFILE.testMsMax,
);

test.each([LIMIT, 12, 1])(
  'allows exactly 20 hits when Redis freezes for a second after %i of 20',
  async (used) => {
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port, files: { 'shop.yaml': SHOP } });
    using client = new RlsClient(service.ports.grpc);
    const outcomes: Outcome[] = [];
    const check = async (times: number): Promise<void> => {
      for (let hit = 0; hit < times; hit += 1) {
        outcomes.push(await client.shouldRateLimit(userRequest(1)));
      }
    };
    await check(used);
    redis.freeze();
    await Promise.all([check(5), pause(1000)]);
    redis.thaw();
    await check(5);
    await waitForClosedBreakers(service);
    await check(LIMIT);
    expect(outcomes.filter(isAdmitted)).toHaveLength(LIMIT);
    const left = outcomes.map(readRemaining);
    expect(left).toEqual(left.toSorted((a, b) => b - a));
  },
  PROFILE.testMsMax,
);
