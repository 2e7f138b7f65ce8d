import { expect, onTestFinished, test } from 'vitest';
import type { RuleSet } from '../../src/core/rules/rule-set.ts';
import { classifyReplyError } from '../../src/counters/redis/redis-errors.ts';
import { createOverrideController } from '../../src/customers/overrides/override-controller.ts';
import { EventRecorder } from '../../src/service/event-recorder.ts';
import { openEvents } from '../../src/service/events.ts';
import { createEventStreamLog } from '../../src/service/monitoring/event-logs.ts';
import { createLoadListener } from '../../src/service/monitoring/load-listener.ts';
import { createRedisStore } from '../../src/service/stores/redis-store.ts';
import { group, sendGroups } from '../contract/charges.ts';
import { until } from '../support/child.ts';
import { Operator } from '../support/operator.ts';
import { compileDomain } from '../support/rules.ts';
import { parseTestSettings } from '../support/settings.ts';
import { createTestLogger } from '../support/test-logger.ts';
import { readStoredEvents, startFixture } from '../telemetry/events/fixture.ts';
import { createTestTelemetry } from '../telemetry/test-telemetry.ts';

const STREAM = 'weir:events';

async function openRecorder(env: Record<string, string>, workerNumber: number | null = null) {
  const settings = parseTestSettings({ REDIS_SOCKET_TYPE: 'tcp', EVENTS_STREAM: STREAM, ...env });
  const { logger, lines } = createTestLogger();
  const recorder = await openEvents(settings, { logger, version: '1.2', workerNumber });
  if (!(recorder instanceof EventRecorder)) throw new Error('expected an EventRecorder');
  return { settings, recorder, logger, lines };
}

async function setUp(env: Record<string, string> = {}) {
  const { server, redis } = await startFixture();
  const opened = await openRecorder({ REDIS_URL: `127.0.0.1:${server.port}`, ...env });
  onTestFinished(() => opened.recorder.stop());
  return { server, redis, ...opened };
}

const RULES: RuleSet = {
  version: 3,
  domains: new Map([['shop', compileDomain('shop', [{ key: 'user', limit: '5/hour' }])]]),
  brokenDomains: new Set(),
};

test('records nothing and opens no connection without EVENTS_STREAM', async () => {
  const { logger, lines } = createTestLogger();
  const recorder = await openEvents(parseTestSettings({}), {
    logger,
    version: '1',
    workerNumber: null,
  });
  recorder.start();
  recorder.audit({ name: 'service-started', details: {} });
  recorder.recordStopping();
  await recorder.stop();
  expect([recorder.abuse, lines]).toEqual([null, []]);
  const { telemetry, lines: page } = createTestTelemetry();
  recorder.register(telemetry);
  expect(await page('weir_events')).toEqual([]);
});

test('EVENTS_MAXLEN trims the stream', async () => {
  const { redis, recorder } = await setUp({ EVENTS_MAXLEN: '120' });
  // Redis trims only whole nodes, so this makes the length exact.
  await redis.config('SET', 'stream-node-max-entries', '1');
  recorder.start();
  for (let i = 0; i < 150; i++) recorder.audit({ name: 'service-started', details: {} });
  await expect.poll(() => recorder.log.queues.audit.written).toBeGreaterThanOrEqual(150);
  expect(await redis.xlen(STREAM)).toBe(120);
});

test('records loaded and rejected limits', async () => {
  const { redis, recorder, logger } = await setUp();
  recorder.start();
  const { telemetry } = createTestTelemetry();
  const { audit } = recorder;
  const listener = createLoadListener({
    telemetry,
    logger,
    audit,
    onLoaded: () => {},
    failureMode: 'error',
  });
  const counts = { files: 2, domains: 1, rules: 4, compiledDomains: 1, durationMs: 1 };
  listener.loaded(RULES, { ...counts, warnings: [], errors: 0 });
  const problem = { file: 'a.yaml', line: 3, column: 1, path: 'x', text: 'bad', stage: 'text' };
  listener.rejected([{ ...problem, reference: 'bad', severity: 'error' } as never], {
    kept: ['shop', 'b'],
    broken: [],
  });
  listener.rejected([], { kept: [], broken: [] });
  await recorder.stop();
  const events = await readStoredEvents(redis, STREAM);
  expect(events.map(({ name, details }) => [name, details])).toEqual([
    ['service-started', { version: '1.2', pid: process.pid }],
    ['rules-loaded', { version: 3, files: 2, domains: 1, rules: 4, errors: 0, warnings: 0 }],
    [
      'rules-refused',
      { problems: 1, files: 1, kept: 'shop, b', first: expect.stringMatching(/^a\.yaml:3:1 x/) },
    ],
    ['rules-refused', { problems: 0, files: 0, kept: '', first: '' }],
  ]);
});

test('records overrides with their author and reason', async () => {
  const { redis, recorder, logger, lines } = await setUp();
  recorder.start();
  const { audit } = recorder;
  const options = { rules: { current: RULES }, nearLimitRatio: 0.8, onChange: () => {} };
  const overrides = new Operator(createOverrideController(options, { logger, audit }));
  const untilMs = Date.now() + 60_000;
  const author = { by: 'ann', reason: 'a flood' };
  expect(overrides.force('shop', 'open', { untilMs, ...author })).toBeNull();
  expect(overrides.scale('shop', 'user', 2, { untilMs, ...author })).toBeNull();
  expect(overrides.clear('shop', { by: 'bob', reason: 'over' })).toBeNull();
  await recorder.stop();
  const end = new Date(untilMs).toISOString();
  const [, ...events] = await readStoredEvents(redis, STREAM);
  expect(events.map(({ name, details }) => [name, details])).toEqual([
    ['override-set', { domain: 'shop', mode: 'open', until: end, ...author }],
    ['override-set', { domain: 'shop', rule: 'user', factor: 2, until: end, ...author }],
    ['override-cleared', { domain: 'shop', mode: 'open', until: end, by: 'bob', reason: 'over' }],
    [
      'override-cleared',
      { domain: 'shop', rule: 'user', factor: 2, until: end, by: 'bob', reason: 'over' },
    ],
  ]);
  expect(lines.filter((line) => line.includes('emergency override'))).toHaveLength(4);
});

test('records a breaker opening and closing, but not each probe', { tags: 'slow' }, async () => {
  const { server, redis, settings, recorder, logger } = await setUp({ REDIS_TIMEOUT: '100ms' });
  recorder.start();
  const { guard, backends, close } = createRedisStore(settings, { logger, audit: recorder.audit });
  onTestFinished(close);
  await guard.start();
  const charge = () => sendGroups(guard, [group({ key: 'k', hits: 1 })]);
  server.freeze();
  const readEventNames = async (): Promise<string[]> =>
    (await readStoredEvents(redis, STREAM)).map(
      ({ name, details }) => `${name} ${details['class'] ?? ''}`,
    );
  // Long enough for several probes.
  const frozenUntil = performance.now() + 2500;
  const breakerStore = backends[0]?.nodes()[0]?.breakerStore;
  await until(
    charge,
    () => performance.now() > frozenUntil && breakerStore?.getBreakerState('check').kind === 'open',
  );
  server.thaw();
  await until(
    async () => [await charge(), await readEventNames()] as const,
    ([, found]) => found.includes('breaker-closed check'),
  );
  // A stall during the ramp-up reopens the breaker, which is a separate outage.
  const openings = (await readStoredEvents(redis, STREAM)).filter(
    ({ name, details }) =>
      name === 'breaker-opened' && details['class'] === 'check' && details['from'] !== 'ramping',
  );
  expect(openings).toHaveLength(1);
});

test('exposes metrics for written, dropped and queued events', async () => {
  const { recorder } = await setUp();
  const { telemetry, lines } = createTestTelemetry();
  recorder.register(telemetry);
  recorder.start();
  const over = { key: 'k', hits: 1, requests: 1, limit: { capacity: 1 }, rule: { path: 'user' } };
  for (let i = 0; i < 7; i++) recorder.abuse.recordOverLimit('shop', { ...over, key: `k${i}` }, 0);
  await expect.poll(() => recorder.log.queues.abuse.written).toBe(5);
  const page = await lines('weir_events');
  expect(page).toEqual(
    expect.arrayContaining([
      'weir_events_written_total{kind="abuse"} 5',
      'weir_events_dropped_total{kind="audit",reason="queue"} 0',
      'weir_events_dropped_total{kind="audit",reason="fenced"} 0',
      'weir_events_dropped_total{kind="abuse",reason="stopped"} 0',
      'weir_events_queued{kind="abuse"} 0',
      'weir_events_lag_seconds{kind="abuse"} 0',
      'weir_events_suppressed_total{bound="rate"} 2',
      'weir_events_suppressed_total{bound="keys"} 0',
    ]),
  );
});

test('names a replica with peers by its node ID, and a worker by host and number', async () => {
  const env = { REDIS_URL: 'r:1' };
  const peers = { QUOTA_PEERS: 'a=127.0.0.1:1', QUOTA_NODE_ID: 'b', LIMITS_DIRECTORY: '/x' };
  expect((await openRecorder({ ...env, ...peers })).recorder.log.instance).toBe('b');
  expect((await openRecorder(env, 2)).recorder.log.instance).toMatch(/.\/2$/);
});

test('logs connection errors as warnings with advice, and other changes at debug level', () => {
  const { logger, lines } = createTestLogger();
  const log = createEventStreamLog(logger);
  const endpoint = { address: 'r:1' };
  log({ kind: 'ready', text: 'connected', ...endpoint });
  log({ kind: 'error', text: 'OOM x', row: classifyReplyError('OOM'), leftOut: 0, ...endpoint });
  log({ kind: 'error', text: 'OOM x', row: classifyReplyError('OOM'), leftOut: 4, ...endpoint });
  expect(lines).toEqual([
    expect.stringMatching(/ level=debug .*events connection changed state.* kind=ready/),
    expect.stringMatching(/ level=warn.*failed to write events.* class=oom .*advice=/),
    expect.stringMatching(/leftOut=4/),
  ]);
});
