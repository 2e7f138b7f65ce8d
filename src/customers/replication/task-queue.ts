import type { DurationMs } from '../../core/time.ts';
import { awaitWithin } from '../../runtime/waits.ts';

const QUEUED_MAX = 256;

/** Runs tasks one at a time. */
export class TaskQueue {
  #tail: Promise<unknown> = Promise.resolve();
  #queued = 0;

  run<T>(task: () => Promise<T>): Promise<T> {
    this.#queued += 1;
    const result = this.#tail.then(task).finally(() => {
      this.#queued -= 1;
    });
    this.#tail = result.catch(() => {});
    return result;
  }

  /** Drops a task that cannot start within `waitMs`, so that it does not take effect after its caller has given up. */
  async runSoon<T>(
    task: () => Promise<T>,
    waitMs: DurationMs,
    createError: () => Error,
  ): Promise<T> {
    if (this.#queued < QUEUED_MAX) {
      const startsInTime = awaitWithin(
        this.#tail.then(() => true),
        waitMs,
      );
      const result = this.run(async () => ((await startsInTime) ? task() : null));
      if (await startsInTime) return result as Promise<T>;
    }
    throw createError();
  }
}
