/** Replaces parser threads with objects that run the real parser in the test's thread, and that can be slow or fail. */
import { EventEmitter } from 'node:events';
import workerThreads, { type WorkerOptions } from 'node:worker_threads';
import { expect, onTestFinished } from 'vitest';
import { LimitsParser } from '../../../src/config/reload/limits-parser.ts';
import type { ParseRequest } from '../../../src/config/reload/parse-protocol.ts';
import { replaceBuiltin } from '../replace-builtin.ts';

/** A number delays the reply by that many milliseconds. A `blocked` thread neither replies nor exits, as on a hung disk. */
export type ThreadFault = number | 'crash' | 'out of memory' | 'exit' | 'blocked';

type TakeFault = (kind: ParseRequest['kind']) => ThreadFault;

/** A reply always takes time, so that endless requests cannot stop a simulated clock. */
const REPLY_MS = 1;

export class SimulatedThreads {
  readonly started: SimulatedThread[] = [];
  /** If false, `new Worker` throws, as at the limit of threads. */
  canStart = true;
  /** The fault that the next request of each kind meets. */
  readonly faults = new Map<ParseRequest['kind'], ThreadFault>();
  /** The number of starts and requests that were made to fail. */
  failures = 0;

  /** Fails the test if a thread remains that would keep the process alive. */
  constructor() {
    const start = (thread: SimulatedThread): void => {
      if (this.canStart) return void this.started.push(thread);
      this.failures += 1;
      throw new Error('EAGAIN');
    };
    const takeFault: TakeFault = (kind) => {
      const fault = this.faults.get(kind) ?? REPLY_MS;
      this.faults.delete(kind);
      if (typeof fault === 'string') this.failures += 1;
      return fault;
    };
    class Worker extends SimulatedThread {
      constructor(_script: URL, options: WorkerOptions) {
        super(options, takeFault);
        start(this);
      }
    }
    replaceBuiltin(workerThreads, { Worker });
    onTestFinished(() => expect(this.runningCount, 'threads left running').toBe(0));
  }

  get runningCount(): number {
    return this.started.filter(({ isRunning }) => isRunning).length;
  }
}

class SimulatedThread extends EventEmitter {
  readonly options: WorkerOptions;
  readonly #takeFault: TakeFault;
  readonly #parser = new LimitsParser();
  #timer: NodeJS.Timeout | undefined;
  #state: 'running' | 'blocked' | 'abandoned' | 'exited' = 'running';

  constructor(options: WorkerOptions, takeFault: TakeFault) {
    super();
    this.options = options;
    this.#takeFault = takeFault;
  }

  /** A blocked thread cannot exit, so it counts only until it is unreferenced. */
  get isRunning(): boolean {
    return this.#state === 'running' || this.#state === 'blocked';
  }

  postMessage(request: ParseRequest): void {
    if (this.#state !== 'running') return;
    const fault = this.#takeFault(request.kind);
    if (fault === 'blocked') this.#state = fault;
    else if (typeof fault === 'string') this.#schedule(() => this.fail(fault));
    else {
      this.#parser.handle(structuredClone(request)).then(
        (reply) => this.#schedule(() => this.emit('message', structuredClone(reply)), fault),
        (error: unknown) => this.#schedule(() => this.#exit(error)),
      );
    }
  }

  fail(fault: 'crash' | 'out of memory' | 'exit'): void {
    const code = fault === 'out of memory' ? 'ERR_WORKER_OUT_OF_MEMORY' : undefined;
    this.#exit(fault === 'exit' ? null : Object.assign(new Error('the thread crashed'), { code }));
  }

  async terminate(): Promise<number> {
    if (this.#state === 'blocked' || this.#state === 'abandoned') return new Promise(() => {});
    await Promise.resolve();
    this.#exit(null);
    return 1;
  }

  unref(): void {
    if (this.#state === 'blocked') this.#state = 'abandoned';
  }

  #schedule(task: () => void, delayMs = REPLY_MS): void {
    if (this.#state === 'running') this.#timer = setTimeout(task, delayMs);
  }

  #exit(error: unknown): void {
    if (this.#state === 'exited') return;
    this.#state = 'exited';
    clearTimeout(this.#timer);
    if (error !== null) this.emit('error', error);
    this.emit('exit');
  }
}
