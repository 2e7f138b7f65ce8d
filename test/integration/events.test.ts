/** Tests the events that the service records, and that recording never delays a response. */
import { hostname } from 'node:os';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import type { RecordedEvent } from '../../src/core/events/event.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { type BaseService, type ServiceOptions, startService } from '../support/service.ts';
import { expectFasterThan } from '../support/timing.ts';
import { readStoredEvents } from '../telemetry/events/fixture.ts';

const STREAM = 'weir:events';
const LIMITS = `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 2 } }
`;

async function startFixture<S extends BaseService>(
  start: (options: ServiceOptions) => Promise<S>,
  env: ServiceOptions['env'] = {},
) {
  const server = await startOwnRedis();
  const redis = new Redis(server.port, { retryStrategy: () => 50 });
  redis.on('error', () => {});
  onTestFinished(() => redis.disconnect());
  const service = await start({
    files: { 'shop.yaml': LIMITS },
    redisPort: server.port,
    env: { EVENTS_STREAM: STREAM, ...env },
  });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return { server, redis, service };
}

async function sendChecks({ ports }: BaseService, times: number, user = 'ann'): Promise<string[]> {
  using client = new RlsClient(ports.grpc);
  const descriptors = [{ entries: [{ key: 'user', value: user }] }];
  return await client.collectCodes({ domain: 'shop', descriptors }, times);
}

function waitForEvents(
  redis: Redis,
  isEnough: (events: readonly RecordedEvent[]) => boolean,
): Promise<readonly RecordedEvent[]> {
  return until(() => readStoredEvents(redis, STREAM), isEnough);
}

const names = (events: readonly RecordedEvent[]): string[] => events.map(({ name }) => name);
const has = (name: string) => (events: readonly RecordedEvent[]) => names(events).includes(name);

test('records lifecycle, rule and over-limit events', async () => {
  const { redis, service } = await startFixture(startService);
  await waitForEvents(redis, has('rules-loaded'));
  expect(await sendChecks(service, 5)).toEqual([
    'OK',
    'OK',
    'OVER_LIMIT',
    'OVER_LIMIT',
    'OVER_LIMIT',
  ]);
  await waitForEvents(redis, has('over-limit'));
  service.write('bad.yaml', 'domain: bad\nfoo: 1\nbar: 2\n');
  await waitForEvents(redis, has('rules-refused'));
  // The service counts an event after Redis has stored it.
  await expect.poll(() => service.metricSum('weir_events_written_total')).toBeGreaterThanOrEqual(4);
  expect(await service.metricSum('weir_events_dropped_total')).toBe(0);
  await service.stop();
  const events = await readStoredEvents(redis, STREAM);
  expect(names(events)).toEqual([
    'service-started',
    'rules-loaded',
    // The valid file stays active, and the invalid one adds nothing.
    'rules-loaded',
    'rules-refused',
    'service-stopping',
    'over-limit',
  ]);
  expect(new Set(events.map(({ instance }) => instance))).toEqual(new Set([hostname()]));
  const [, loaded, again, refused, , over] = events.map(({ details }) => details);
  expect(loaded).toMatchObject({ version: 1, files: 1, domains: 1, rules: 1, errors: 0 });
  expect(again).toMatchObject({ version: 2, rules: 1, errors: 2 });
  expect(refused).toMatchObject({ problems: 2, files: 1, first: expect.stringContaining('foo') });
  expect(over).toMatchObject({ domain: 'shop', rule: 'user', limit: 2, hits: 1, requests: 1 });
  expect(over?.['key']).toContain('user=ann');
});

const isClosed = async (service: BaseService): Promise<boolean> =>
  (await service.metricSum('weir_breaker_closed', 'class="check"')) === 1;

test('keeps responding and queues events while Redis hangs', async () => {
  const { server, redis, service } = await startFixture(startInProcessService, {
    REDIS_TIMEOUT: '100ms',
  });
  await waitForEvents(redis, has('rules-loaded'));
  server.freeze();
  const startedAt = performance.now();
  const codes = await sendChecks(service, 40, 'bob');
  // The local failure mode responds to every call within the deadline.
  expect(codes.slice(0, 2)).toEqual(['OK', 'OK']);
  expectFasterThan(performance.now() - startedAt, 10_000);
  await expect.poll(() => isClosed(service)).toBe(false);
  expect(await service.metric('weir_events_queued{kind="audit"}')).toBeGreaterThan(0);
  await expect
    .poll(() => service.metric('weir_events_lag_seconds{kind="audit"}'))
    .toBeGreaterThan(0.2);
  server.thaw();
  await until(() => isClosed(service), Boolean);
  const events = await waitForEvents(redis, has('breaker-closed'));
  const [opened, closed] = ['breaker-opened', 'breaker-closed'].map((name) =>
    events.find((event) => event.name === name),
  );
  expect(opened?.details).toMatchObject({ node: `127.0.0.1:${server.port}`, class: 'check' });
  expect(opened?.sequence).toBeLessThan(closed?.sequence ?? 0);
  expect(await service.metricSum('weir_events_dropped_total')).toBe(0);
});

test('writes no events or event metrics without EVENTS_STREAM', async () => {
  const { redis, service } = await startFixture(startInProcessService, { EVENTS_STREAM: '' });
  await sendChecks(service, 5);
  expect((await redis.keys('*')).filter((key) => key.includes('events'))).toEqual([]);
  expect(await service.get('metrics', '/metrics')).not.toContain('weir_events');
});

test('records request events in workers and rule events in the supervisor', async () => {
  const { redis, service } = await startFixture(startService, { WORKERS: '2' });
  await sendChecks(service, 4);
  await waitForEvents(redis, has('over-limit'));
  await expect.poll(() => service.metricSum('weir_events_written_total')).toBeGreaterThan(0);
  await service.stop();
  const events = await readStoredEvents(redis, STREAM);
  const sources = (name: string): string[] =>
    events.filter((event) => event.name === name).map(({ instance }) => instance);
  const [host, one, two] = [hostname(), `${hostname()}/1`, `${hostname()}/2`];
  expect(sources('rules-loaded')).toEqual([host]);
  expect(sources('service-started').toSorted()).toEqual([host, one, two]);
  expect(sources('service-stopping').toSorted()).toEqual([host, one, two]);
  expect([one, two]).toEqual(expect.arrayContaining(sources('over-limit')));
});
