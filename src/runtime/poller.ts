/** Periodic background work. Its timers never keep the process alive. */
import type { DurationMs } from '../core/time.ts';

export class Poller {
  readonly #task: () => void;
  #timer: NodeJS.Timeout | null = null;

  constructor(task: () => void) {
    this.#task = task;
  }

  get isRunning(): boolean {
    return this.#timer !== null;
  }

  /** The first run comes after one interval. Does nothing if the poller is already running. */
  start(intervalMs: DurationMs): void {
    this.#timer ??= setInterval(this.#task, intervalMs).unref();
  }

  /** Safe to call at any time, including from the task. The poller can be started again. */
  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }
}

/** Runs `task` every `intervalMs` until the returned function is called. */
export type Repeat = (task: () => void, intervalMs: DurationMs) => () => void;

export const repeatInBackground: Repeat = (task, intervalMs) => {
  const poller = new Poller(task);
  poller.start(intervalMs);
  return () => poller.stop();
};
