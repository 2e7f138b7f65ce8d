/**
 * Samples requests and creates their spans after the response has been sent. `start` loads the exporter packages, so a
 * process without tracing never loads them.
 */

import { measureEntries } from '../../core/rules/request.ts';
import type { DurationMs } from '../../core/time.ts';
import type {
  RequestTrace,
  RequestTracer,
  TraceOrigin,
} from '../../protocol/handlers/request-trace.ts';
import { awaitWithin } from '../../runtime/waits.ts';
import { readSamplingDecision } from './sampling.ts';
import type { SpanWriter } from './span-writer.ts';
import type { SpanCounts, TracingOptions } from './tracing-options.ts';

/** The maximum number of requests whose spans are not yet created. One event loop turn completes fewer requests. */
const PENDING_MAX = 1024;
/** A waiting request stays in memory, so the spans of a larger one are created at once. */
const PENDING_REQUEST_CHARACTERS_MAX = 4096;
/** Creating one request's spans takes about 10 µs. */
const REQUESTS_PER_TURN = 32;
const SPANS_PER_REQUEST = 3;

export class Tracing implements RequestTracer {
  readonly spans: SpanCounts = { sent: 0, failed: 0, dropped: 0 };
  readonly #options: TracingOptions;
  readonly #log: (reason: string) => void;
  #writer: SpanWriter | null = null;
  #pending: RequestTrace[] = [];

  /** `log` is called for every export error, without throttling. */
  constructor(options: TracingOptions, log: (reason: string) => void) {
    this.#options = options;
    this.#log = log;
  }

  /** Never rejects. If the packages fail to load, nothing is traced. */
  async start(): Promise<void> {
    try {
      const { createSpanWriter: createWriter } = await import('./span-export.ts');
      this.#writer = createWriter(this.#options, this.spans, this.#log);
    } catch (error) {
      this.#log(String(error));
    }
  }

  sample(call: TraceOrigin['caller']): TraceOrigin | null {
    if (this.#writer === null) return null;
    const isSampled = call === null ? null : readSamplingDecision(call);
    if (isSampled === false) return null;
    const random = Math.random();
    if (isSampled === true) return { caller: call, random };
    return random < this.#options.samplingRate ? { caller: null, random } : null;
  }

  finished(trace: RequestTrace): void {
    const characters = measureEntries(trace.request?.descriptors ?? []);
    if (characters > PENDING_REQUEST_CHARACTERS_MAX) this.#write(trace);
    else if (this.#pending.length >= PENDING_MAX) this.spans.dropped += SPANS_PER_REQUEST;
    else if (this.#pending.push(trace) === 1) setImmediate(this.#drain);
  }

  /** Flushes pending spans for at most `graceMs`. Never rejects. */
  async stop(graceMs: DurationMs): Promise<void> {
    while (this.#pending.length > 0) this.#writeBatch();
    if (this.#writer !== null) await awaitWithin(this.#writer.close(), graceMs);
  }

  readonly #drain = (): void => {
    this.#writeBatch();
    if (this.#pending.length > 0) setImmediate(this.#drain);
  };

  #writeBatch(): void {
    for (const trace of this.#pending.splice(0, REQUESTS_PER_TURN)) this.#write(trace);
  }

  #write(trace: RequestTrace): void {
    try {
      this.#writer?.write(trace);
    } catch (error) {
      this.#log(String(error));
    }
  }
}
