import { setTimeout as delay } from 'node:timers/promises';
import type { DurationMs } from '../core/time.ts';

/** Resolves to the result of `work`, or to undefined after `ms`. Does not cancel the work. */
export async function awaitWithin<T>(work: Promise<T>, ms: DurationMs): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, ms, undefined);
  });
  try {
    return await Promise.race([work, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/** Resolves after `ms`, or earlier if the signal is aborted. */
export async function pause(ms: DurationMs, signal: AbortSignal | undefined): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => {});
}
