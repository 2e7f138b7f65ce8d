/** Tests what callers see during and after a Redis outage. */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { type Decision, RlsClient } from '../support/clients/rls-client.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';
import { expectFasterThan } from '../support/timing.ts';

const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
`,
};
/** For the test with a frozen Redis. A healthy Redis must respond within it, even on a busy machine. */
const TIMEOUT_MS = 1_500;
const ENV = { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' };
/** The tolerance beyond the deadline for a busy machine. */
const MARGIN_MS = 700;

interface CheckResult {
  readonly code: string;
  readonly remaining: number;
  readonly degraded: string | null;
  readonly tookMs: number;
}

async function check(client: RlsClient, user = 'ann'): Promise<CheckResult> {
  const since = performance.now();
  const answer = await client.shouldRateLimit({
    domain: 'shop',
    descriptors: [{ entries: [{ key: 'user', value: user }] }],
  });
  const tookMs = performance.now() - since;
  if (!('response' in answer)) {
    return { code: JSON.stringify(answer), remaining: -1, degraded: null, tookMs };
  }
  const response = answer.response as unknown as Decision;
  const header = response.responseHeadersToAdd?.find(({ key }) => key === 'x-ratelimit-degraded');
  return {
    code: response.overallCode,
    remaining: response.statuses[0]?.limitRemaining ?? 0,
    degraded: header?.value ?? null,
    tookMs,
  };
}

/** Waits until the breaker is closed. */
async function waitForRecovery(service: Service): Promise<void> {
  await expect.poll(() => service.metricSum('weir_breaker_closed', 'class="check"')).toBe(1);
}

/** Waits until this many hits are replayed or confirmed. */
async function waitForReplay(service: Service, hits: number): Promise<void> {
  const count = (how: string) => service.metric(`weir_local_hits_${how}_total`);
  await expect
    .poll(async () => (await count('replayed')) + (await count('confirmed')))
    .toBeGreaterThanOrEqual(hits);
}

test('returns no errors while Redis is down and replays the allowed hits', async () => {
  const first = await startRedis();
  await using service = await startService({ files: FILES, redisPort: first.port, env: ENV });
  using client = new RlsClient(service.ports.grpc);
  expect(await check(client)).toMatchObject({ code: 'OK', remaining: 99, degraded: null });

  await first.kill();
  const duringOutage = [];
  for (let i = 0; i < 20; i += 1) duringOutage.push(await check(client));
  expect(duringOutage.map(({ code }) => code)).toEqual(duringOutage.map(() => 'OK'));
  expect(duringOutage.filter(({ degraded }) => degraded === null)).toEqual([]);
  expectFasterThan(Math.max(...duringOutage.map(({ tookMs }) => tookMs)), MARGIN_MS);

  await using second = await startRedis({ port: first.port });
  await waitForRecovery(service);
  const unknown = await service.metric('weir_local_hits_unknown_total');
  await waitForReplay(service, 20 - unknown);
  // The new Redis lacks the first hit but has those allowed during the outage.
  const after = await check(client);
  expect(after).toMatchObject({ code: 'OK', degraded: null });
  expect(after.remaining).toBe(100 - (20 - unknown) - 1);
  expect(second.port).toBe(first.port);
});

test('keeps counting in Redis while other callers time out immediately', async () => {
  await using redis = await startRedis();
  await using service = await startService({ files: FILES, redisPort: redis.port, env: ENV });
  using client = new RlsClient(service.ports.grpc);
  using impatient = new RlsClient(service.ports.grpc, 1);
  expect(await check(client)).toMatchObject({ remaining: 99, degraded: null });
  await until(
    async () => {
      await Promise.all(Array.from({ length: 10 }, () => check(impatient)));
      return service.metric('weir_degraded_charges_total{mode="local",reason="timeout"}');
    },
    (timeouts) => timeouts >= 40,
  );
  expect(await check(client, 'bob')).toMatchObject({ code: 'OK', degraded: null });
  await waitForRecovery(service);
});

test('responds within the deadline while Redis hangs and uses it again afterward', async () => {
  await using redis = await startRedis();
  const env = { ...ENV, REDIS_TIMEOUT: `${TIMEOUT_MS}ms` };
  await using service = await startService({ files: FILES, redisPort: redis.port, env });
  using client = new RlsClient(service.ports.grpc);
  expect(await check(client)).toMatchObject({ remaining: 99, degraded: null });

  redis.freeze();
  const duringOutage = [];
  for (let i = 0; i < 10; i += 1) duringOutage.push(await check(client));
  redis.thaw();
  expect(duringOutage.map(({ code }) => code)).toEqual(duringOutage.map(() => 'OK'));
  expectFasterThan(Math.max(...duringOutage.map(({ tookMs }) => tookMs)), TIMEOUT_MS + MARGIN_MS);
  await waitForRecovery(service);
  const unknown = await service.metric('weir_local_hits_unknown_total');
  await waitForReplay(service, 10 - unknown);
  const { remaining } = await check(client);
  // Calls with an unknown outcome may or may not have been charged, but never twice.
  expect(remaining).toBeGreaterThanOrEqual(100 - 1 - 10 - 1);
  expect(remaining).toBeLessThanOrEqual(100 - 1 - (10 - unknown) - 1);
});

test.each([
  ['open', 'OK'],
  ['closed', 'OVER_LIMIT'],
])('STORE_FAILURE_MODE=%s', async (mode, code) => {
  const redis = await startRedis();
  const env = { ...ENV, STORE_FAILURE_MODE: mode };
  await using service = await startInProcessService({ files: FILES, redisPort: redis.port, env });
  using client = new RlsClient(service.ports.grpc);
  await redis.kill();
  const degraded = expect.any(String);
  await expect.poll(() => check(client)).toMatchObject({ degraded });
  expect(await check(client)).toMatchObject({ code, degraded });
});

test('STORE_FAILURE_MODE=error fails the call with UNAVAILABLE, for Envoy to decide', async () => {
  const redis = await startRedis();
  const env = { ...ENV, STORE_FAILURE_MODE: 'error' };
  await using service = await startInProcessService({ files: FILES, redisPort: redis.port, env });
  using client = new RlsClient(service.ports.grpc);
  await redis.kill();
  const { code } = await check(client);
  expect(JSON.parse(code)).toMatchObject({ error: { code: 14 } });
});
