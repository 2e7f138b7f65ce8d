/** Creates a request's spans, with the same names, scopes and parents as envoyproxy/ratelimit. */

import {
  type Attributes,
  type Context,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  type TextMapGetter,
  type Tracer,
  trace as traceApi,
} from '@opentelemetry/api';
import { CompositePropagator, W3CTraceContextPropagator } from '@opentelemetry/core';
import { B3Propagator } from '@opentelemetry/propagator-b3';
import type { IdGenerator, TracerProvider } from '@opentelemetry/sdk-trace';
import { copyTruncated } from '../../core/kept-text.ts';
import type {
  RequestTrace,
  TracedStatus,
  TraceOrigin,
} from '../../protocol/handlers/request-trace.ts';
import {
  buildCallAttributes,
  buildDecisionAttributes,
  buildPipelineAttributes,
  getStatusName,
  TEXT_LENGTH_MAX,
} from './span-attributes.ts';
import type { TracingOptions } from './tracing-options.ts';

type Caller = NonNullable<TraceOrigin['caller']>;

const GRPC_SCOPE = 'go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc';
const CALL_SPAN = 'envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
/** The gRPC statuses that mark a server span as failed. */
const SERVER_ERRORS: ReadonlySet<string> = new Set([
  'UNKNOWN',
  'DEADLINE_EXCEEDED',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'DATA_LOSS',
]);

const HEADER_GETTER: TextMapGetter<Caller> = {
  keys: () => [],
  get: (caller, name) => caller.header?.(name) || undefined,
};

interface SpanSpec {
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Attributes;
  readonly kind?: SpanKind;
  readonly errorMessage?: string;
}

const UINT32_RANGE = 2 ** 32;

export class SpanWriter {
  readonly #options: TracingOptions;
  readonly #provider: TracerProvider;
  readonly #ids: TraceIdGenerator;
  readonly #propagator = new CompositePropagator({
    propagators: [new W3CTraceContextPropagator(), new B3Propagator()],
  });
  readonly #callTracer: Tracer;
  readonly #decisionTracer: Tracer;
  readonly #redisTracer: Tracer;
  readonly #jsonTracer: Tracer;
  /** The wall clock minus the monotonic clock. */
  #wallOffsetMs = 0;

  constructor(options: TracingOptions, provider: TracerProvider, ids: TraceIdGenerator) {
    this.#options = options;
    this.#provider = provider;
    this.#ids = ids;
    this.#callTracer = provider.getTracer(GRPC_SCOPE);
    this.#decisionTracer = provider.getTracer('ratelimit');
    this.#redisTracer = provider.getTracer('redis.fixedCacheImpl');
    this.#jsonTracer = provider.getTracer('ratelimit server');
  }

  write(trace: RequestTrace): void {
    const context = this.#extractContext(trace.origin);
    if (context === null) return;
    this.#updateWallOffset();
    const { status } = trace;
    if (status === null) this.#writeJson(trace, context);
    else this.#writeDecision(trace, trace.respondedMs, this.#writeCall(trace, status, context));
  }

  /** Flushes the queued spans. */
  close(): Promise<void> {
    return this.#provider.shutdown();
  }

  /** Returns null if the caller's headers contain no valid span and the request is not sampled locally. */
  #extractContext({ caller, random }: TraceOrigin): Context | null {
    const context =
      caller === null
        ? ROOT_CONTEXT
        : this.#propagator.extract(ROOT_CONTEXT, caller, HEADER_GETTER);
    if (traceApi.getSpanContext(context) !== undefined) return context;
    this.#ids.samplingValue = random;
    return random < this.#options.samplingRate ? ROOT_CONTEXT : null;
  }

  #writeCall(trace: RequestTrace, status: TracedStatus, context: Context): Context {
    const code = getStatusName(status.code);
    return this.#writeSpan(this.#callTracer, context, {
      name: CALL_SPAN,
      kind: SpanKind.SERVER,
      startMs: status.arrivedMs,
      endMs: trace.respondedMs,
      attributes: buildCallAttributes(CALL_SPAN, status, this.#options.conventions),
      ...(SERVER_ERRORS.has(code) && { errorMessage: status.text }),
    });
  }

  /**
   * Writes the decision span and the Redis span. Returns the parent for further spans. That is `context` if it has a
   * span, and otherwise the decision span.
   */
  #writeDecision(trace: RequestTrace, endMs: number, context: Context): Context {
    const { request, response, failure, limiterStartMs, limiterEndMs, startMs } = trace;
    if (request === null) return context;
    const decisionContext = this.#writeSpan(this.#decisionTracer, context, {
      name: 'ShouldRateLimit Execution',
      startMs,
      endMs,
      attributes: buildDecisionAttributes(request, trace, this.#options.includesRequestText),
      ...(failure !== null && { errorMessage: failure.text }),
    });
    const parent = context === ROOT_CONTEXT ? decisionContext : context;
    const attributes = buildPipelineAttributes(response, this.#options.redis);
    if (attributes !== null) {
      const name = 'Redis Pipeline Execution';
      this.#writeSpan(this.#redisTracer, parent, {
        name,
        startMs: limiterStartMs,
        endMs: limiterEndMs,
        attributes,
      });
    }
    return parent;
  }

  #writeJson(trace: RequestTrace, context: Context): void {
    const { limiterEndMs, respondedMs, json } = trace;
    if (limiterEndMs === 0) return;
    this.#writeSpan(this.#jsonTracer, this.#writeDecision(trace, limiterEndMs, context), {
      name: 'NewJsonHandler Remaining Execution',
      startMs: limiterEndMs,
      endMs: respondedMs,
      attributes: this.#options.includesRequestText
        ? { response: copyTruncated(json, TEXT_LENGTH_MAX) }
        : {},
    });
  }

  /** Returns the context for child spans. */
  #writeSpan(tracer: Tracer, context: Context, spec: SpanSpec): Context {
    const { name, kind = SpanKind.INTERNAL, attributes, startMs, endMs, errorMessage } = spec;
    const startTime = startMs + this.#wallOffsetMs;
    const span = tracer.startSpan(name, { kind, attributes, startTime }, context);
    if (errorMessage !== undefined)
      span.setStatus({ code: SpanStatusCode.ERROR, message: errorMessage });
    span.end(endMs + this.#wallOffsetMs);
    return traceApi.setSpan(ROOT_CONTEXT, span);
  }

  /**
   * `Date.now()` is truncated to milliseconds, so a measured offset can be up to 1 ms too low. The highest offset is
   * therefore kept, unless a drop of 1 ms or more shows that the wall clock was set back.
   */
  #updateWallOffset(): void {
    const offsetMs = Date.now() - performance.now();
    const isRoundingError = offsetMs <= this.#wallOffsetMs && offsetMs > this.#wallOffsetMs - 1;
    if (!isRoundingError) this.#wallOffsetMs = offsetMs;
  }
}

export class TraceIdGenerator implements IdGenerator {
  /**
   * The random number (0 to 1) that selected this trace for sampling. The next trace ID encodes the number, so that
   * ratio samplers, which read the trace ID, can compare it with their own rates.
   */
  samplingValue = 0;

  generateTraceId(): string {
    return (
      formatHex32(Math.random()) +
      formatHex32(Math.random()) +
      formatHex32(this.samplingValue) +
      formatHex32(Math.random())
    );
  }

  generateSpanId(): string {
    // An all-zero ID is invalid, so the second half is never 0.
    return formatHex32(Math.random()) + formatHex32(Math.random() / 2 + 0.5);
  }
}

function formatHex32(random: number): string {
  return Math.floor(random * UINT32_RANGE)
    .toString(16)
    .padStart(8, '0');
}
