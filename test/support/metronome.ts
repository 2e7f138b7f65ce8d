/**
 * Ticks every millisecond on a fixed schedule. Node.js timers drift and fire up to 1 ms late, whereas a sleeping worker
 * thread is accurate to about 0.1 ms. Ticks that fall due while the receiving thread is busy are queued, not dropped.
 */
import { setPriority } from 'node:os';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

export const TICK_MS = 1;
/** The lowest nice value. */
const HIGHEST_PRIORITY = -20;
const WORKER_TAG = 'beat';

export class Metronome {
  readonly #thread: Worker;

  /** `tick` receives its due time on the `performance.now()` clock. Ticks begin as soon as the worker starts. */
  constructor(tick: (dueMs: number) => void) {
    const clockOffsetMs = monotonicMs() - performance.now();
    this.#thread = new Worker(new URL(import.meta.url), { workerData: WORKER_TAG });
    this.#thread.on('message', (dueMs: number) => tick(dueMs - clockOffsetMs));
  }

  /** No tick is delivered after this call. */
  stop(): void {
    this.#thread.removeAllListeners('message');
    void this.#thread.terminate();
  }
}

/** Unlike `performance.now()`, this clock has the same origin in all threads. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/**
 * Gives the calling thread the highest priority, if permitted. Real clients run on other machines, so the service under
 * test should not delay them.
 */
export function raiseThreadPriority(): void {
  try {
    // On Linux, PID 0 refers to the calling thread, not the whole process.
    if (process.platform === 'linux') setPriority(0, HIGHEST_PRIORITY);
  } catch {
    // This requires root. Without it, measurements include the generator's scheduling delays.
  }
}

function runWorker(): void {
  raiseThreadPriority();
  const sleepCell = new Int32Array(new SharedArrayBuffer(4));
  for (let dueMs = Math.ceil(monotonicMs()); ; dueMs += TICK_MS) {
    const remainingMs = dueMs - monotonicMs();
    if (remainingMs > 0) Atomics.wait(sleepCell, 0, 0, remainingMs);
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- threads have no origin
    parentPort?.postMessage(dueMs);
  }
}

if (!isMainThread && workerData === WORKER_TAG) runWorker();
