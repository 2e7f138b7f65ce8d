/**
 * Sends synthetic requests before the ports open, so that V8 compiles the request path. Without a
 * warm-up, responses in the first 100 ms under load take up to 50 ms, which exceeds Envoy's default timeout of 20 ms.
 *
 * The requests use loopback connections to a temporary listener, limiter and store, so they affect no circuit breaker,
 * log or metric, except process metrics. In Redis they only read counters and create none.
 *
 * The grpc-js listener is not warmed up. Nor is the local fallback, because that made no first outage measurably cheaper.
 */

import { compileDomain } from '../../config/reload/compile-domain.ts';
import { encodeSlice } from '../../config/reload/descriptor-slice.ts';
import { NO_AUDIT } from '../../core/events/event.ts';
import { DEFAULT_DESCRIPTOR, type DescriptorConfig } from '../../core/rules/limits-file.ts';
import { Unit } from '../../core/rules/unit.ts';
import type { DurationMs } from '../../core/time.ts';
import { BrokenDomains } from '../../limiter/broken-domains.ts';
import { Limiter, type LimiterOptions } from '../../limiter/limiter.ts';
import { TrafficRecorder } from '../../limiter/traffic-recorder.ts';
import {
  createRateLimitHandler,
  SHOULD_RATE_LIMIT,
} from '../../protocol/handlers/should-rate-limit.ts';
import { sendFlood } from '../../protocol/native/flood-client.ts';
import { NativeServer } from '../../protocol/native/native-server.ts';
import { sendWarmUpCalls } from '../../protocol/native/warm-up-client.ts';
import { OverloadController } from '../../protocol/overload/overload-controller.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import { Logger } from '../../telemetry/logger.ts';
import { buildLimiterOptions, buildRateLimitOptions } from '../limiter-options.ts';
import { buildCompileOptions } from '../limits-source.ts';
import { buildListenerOptions } from '../listeners/listener-options.ts';
import { createErrorLog } from '../monitoring/error-log.ts';
import { createTelemetry } from '../monitoring/metrics.ts';
import { createCounterStores, type StoreDependencies } from '../stores/counter-stores.ts';

/** Enough for V8 to compile the request path and collect type feedback. Real traffic then makes it optimize the code. */
const CALLS = 40;
/** The deadline of the whole warm-up, and also the timeout of each call. */
const WARM_UP_MS_MAX = 1000;
const CONNECTIONS = 4;
const IN_FLIGHT_PER_CONNECTION = 5;
/** The size of the full warm-up. More rounds showed no gain at a limit of 250m. */
const ROUNDS = 20;
const CALLS_PER_ROUND = 100;
/** Less than the calls of `sendFlood`, so that some are served and some are shed. */
const FLOOD_BUDGET = 64;
const HOST = '127.0.0.1';
const TARGET = { host: HOST, path: SHOULD_RATE_LIMIT };
const DOMAIN = 'weir-rehearsal';
const KEY = 'caller';
const DESCRIPTOR_VALUE_COUNT = 100;

const RULE: DescriptorConfig = {
  ...DEFAULT_DESCRIPTOR,
  key: KEY,
  limit: { requestsPerUnit: 1000, unit: Unit.HOUR, unlimited: false, name: '', replaces: [] },
};

export type WarmUpDependencies = Pick<LimiterOptions, 'overrides'> &
  Pick<StoreDependencies, 'hybridClock'>;

/**
 * A process warms up at most once with Redis and once without. A second service in the process reuses the compiled
 * code.
 */
const warmedBackends = new Set<'redis' | 'memory'>();

export async function warmUpOnce(settings: Settings, deps: WarmUpDependencies): Promise<void> {
  const backend = settings.redis === null ? 'memory' : 'redis';
  if (warmedBackends.has(backend)) return;
  warmedBackends.add(backend);
  await warmUp(settings, deps);
}

/** Rejects if it cannot listen on loopback or open its own connection to Redis. */
export function warmUp(
  settings: Settings,
  deps: WarmUpDependencies,
  msMax = WARM_UP_MS_MAX,
): Promise<void> {
  return withTemporaryService(settings, deps, msMax, async (port, overload) => {
    const messages = encodeRequests();
    const calls = { calls: CALLS / CONNECTIONS, inFlight: IN_FLIGHT_PER_CONNECTION };
    const client = { ...TARGET, ...calls, port, messages, timeoutMs: msMax };
    await Promise.all(Array.from({ length: CONNECTIONS }, () => sendWarmUpCalls(client)));
    // Also warm up the code that sheds load.
    overload.begin(monotonicNow(), FLOOD_BUDGET);
    await sendFlood({ host: HOST, port }, SHOULD_RATE_LIMIT, messages[0] as Buffer);
  });
}

/**
 * Sends enough calls for V8 to optimize the request path, which would otherwise compete with real requests for a CPU
 * quota. Checks `shouldStop` at least once per WARM_UP_MS_MAX, and rejects as `warmUp` does.
 */
export async function warmUpFully(
  settings: Settings,
  deps: WarmUpDependencies,
  shouldStop: () => boolean,
): Promise<void> {
  if (shouldStop()) return;
  await withTemporaryService(settings, deps, WARM_UP_MS_MAX, async (port) => {
    // Without batching, every call also runs the code that runs once per batch.
    const calls = { calls: CALLS_PER_ROUND, inFlight: 1, timeoutMs: WARM_UP_MS_MAX };
    const client = { ...TARGET, ...calls, port, messages: encodeRequests() };
    for (let round = 0; round < ROUNDS && !shouldStop(); round += 1) await sendWarmUpCalls(client);
  });
}

/** `send` must not reject. */
async function withTemporaryService(
  settings: Settings,
  deps: WarmUpDependencies,
  msMax: DurationMs,
  send: (port: number, overload: OverloadController) => Promise<void>,
): Promise<void> {
  if (settings.server.grpcListener !== 'native') return;
  const logger = new Logger({ ...settings.log, write: () => {}, now: wallNow, fields: {} });
  const observer = await createTelemetry(settings, logger, false);
  const storeDeps = { telemetry: observer, logger, audit: NO_AUDIT, isWorker: true };
  const { redis, memory } = await createCounterStores(withRedisTimeout(settings, msMax), {
    ...storeDeps,
    ...deps,
  });
  const store = redis?.guard ?? memory;
  try {
    await store.start();
    const rules = await compileDomain(
      DOMAIN,
      [encodeSlice([RULE])],
      buildCompileOptions(settings, observer),
    );
    const domains = new Map([[DOMAIN, rules]]);
    const decider = new Limiter({
      rules: { current: { version: 1, domains, brokenDomains: new Set() } },
      store,
      observer,
      overrides: deps.overrides,
      brokenDomains: new BrokenDomains('error'),
      overLimitMonitor: null,
      overLimitCache: null,
      traffic: new TrafficRecorder(),
      monotonicNow,
      ...buildLimiterOptions(settings, { ...storeDeps, events: { abuse: null } }),
      // With a shared key prefix, a zero-hit check can write a marker to Redis (see payment-markers.ts). The warm-up
      // must write nothing.
      sharedKeyPrefix: undefined,
    });
    const handler = createRateLimitHandler({
      decider,
      observer,
      logFailure: () => {},
      ...buildRateLimitOptions(settings),
    });
    const overload = new OverloadController();
    const server = new NativeServer({
      overload,
      ...buildListenerOptions(settings),
      tls: null,
      listen: { host: HOST, port: 0 },
      methods: { unary: new Map([[SHOULD_RATE_LIMIT, handler]]), serverStreaming: new Map() },
      log: createErrorLog(logger),
    });
    await send(await server.listen(), overload);
    await server.drain(0);
  } finally {
    await (redis ?? memory).close();
  }
}

/** Raises the Redis timeout, because calls would exceed the normal one until V8 has compiled the code. */
function withRedisTimeout(settings: Settings, timeoutMs: DurationMs): Settings {
  const { redis, health } = settings;
  if (redis === null) return settings;
  return { ...settings, redis: { ...redis, timeoutMs }, health: { ...health, pings: null } };
}

function encodeRequests(): Buffer[] {
  return Array.from({ length: DESCRIPTOR_VALUE_COUNT }, (_, caller) => encodeRequest(caller));
}

/** Encodes a RateLimitRequest (rls.proto) and its 5-byte gRPC prefix. The descriptor has a hits_addend of 0. */
function encodeRequest(caller: number): Buffer {
  const entry = Buffer.concat([encodeField(1, KEY), encodeField(2, `caller-${caller}`)]);
  const descriptor = Buffer.concat([encodeField(1, entry), encodeField(3, '')]);
  const request = Buffer.concat([encodeField(1, DOMAIN), encodeField(2, descriptor)]);
  return Buffer.concat([Buffer.of(0, 0, 0, 0, request.length), request]);
}

/** The value must be at most 127 bytes. */
function encodeField(number: number, value: string | Buffer): Buffer {
  const bytes = Buffer.from(value);
  return Buffer.concat([Buffer.of((number << 3) | 2, bytes.length), bytes]);
}
