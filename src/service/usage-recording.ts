/** Builds the recorder behind `keep_periods`, and runs its background work. */
import type { RuleSet } from '../core/rules/rule-set.ts';
import type { StoreLosses } from '../limiter/usage-gaps.ts';
import type { UsageRecorder } from '../limiter/usage-recorder.ts';
import { monotonicNow, wallNow } from '../runtime/clocks.ts';
import { Poller } from '../runtime/poller.ts';
import type { Settings } from '../settings/settings.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { CounterStores } from './counter-stores.ts';
import { createThrottledLog } from './monitoring/rejection-log.ts';

/** How long it can take until `weir usage` shows a gap that this process has noticed. */
const POLL_INTERVAL_MS = 500;

export interface UsageRecording {
  readonly recorder: Pick<UsageRecorder, 'record' | 'recordFailure' | 'onRulesLoaded'>;
  /** Null if the settings prevent recording. */
  readonly billing: Pick<UsageRecorder, 'credit'> | null;
  /** Loads the recorder if a limit needs it. Must be awaited before the rules become active. */
  prepare(set: RuleSet): Promise<void>;
  /** Writes the gaps that are still pending, so the store must be open. */
  close(): Promise<void>;
}

/** Returns the reason if the settings prevent usage reports (`weir usage` and `keep_periods`), otherwise null. */
export function findUsageObstacle({ counters, redis, redisPerSecond }: Settings): string | null {
  if (counters.keyFormat === 'reference')
    return 'with KEY_FORMAT=reference, counter keys are ambiguous';
  if (counters.valueHashKeyPath !== '')
    return 'with VALUE_HASH_KEY_FILE, counter keys do not identify customers';
  return redis?.isProxy || redisPerSecond?.isProxy ? 'a Redis proxy cannot list keys' : null;
}

export function createUsageRecording(
  settings: Settings,
  stores: CounterStores,
  logger: Pick<Logger, 'warn'>,
): UsageRecording {
  const obstacle = findUsageObstacle(settings);
  if (obstacle === null) return createLazyRecording(settings, stores);
  const log = createThrottledLog(logger, monotonicNow);
  const warn = (): void => log('keep_periods has no effect', obstacle);
  return {
    recorder: { record: warn, recordFailure: warn, onRulesLoaded: () => {} },
    billing: null,
    prepare: async () => {},
    close: async () => {},
  };
}

function createLazyRecording(settings: Settings, stores: CounterStores): UsageRecording {
  let recorder: UsageRecorder | null = null;
  let activeRules: RuleSet | null = null;
  const getRecorder = (): UsageRecorder => {
    if (recorder === null)
      throw new Error('a limit with keep_periods became active before its code was loaded');
    return recorder;
  };
  const poller = new Poller(() => getRecorder().poll());
  return {
    recorder: {
      record: (decision, times) => getRecorder().record(decision, times),
      recordFailure: (decision) => getRecorder().recordFailure(decision),
      onRulesLoaded: (set) => {
        activeRules = set;
        recorder?.onRulesLoaded(set);
      },
    },
    billing: { credit: (check, hits) => getRecorder().credit(check, hits) },
    prepare: async ({ domains }) => {
      if (![...domains.values()].some(({ keepsUsage }) => keepsUsage)) return;
      const code = await import('../limiter/usage-recorder.ts');
      if (recorder !== null) return;
      recorder = new code.UsageRecorder({
        store: stores.backingStore,
        keyPrefix: settings.counters.keyPrefix,
        wallNow,
        readLosses: () => readLosses(stores),
        onActive: () => poller.start(POLL_INTERVAL_MS),
      });
      // The recorder needs the previous rules to notice that a reload adds `keep_periods`.
      if (activeRules !== null) recorder.onRulesLoaded(activeRules);
    },
    close: async () => {
      if (poller.isRunning) getRecorder().poll();
      poller.stop();
    },
  };
}

function readLosses({ redis, memory }: CounterStores): StoreLosses {
  if (redis === null) return { wipes: 0, recent: memory.evictions };
  // Losses of a per-second Redis must not cast doubt on the billing periods in the main one.
  const lost = redis.backends[0]?.lost;
  return {
    wipes: lost?.historyLosses ?? 0,
    recent: (lost?.lostHits ?? 0) + redis.guard.replay.missingHits,
  };
}
