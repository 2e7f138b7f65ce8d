/** Builds the recorder behind `keep_periods`, and runs its background work. */
import type { StoreLosses } from '../limiter/usage-gaps.ts';
import { UsageRecorder } from '../limiter/usage-recorder.ts';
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
  /** Writes the gaps that are still pending, so the store must be open. */
  close(): void;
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
  const poller = new Poller(() => recorder.poll());
  const recorder = new UsageRecorder({
    store: stores.backingStore,
    keyPrefix: settings.counters.keyPrefix,
    wallNow,
    readLosses: () => readLosses(stores),
    onActive: () => poller.start(POLL_INTERVAL_MS),
  });
  const close = (): void => {
    if (poller.isRunning) recorder.poll();
    poller.stop();
  };
  const obstacle = findUsageObstacle(settings);
  if (obstacle === null) return { recorder, billing: recorder, close };
  const log = createThrottledLog(logger, monotonicNow);
  const warn = (): void => log('keep_periods has no effect', obstacle);
  return {
    recorder: { record: warn, recordFailure: warn, onRulesLoaded: () => {} },
    billing: null,
    close,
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
