import { setTimeout as delay } from 'node:timers/promises';
import type { DurationMs } from '../core/time.ts';

/** Resolves to the result of `work`, or to undefined after `ms`. Does not cancel the work. */
export async function awaitWithin<T>(work: Promise<T>, ms: DurationMs): Promise<T | undefined> {
  const { promise: timeout, resolve } = Promise.withResolvers<undefined>();
  const timer = setTimeout(resolve, ms, undefined);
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
  const { promise: started, resolve, reject } = Promise.withResolvers<void>();
  const timer = setTimeout(() => finish(describeTimeout()), timeoutMs);
  const finish = (failure: string | null): void => {
    clearTimeout(timer);
    if (failure === null) resolve();
    else reject(new Error(failure));
  };
  return { started, finish };
}
