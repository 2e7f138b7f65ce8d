/**
 * Runs a `LoadClient` in a worker thread, so that garbage collection and other work in the test do not delay calls. The
 * report is available only after the run.
 */
/* oxlint-disable unicorn/require-post-message-target-origin -- threads have no origin */
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { monotonicMs, raiseThreadPriority } from '../metronome.ts';
import { LoadClient, type LoadOptions } from './load-client.ts';
import { type Columns, LoadReport } from './load-report.ts';

const LOAD = 'load';
/** A large young generation is collected rarely, when little of it is still live. */
const YOUNG_GENERATION_MIB = 64;

/** Callbacks cannot be posted to another thread. */
export type ThreadOptions = Omit<LoadOptions, 'onResult'>;

type WorkerMessage =
  | { readonly kind: 'started' }
  | { readonly kind: 'failed'; readonly reason: string }
  | { readonly kind: 'done'; readonly columns: Columns; readonly clockOffsetMs: number };

/**
 * Finished workers are reused because their code is already optimized. The pool never exceeds the peak number of
 * concurrent runs.
 */
const idleWorkers: Worker[] = [];

export class LoadThread {
  /** Resolves with the report when all calls have ended, or five seconds after the last was due. */
  readonly done: Promise<LoadReport>;
  readonly #thread = idleWorkers.pop() ?? createWorker();
  readonly #started = Promise.withResolvers<void>();
  readonly #ended = Promise.withResolvers<LoadReport>();
  #isFinished = false;

  private constructor(options: ThreadOptions) {
    this.#thread.on('message', this.#onMessage).on('error', this.#fail);
    this.#thread.postMessage(options);
    this.done = this.#ended.promise;
  }

  /** Resolves when the first call is due. Rejects if the service is unreachable. */
  static async start(options: ThreadOptions): Promise<LoadThread> {
    const load = new LoadThread(options);
    await Promise.race([load.#started.promise, load.done]);
    return load;
  }

  /** Stops scheduling calls. `done` resolves when the calls in flight have ended. */
  stop(): void {
    this.#thread.postMessage(null);
  }

  /** Terminates a run in progress, in which case `done` never resolves. */
  [Symbol.dispose](): void {
    if (!this.#isFinished) void this.#thread.terminate();
  }

  readonly #onMessage = (message: WorkerMessage): void => {
    if (message.kind === 'started') return this.#started.resolve();
    if (message.kind === 'failed') this.#ended.reject(new Error(message.reason));
    else
      this.#ended.resolve(
        LoadReport.fromColumns(message.columns, message.clockOffsetMs - getClockOffsetMs()),
      );
    this.#thread.off('message', this.#onMessage).off('error', this.#fail);
    this.#isFinished = true;
    idleWorkers.push(this.#thread);
  };

  readonly #fail = (error: Error): void => this.#ended.reject(error);
}

function createWorker(): Worker {
  const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB };
  const thread = new Worker(new URL(import.meta.url), { workerData: LOAD, resourceLimits });
  // An idle worker must not keep the process alive. During a run, the service under test does.
  thread.unref();
  return thread;
}

/** Returns the shared monotonic clock minus this thread's `performance.now()`. */
function getClockOffsetMs(): number {
  return monotonicMs() - performance.now();
}

function runWorker(): void {
  raiseThreadPriority();
  const post = (message: WorkerMessage): void => parentPort?.postMessage(message);
  let load: LoadClient | null = null;
  const run = async (options: ThreadOptions): Promise<void> => {
    load = await LoadClient.start(options);
    post({ kind: 'started' });
    const { columns } = await load.done;
    post({ kind: 'done', columns, clockOffsetMs: getClockOffsetMs() });
  };
  parentPort?.on('message', (options: ThreadOptions | null) => {
    if (options === null) load?.stop();
    else run(options).catch((error: Error) => post({ kind: 'failed', reason: error.message }));
  });
}

if (!isMainThread && workerData === LOAD) runWorker();
