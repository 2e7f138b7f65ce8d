/** Polling, for conditions that have no event to await. */

/** The timeout for events that are immediate on an idle machine. */
export const EVENT_MS_MAX = 60_000;

/** A grace period longer than the test timeout, so a test fails if the code under test waits it out. */
export const ENDLESS_GRACE_MS = 600_000;

/** Polling slows down as a wait grows, so that it adds at most this fraction to the wait, and little CPU time. */
const BACKOFF_FRACTION = 1 / 8;
const BACKOFF_MS_MAX = 200;

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Polls `read` until `isDone` accepts the value, and returns that value. Rejects after `deadlineMs`. Raise `everyMs`
 * for expensive reads.
 */
export async function until<T>(
  read: () => Promise<T> | T,
  isDone: (value: T) => boolean,
  deadlineMs = EVENT_MS_MAX,
  everyMs = 20,
): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    const value = await read();
    if (isDone(value)) return value;
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > deadlineMs) {
      throw new Error(
        `timed out after ${deadlineMs} ms; the last value was ${JSON.stringify(value)}`,
      );
    }
    await pause(Math.max(everyMs, Math.min(waitedMs * BACKOFF_FRACTION, BACKOFF_MS_MAX)));
  }
}
