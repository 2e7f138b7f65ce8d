import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  HealthCheckRequestSchema,
  HealthCheckResponseSchema,
  HealthListResponseSchema,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from '../../../src/gen/grpc/health/v1/health_pb.ts';
import {
  HEALTH_CHECK,
  HEALTH_LIST,
  HEALTH_WATCH,
  HealthService,
} from '../../../src/protocol/handlers/health.ts';
import { HealthState } from '../../../src/protocol/handlers/health-state.ts';
import { ENDLESS_GRACE_MS } from '../../support/waiting.ts';
import {
  RawClient,
  type ResponseStream,
  type StartedServer,
  startServer,
} from '../grpc-js/raw-client.ts';
import { RecordingObserver } from './recording-observer.ts';

const WATCHES_MAX = 3;

let state: HealthState;
let observer: RecordingObserver;
let running: StartedServer;
let client: RawClient;

beforeEach(async () => {
  state = new HealthState({ needsRules: false, hasRules: true, store: true });
  observer = new RecordingObserver();
  const service = new HealthService({ state, observer, watchesMax: WATCHES_MAX });
  running = await startServer({
    unary: new Map([
      [HEALTH_CHECK, service.check],
      [HEALTH_LIST, service.list],
    ]),
    serverStreaming: new Map([[HEALTH_WATCH, service.watch]]),
  });
  client = new RawClient(running.port);
});
afterEach(async () => {
  client.close();
  await running.server.drain(0);
});

const request = (service: string): Uint8Array =>
  toBinary(HealthCheckRequestSchema, create(HealthCheckRequestSchema, { service }));
const decodeStatus = (message: Uint8Array): ServingStatus =>
  fromBinary(HealthCheckResponseSchema, message).status;
const check = async (service: string): Promise<ServingStatus | string> => {
  const outcome = await client.call(HEALTH_CHECK, request(service));
  return outcome.message === null
    ? `${outcome.code} ${outcome.text}`
    : decodeStatus(outcome.message);
};
const watch = (service: string): ResponseStream => client.stream(HEALTH_WATCH, request(service));

it('List returns the status of each service', async () => {
  const list = async (): Promise<unknown> => {
    const { message } = await client.call(HEALTH_LIST, new Uint8Array());
    const { statuses } = fromBinary(HealthListResponseSchema, message as Uint8Array);
    return Object.entries(statuses).map(([name, response]) => [name, response.status]);
  };
  expect(await list()).toEqual([
    ['', ServingStatus.SERVING],
    ['ratelimit', ServingStatus.SERVING],
  ]);
  state.startDraining();
  expect(await list()).toContainEqual(['ratelimit', ServingStatus.NOT_SERVING]);
});

describe.each(['', 'ratelimit'])('Check for "%s"', (service) => {
  it.each<[string, (state: HealthState) => void, ServingStatus]>([
    ['serves when healthy', () => {}, ServingStatus.SERVING],
    ['does not serve without limits', (s) => s.setRules(false), ServingStatus.NOT_SERVING],
    [
      'does not serve without its store',
      (s) => s.setStoreHealthy(false),
      ServingStatus.NOT_SERVING,
    ],
    ['does not serve while draining', (s) => s.startDraining(), ServingStatus.NOT_SERVING],
    [
      'serves again when the store recovers',
      (s) => (s.setStoreHealthy(false), s.setStoreHealthy(true)),
      ServingStatus.SERVING,
    ],
    [
      'does not serve if the store recovers during a drain',
      (s) => (s.setStoreHealthy(false), s.startDraining(), s.setStoreHealthy(true)),
      ServingStatus.NOT_SERVING,
    ],
  ])('%s', async (_name, change, expected) => {
    change(state);
    expect(await check(service)).toBe(expected);
  });
});

describe('Check', () => {
  it('returns NOT_FOUND for an unknown service', async () => {
    expect(await check('nope')).toBe(`${status.NOT_FOUND} unknown service 'nope'`);
  });

  it.each([
    ['junk', Uint8Array.of(0x0a, 0xff)],
    ['a very long name', request('x'.repeat(5000))],
  ])('returns INVALID_ARGUMENT for %s', async (_name, bytes) => {
    const outcome = await client.call(HEALTH_CHECK, bytes);
    expect(outcome.code).toBe(status.INVALID_ARGUMENT);
    expect(outcome.text).toContain('malformed HealthCheckRequest: ');
  });

  it('reports its latency', async () => {
    await check('');
    expect(observer.finished).toEqual(['Check']);
  });
});

describe('Watch', () => {
  it.each(['', 'ratelimit'])('streams the status of "%s" and each change', async (service) => {
    const feed = watch(service);
    expect(decodeStatus(await feed.next())).toBe(ServingStatus.SERVING);
    state.setStoreHealthy(false);
    expect(decodeStatus(await feed.next())).toBe(ServingStatus.NOT_SERVING);
    state.setRules(false);
    state.setStoreHealthy(true);
    state.setRules(true);
    expect(decodeStatus(await feed.next())).toBe(ServingStatus.SERVING);
    state.startDraining();
    expect(decodeStatus(await feed.next())).toBe(ServingStatus.NOT_SERVING);
    await running.server.drain(ENDLESS_GRACE_MS);
    expect((await feed.ended).code).toBe(status.UNAVAILABLE);
  });

  it('returns SERVICE_UNKNOWN for an unknown service and stays open', async () => {
    const feed = watch('nope');
    expect(decodeStatus(await feed.next())).toBe(ServingStatus.SERVICE_UNKNOWN);
    const known = watch('');
    await known.next();
    state.setStoreHealthy(false);
    await known.next();
    feed.cancel();
    expect((await feed.ended).code).toBe(status.CANCELLED);
  });

  it('returns INVALID_ARGUMENT for a malformed request', async () => {
    const feed = client.stream(HEALTH_WATCH, Uint8Array.of(0x0a, 0xff));
    expect((await feed.ended).code).toBe(status.INVALID_ARGUMENT);
  });

  it('rejects watches above the maximum until one ends', async () => {
    const feeds = [watch(''), watch('ratelimit'), watch('nope')];
    for (const feed of feeds) await feed.next();
    expect(await watch('').ended).toEqual({
      code: status.RESOURCE_EXHAUSTED,
      text: `too many health watches: the maximum is ${WATCHES_MAX}`,
    });
    for (const feed of feeds) feed.cancel();
    for (const feed of feeds) await feed.ended;
    await waitForFreeWatch();
  });
});

/** Retries because the server learns of a canceled stream shortly after the client does. */
async function waitForFreeWatch(): Promise<void> {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const feed = watch('');
    const first = await Promise.race([feed.next(), feed.ended]);
    if (Buffer.isBuffer(first)) return;
  }
  throw new Error('no watch became free');
}

describe('HealthState', () => {
  it('reports the most permanent reason for not being ready', () => {
    state.setStoreHealthy(false);
    expect(state.whyNotReady).toBe('no connection to Redis');
    state.setRules(false);
    expect(state.whyNotReady).toBe('no limits are loaded: see the log, or run `weir check`');
    state.startDraining();
    expect(state.whyNotReady).toBe('draining');
  });

  it.each([
    ['is healthy without rules, because a restart would not load any', false, true],
    ['is unhealthy without rules if HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED is set', true, false],
  ])('%s', (_name, needsRules, isHealthy) => {
    const noRules = new HealthState({ needsRules, hasRules: false, store: true });
    expect([noRules.isReady, noRules.isHealthy]).toEqual([false, isHealthy]);
    noRules.setRules(true);
    expect([noRules.isReady, noRules.isHealthy]).toEqual([true, true]);
  });

  it('notifies listeners only when isServing changes', () => {
    const changes: boolean[] = [];
    state.onChange((isServing) => changes.push(isServing));
    state.setRules(true);
    state.setRules(false);
    state.setStoreHealthy(false);
    state.setRules(true);
    state.setStoreHealthy(true);
    expect(changes).toEqual([false, true]);
  });

  it('limits the number of listeners', () => {
    const fresh = new HealthState({ needsRules: false, hasRules: false, store: false });
    for (let count = 0; count < 16; count += 1) fresh.onChange(() => {});
    expect(() => fresh.onChange(() => {})).toThrow('too many listeners');
  });
});
