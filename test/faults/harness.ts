/**
 * The shared setup of the fault tests: a service that counts 100 users, a load with a fault in the middle, and the
 * resulting responses, Redis counts and metrics.
 */
import type { JsonObject } from '@bufbuild/protobuf';
import { Redis } from 'ioredis';
import { EVENT_MS_MAX, pause, until } from '../support/child.ts';
import type { CallResult, LoadReport } from '../support/clients/load-report.ts';
import { LoadThread } from '../support/clients/load-thread.ts';
import { pingRedis } from '../support/redis/redis-server.ts';
import {
  isListening,
  type Service,
  type ServiceOptions,
  spawnService,
  startService,
} from '../support/service.ts';
import { MetricsMonitor } from './metrics-monitor.ts';
import { PROFILE } from './profile.ts';

export const USERS = 100;

/** No window ends and no limit is reached during a test, so every hit must be counted. */
export const SHOP = `
domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
`;

export function userRequest(user: number, domain = 'shop'): JsonObject {
  return { domain, descriptors: [{ entries: [{ key: 'user', value: `user-${user}` }] }] };
}

/**
 * One control call is sent per this many user calls. Controls need no Redis, so they measure the machine's own delays.
 */
const CONTROL_EVERY = 10;
const CONTROL = userRequest(0, 'elsewhere');
/** The user of each request in turn, null for a control. */
const TURNS = Array.from({ length: USERS }, (_, user) =>
  user % CONTROL_EVERY === 0 ? [null, user] : [user],
).flat();

export function getUser(call: number): number | null {
  return TURNS[call % TURNS.length] as number | null;
}

/** Returns one request per user, interleaved with control calls. */
export function buildRequests(buildRequest: (user: number) => JsonObject): JsonObject[] {
  return TURNS.map((user) => (user === null ? CONTROL : buildRequest(user)));
}

/** For tests whose fault is not a timeout: a slow response on a busy machine must not add a second fault. */
export const LONG_REDIS_TIMEOUT = { REDIS_TIMEOUT: '5s' };

const RECONNECTED_MS = 1_000;
/** A /metrics scrape costs as much as 100 calls. */
const POLL_MS = 100;

/** Requires a running store. The long profile warms the service up with separate users. */
export async function startShop(options: ServiceOptions): Promise<Service> {
  const service = await startService(buildShopOptions(options));
  if (PROFILE.warmUpMs === 0) return service;
  const buildRequest = (user: number): JsonObject => ({
    domain: 'shop',
    descriptors: [{ entries: [{ key: 'user', value: `early-${user}` }] }],
  });
  // The second round uses new connections, because V8 recompiles connection code that has been idle.
  for (const durationMs of [PROFILE.warmUpMs - RECONNECTED_MS, RECONNECTED_MS]) {
    using load = await startLoad(service, durationMs, { buildRequest });
    await load.done;
  }
  // Hits allowed locally during the warm-up must be replayed before measuring.
  await service.waitForMetric('weir_local_ledger_counters', 0);
  return service;
}

type Callers = Pick<LoadPlan, 'buildRequest' | 'callerMs'>;

function startLoad(
  service: Service,
  durationMs: number,
  { buildRequest = userRequest, callerMs }: Callers,
): Promise<LoadThread> {
  return LoadThread.start({
    port: service.ports.grpc,
    ratePerSecond: PROFILE.ratePerSecond,
    durationMs,
    requests: buildRequests(buildRequest),
    connections: 4,
    ...(callerMs === undefined ? {} : { timeoutMs: callerMs }),
  });
}

/** Like `startShop`, but does not wait for the service to become healthy. */
export async function spawnShop(options: ServiceOptions): Promise<Service> {
  const service = await spawnService(buildShopOptions(options));
  await service.child.ready(() => isListening(service.ports.grpc));
  return service;
}

/** Adds the defaults of the fault tests. */
export function buildShopOptions(options: ServiceOptions): ServiceOptions {
  const deadline = `${PROFILE.deadlineMs}ms`;
  return {
    files: { 'shop.yaml': SHOP },
    ...options,
    env: { REDIS_TIMEOUT: deadline, LIMIT_RESPONSE_HEADERS_ENABLED: 'true', ...options.env },
  };
}

export interface LoadPlan {
  readonly service: Service;
  /** Builds a user's request. The default is `userRequest`. */
  readonly buildRequest?: (user: number) => JsonObject;
  /** The callers' gRPC deadline. */
  readonly callerMs?: number;
  /** Redis never recovers, so locally allowed hits cannot be replayed. */
  readonly neverRecovers?: boolean;
}

export interface LoadResult {
  readonly report: LoadReport;
  readonly monitor: MetricsMonitor;
}

/** Starts a load, runs `injectFault` during it and waits for the calls in flight. */
export async function runUnderLoad(
  plan: LoadPlan,
  injectFault: () => Promise<void>,
): Promise<LoadResult> {
  const { service } = plan;
  // The monitor takes its baseline before the first call.
  using monitor = await MetricsMonitor.start(service);
  using load = await startLoad(service, PROFILE.testMsMax, plan);
  await pause(PROFILE.beforeMs);
  monitor.beginFault();
  await injectFault();
  load.stop();
  const report = await load.done;
  await monitor.finish(plan.neverRecovers ?? false);
  return { report, monitor };
}

/** Lets the load run for one fault phase. */
export function waitOnePhase(): Promise<void> {
  return pause(PROFILE.phaseMs);
}

/** Waits until the service has made a degraded decision for each reason, so that a busy machine cannot miss a short fault. */
export async function waitForDegraded(service: Service, ...reasons: string[]): Promise<void> {
  for (const reason of reasons) {
    await until(
      () => service.metricSum('weir_degraded_charges_total', `reason="${reason}"`),
      (count) => count > 0,
      EVENT_MS_MAX,
      POLL_MS,
    );
  }
}

/** Waits until the service has made enough degraded decisions to include every user. */
export async function waitForAllUsersDegraded(service: Service): Promise<void> {
  await until(
    () => service.metricSum('weir_degraded_charges_total'),
    (count) => count >= 3 * USERS,
    EVENT_MS_MAX,
    POLL_MS,
  );
}

/** Resolves when all breakers are closed and the load has run a little longer. */
export async function waitForRecovery(service: Service): Promise<void> {
  await waitForClosedBreakers(service);
  await pause(PROFILE.afterMs);
}

/** Resolves to the time at which Redis replies to PING. */
export async function waitForPing(port: number): Promise<number> {
  const giveUpAt = performance.now() + PROFILE.testMsMax;
  while (performance.now() < giveUpAt) {
    const reply = await pingRedis(port).catch(() => '');
    if (reply.startsWith('+PONG')) return performance.now();
    await pause(2);
  }
  throw new Error(`Redis did not reply to PING on port ${port}`);
}

/** Resolves when all breakers are closed again. */
export async function waitForClosedBreakers(service: Service): Promise<void> {
  const open = async (): Promise<string[]> =>
    (await service.get('metrics', '/metrics'))
      .split('\n')
      .filter((line) => line.startsWith('weir_breaker_closed') && line.endsWith(' 0'));
  await until(open, (lines) => lines.length === 0, EVENT_MS_MAX, POLL_MS);
}

/** Runs `body` with a temporary Redis connection. */
export async function withRedis<T>(port: number, body: (redis: Redis) => Promise<T>): Promise<T> {
  const redis = new Redis({ host: '127.0.0.1', port, protocol: 2, lazyConnect: true });
  redis.on('error', () => {});
  try {
    await redis.connect();
    return await body(redis);
  } finally {
    redis.disconnect();
  }
}

/** Returns the Redis counts by user. */
export function readCounts(port: number): Promise<number[]> {
  return withRedis(port, async (redis) => {
    const counts = new Array<number>(USERS).fill(0);
    for (const key of await redis.keys('*user-*')) {
      const user = Number(/user-(\d+)$/.exec(key)?.[1]);
      counts[user] = Number(await redis.get(key));
    }
    return counts;
  });
}

/** Counts each user's matching responses. */
export function countAnswersByUser(
  report: LoadReport,
  predicate: (answer: CallResult) => boolean,
): number[] {
  const counts = new Array<number>(USERS).fill(0);
  for (const answer of listAnswers(report)) {
    const user = getUser(answer.call);
    if (user !== null && predicate(answer)) counts[user] = (counts[user] as number) + 1;
  }
  return counts;
}

export function* listAnswers(report: LoadReport): Generator<CallResult> {
  for (let call = 0; call < report.due; call += 1) yield report.getResult(call);
}

/**
 * Returns the time from `sinceMs` to the first non-degraded decision for a selected user's call sent after `faultMs`.
 */
export function measureRecoveryMs(
  report: LoadReport,
  faultMs: number,
  sinceMs: number,
  isSelected: (user: number) => boolean = () => true,
): number {
  const isThroughRedis = (answer: CallResult): boolean => {
    const user = getUser(answer.call);
    if (user === null || !isSelected(user)) return false;
    return answer.sentMs > faultMs && answer.degraded === null && isDecision(answer);
  };
  const first = report.findFirst(sinceMs, isThroughRedis);
  return first === null ? Number.POSITIVE_INFINITY : first.answeredMs - sinceMs;
}

export function isDecision({ outcome }: CallResult): boolean {
  return outcome === 'OK' || outcome === 'OVER_LIMIT';
}

export function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
