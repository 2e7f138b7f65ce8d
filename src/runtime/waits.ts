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

/** `finish(null)` resolves `started`, and a text or the timeout rejects it. Only the first outcome has an effect. */
export function awaitStart(timeoutMs: DurationMs, describeTimeout: () => string) {
  let finish!: (failure: string | null) => void;
  const started = new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => finish(describeTimeout()), timeoutMs);
    finish = (failure) => {
      clearTimeout(timer);
      if (failure === null) resolve();
      else reject(new Error(failure));
    };
  });
  return { started, finish };
}
