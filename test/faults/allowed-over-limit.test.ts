/** Checks that Redis counts requests allowed despite an exceeded limit, including those made during an outage. */
import { expect, test } from 'vitest';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { LONG_REDIS_TIMEOUT, readCounts, startShop } from './harness.ts';
import { RedisFaultProxy } from './redis-fault-proxy.ts';

const LIMIT = 5;
const OUTAGE_REQUESTS = 20;

function buildLimitsFile(user: string, plan = ''): string {
  return `
domain: shop
descriptors:
  - { key: user, ${user} rate_limit: { unit: year, requests_per_unit: ${LIMIT} } }
  - { key: plan, ${plan} rate_limit: { unit: year, requests_per_unit: 1000 } }
`;
}

const USER = { entries: [{ key: 'user', value: 'user-1' }] };
const PLAN = { entries: [{ key: 'plan', value: 'gold' }] };
const NO_RULE = { entries: [{ key: 'country', value: 'fr' }] };
const QUOTA = 'quota_mode: true,';

interface Row {
  readonly name: string;
  readonly file: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly descriptors: readonly (typeof USER)[];
  readonly counted: number;
}

const rows: Row[] = [
  {
    name: 'shadow_mode',
    file: buildLimitsFile('shadow_mode: true,'),
    descriptors: [USER],
    counted: 21,
  },
  {
    name: 'SHADOW_MODE',
    file: buildLimitsFile(''),
    env: { SHADOW_MODE: 'true' },
    descriptors: [USER],
    counted: 21,
  },
  {
    name: 'quota_mode, and another quota has capacity',
    file: buildLimitsFile(QUOTA, QUOTA),
    descriptors: [USER, PLAN],
    counted: 21,
  },
  // As with any rule, requests rejected during an outage are not charged.
  {
    name: 'quota_mode, and no other quota',
    file: buildLimitsFile(QUOTA),
    descriptors: [USER],
    counted: LIMIT,
  },
  {
    name: 'QUOTA_MODE, and the other descriptor has no limit',
    file: buildLimitsFile(''),
    env: { QUOTA_MODE: 'true' },
    descriptors: [USER, NO_RULE],
    counted: LIMIT,
  },
];

test.each(rows)(
  '$name: counts $counted of 21 requests',
  async ({ file, env, descriptors, counted }) => {
    await using redis = await startRedis();
    await using proxy = await RedisFaultProxy.to(redis.port);
    const files = { 'shop.yaml': file };
    await using service = await startShop({
      redisPort: proxy.port,
      files,
      env: { ...LONG_REDIS_TIMEOUT, ...env },
    });
    using client = new RlsClient(service.ports.grpc);
    const request = { domain: 'shop', descriptors: descriptors as never };
    await client.shouldRateLimit(request);
    proxy.cut();
    for (let hit = 0; hit < OUTAGE_REQUESTS; hit += 1) await client.shouldRateLimit(request);
    proxy.restore();
    await service.waitForMetric('weir_local_ledger_counters', 0);
    expect((await readCounts(redis.port))[1]).toBe(counted);
  },
);
