/**
 * The main thread's client for the parser thread. Reports a crash, memory exhaustion or a timeout as a ParserError.
 *
 * The thread is reused, because starting it takes longer than loading a small directory. After a large load it is
 * terminated to free its memory.
 */

import { Worker } from 'node:worker_threads';
import { clamp } from '../../core/clamp.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import type { DescriptorSlice } from './descriptor-slice.ts';
import type { ParseJob, ParseReply, ParseRequest } from './parse-protocol.ts';

/** The timeout for one load. The largest allowed directory takes about a minute on a slow core. */
const LOAD_MS_MAX = 180_000;

/** How long to wait for the thread to exit. It cannot exit while it is blocked on disk I/O. */
const TERMINATE_MS_MAX = 1000;

/** Parsing the largest allowed file temporarily takes 1.3 GB. */
const HEAP_MIB_MAX = 2048;
/** A small file is parsed however little memory is left. */
const HEAP_MIB_MIN = 64;
/** The thread's memory outside its old generation. */
const OVERHEAD_MIB = 40;

/** The thread is reused only if the last load had at most this many characters. It then uses about 20 MB. */
const REUSE_TEXT_LENGTH_MAX = 256 * 1024;

const OUT_OF_MEMORY = 'the parser ran out of memory: restart the replica with more memory';

type CheckedReply = Extract<ParseReply, { kind: 'checked' }>;
type SliceReply = Extract<ParseReply, { kind: 'slice' }>;
type TextReply = Extract<ParseReply, { kind: 'text' }>;

/** The parser thread failed. The message is shown to the operator. */
export class ParserError extends Error {}

/** The subset of Worker that ParserClient uses. */
export interface ParseThread {
  on(event: 'message', listener: (reply: ParseReply) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  on(event: 'exit', listener: () => void): unknown;
  postMessage(request: ParseRequest): void;
  terminate(): Promise<number>;
  unref(): void;
}

export class ParserClient {
  readonly #thread: ParseThread;
  #timer: NodeJS.Timeout | undefined;
  #failure: ParserError | null = null;
  #textLength = 0;
  #pending: { resolve(reply: ParseReply): void; reject(error: ParserError): void } | null = null;

  constructor(thread: ParseThread = startThread()) {
    this.#thread = thread;
    this.#thread.on('message', (reply: ParseReply) => this.#onReply(reply));
    this.#thread.on('error', (error: NodeJS.ErrnoException) =>
      this.#fail(error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? OUT_OF_MEMORY : error.message),
    );
    this.#thread.on('exit', () => this.#fail('the parser thread exited unexpectedly'));
  }

  /** If false, close this client and create a new one for the next load. */
  get isReusable(): boolean {
    const isWorkerThread = this.#thread instanceof Worker;
    return isWorkerThread && this.#failure === null && this.#textLength <= REUSE_TEXT_LENGTH_MAX;
  }

  /**
   * Starts a load by validating the limits. The caller must end the load with `endLoad` or `close`. Rejects with a
   * ParserError.
   */
  async check(job: ParseJob): Promise<CheckedReply> {
    this.#timer = setTimeout(() => {
      this.#fail(`parsing timed out after ${LOAD_MS_MAX / 1000} s`);
      void this.close();
    }, LOAD_MS_MAX);
    const checked = (await this.#send({ kind: 'check', job })) as CheckedReply;
    this.#textLength = checked.textLength;
    return checked;
  }

  /** Yields the descriptors of valid files in slices. Rejects with a ParserError. */
  async *streamDescriptors(files: readonly string[]): AsyncGenerator<DescriptorSlice> {
    let reply = (await this.#send({ kind: 'open', files })) as SliceReply;
    while (true) {
      yield reply.slice;
      if (reply.isLast) return;
      reply = (await this.#send({ kind: 'next' })) as SliceReply;
    }
  }

  /** Returns a valid file's UTF-8 text. Rejects with a ParserError. */
  async fetchText(file: string): Promise<Uint8Array> {
    return ((await this.#send({ kind: 'text', file })) as TextReply).text;
  }

  endLoad(): void {
    clearTimeout(this.#timer);
  }

  /** Resolves when the thread has exited, or after TERMINATE_MS_MAX. */
  async close(): Promise<void> {
    clearTimeout(this.#timer);
    this.#fail('the load was canceled');
    await awaitWithin(this.#thread.terminate(), TERMINATE_MS_MAX);
    this.#thread.unref();
  }

  #send(request: ParseRequest): Promise<ParseReply> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) {
        reject(this.#failure);
        return;
      }
      this.#pending = { resolve, reject };
      // oxlint-disable-next-line unicorn/require-post-message-target-origin -- threads have no origin
      this.#thread.postMessage(request);
    });
  }

  #onReply(reply: ParseReply): void {
    const pending = this.#pending;
    this.#pending = null;
    pending?.resolve(reply);
  }

  #fail(reason: string): void {
    this.#failure ??= new ParserError(`cannot load the limits: ${reason}`);
    const pending = this.#pending;
    this.#pending = null;
    pending?.reject(this.#failure);
  }
}

export interface ThreadOptions {
  /** Tests pass their own, which must implement parse-protocol.ts. */
  readonly script?: URL;
  /** A thread that needs more fails its load, instead of getting the container killed. */
  readonly memoryBytesMax?: number;
}

export function startThread(options: ThreadOptions = {}): ParseThread {
  const { script = resolveThreadScript(), memoryBytesMax = Number.POSITIVE_INFINITY } = options;
  const heapMib = Math.floor(memoryBytesMax / 2 ** 20) - OVERHEAD_MIB;
  const resourceLimits = {
    maxOldGenerationSizeMb: clamp(heapMib, HEAP_MIB_MIN, HEAP_MIB_MAX),
    maxYoungGenerationSizeMb: 64,
    stackSizeMb: 4,
  };
  return new Worker(script, { resourceLimits, name: 'limits' });
}

function resolveThreadScript(): URL {
  const script = import.meta.url.endsWith('.ts') ? './parse-thread.ts' : './parse-thread.js';
  return new URL(script, import.meta.url);
}
