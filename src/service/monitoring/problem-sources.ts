/** Finds the problems that only a process which serves requests can see. */
import { findMemoryProblems } from '../../admin/problems/redis-memory.ts';
import type { ProblemSource, ServiceProblem } from '../../core/problem-kinds.ts';
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DurationMs } from '../../core/time.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { NativeServer } from '../../wire/native/native-server.ts';
import type { CounterStores } from '../counter-stores.ts';
import type { RedisStore } from '../redis-store.ts';
import type { UsageRecording } from '../usage-recording.ts';

/** How much a total must grow within how long to be a problem. */
interface Threshold {
  readonly countMin: number;
  readonly windowMs: DurationMs;
}

const ANY_LOSS: Threshold = { countMin: 1, windowMs: 600_000 };
/** Ignores a stray `curl`. The window is shorter than the delay of the alert WeirProblem, so a port scan opens no ticket. */
export const RECURRING: Threshold = { countMin: 5, windowMs: 300_000 };
/** A day that changes to daylight saving time has 23 hours. */
const LONG_WINDOW_MS: DurationMs = 23 * 3_600_000;

export function watchTotal(
  read: () => number,
  { countMin, windowMs }: Threshold,
  problem: ServiceProblem,
): ProblemSource {
  const increase = new RecentIncrease(windowMs);
  return () => (increase.update(read(), monotonicNow()) >= countMin ? [problem] : []);
}

export function addProblemSources(
  { modes }: Settings,
  telemetry: Telemetry,
  { redis, memory }: CounterStores,
): void {
  if (modes.shadow) {
    const text = 'SHADOW_MODE is on, so no limit is enforced';
    telemetry.addProblemSource(() => [{ kind: 'shadow_mode', text }]);
  }
  if (redis === null) {
    const text =
      'counters were evicted in the last 10 minutes, which resets them. Raise MEMORY_KEYS_MAX';
    telemetry.addProblemSource(
      watchTotal(() => memory.evictions, ANY_LOSS, { kind: 'evictions', text }),
    );
    return;
  }
  addLossSources(telemetry, redis);
  telemetry.addProblemSource(() =>
    redis.guard.isHealthy
      ? []
      : [{ kind: 'redis_unavailable', text: 'Redis is unavailable, so failure modes decide' }],
  );
}

function addLossSources(telemetry: Telemetry, { guard, backends, evictions }: RedisStore): void {
  const watch = (kind: ServiceProblem['kind'], read: () => number, what: string): void =>
    telemetry.addProblemSource(
      watchTotal(read, ANY_LOSS, { kind, text: `in the last 10 minutes, ${what}` }),
    );
  watch(
    'evictions',
    () => evictions.evictedKeys,
    'Redis has evicted keys, which resets counters and loses usage. Raise maxmemory',
  );
  watch(
    'hits_lost',
    () => backends.reduce((sum, { lost }) => sum + lost.lostHits + lost.historyLosses, 0),
    'Redis has lost hits that it had counted, as in a restart or a failover',
  );
  watch(
    'hits_lost',
    () => guard.replay.missingHits,
    'some hits or costs from a Redis outage could not be written to Redis',
  );
}

/** Warns before usage or long-lived counters are lost. */
export function addDurabilitySources(
  telemetry: Telemetry,
  { redis }: CounterStores,
  rules: Pick<RuleSource, 'current'>,
  usage: Pick<UsageRecording, 'getJournalFailure'>,
): void {
  if (redis === null) return;
  const isEndangered = new WeakMap<RuleSet, boolean>();
  telemetry.addProblemSource(() => {
    const set = rules.current;
    if (set !== null && !isEndangered.has(set)) isEndangered.set(set, hasLastingCounters(set));
    return redis.backends.flatMap((backend) =>
      findMemoryProblems(redis.evictions.listMemory(backend), {
        name: backend.name === 'main' ? 'Redis' : 'the per-second Redis',
        hasLastingCounters:
          backend.name === 'main' && set !== null && isEndangered.get(set) === true,
      }),
    );
  });
  telemetry.addProblemSource(() => {
    const failure = usage.getJournalFailure();
    return failure === null
      ? []
      : [{ kind: 'usage_unverified', text: `cannot write the usage journal: ${failure}` }];
  });
}

function hasLastingCounters({ domains }: RuleSet): boolean {
  return [...domains.values()].some(
    ({ keepsUsage, rules }) =>
      keepsUsage ||
      rules.some(
        ({ unlimited, limit }) =>
          !unlimited &&
          !limit.isLeased &&
          limit.capacity > 0 &&
          limit.window.lengthMs >= LONG_WINDOW_MS,
      ),
  );
}

export function addCallerSources(telemetry: Telemetry, { counters }: NativeServer): void {
  const watch = (kind: ServiceProblem['kind'], read: () => number, what: string): void =>
    telemetry.addProblemSource(
      watchTotal(read, RECURRING, {
        kind,
        text: `callers ${what}, so their requests are not limited`,
      }),
    );
  watch(
    'wrong_protocol',
    () => counters.http2.nonHttp2Connections,
    'use HTTP/1 instead of HTTP/2 on the gRPC port',
  );
  watch(
    'unexpected_tls',
    () => counters.http2.tlsConnections,
    'use TLS although GRPC_SERVER_USE_TLS is off',
  );
  watch(
    'tls_failures',
    () => Object.values(counters.tlsRejections).reduce((sum, count) => sum + count),
    'fail the TLS handshake on the gRPC port',
  );
}
