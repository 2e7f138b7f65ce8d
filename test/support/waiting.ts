/** Polling, for conditions that have no event to await. */

/** The timeout for events that are immediate on an idle machine. */
export const EVENT_MS_MAX = 60_000;

/** A grace period longer than the test timeout, so a test fails if the code under test waits it out. */
export const ENDLESS_GRACE_MS = 600_000;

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
  const deadline = performance.now() + deadlineMs;
  for (;;) {
    const value = await read();
    if (isDone(value)) return value;
    if (performance.now() > deadline) {
      throw new Error(
        `timed out after ${deadlineMs} ms; the last value was ${JSON.stringify(value)}`,
      );
    }
    await pause(everyMs);
  }
}
