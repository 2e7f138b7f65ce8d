/** Exports spans through OpenTelemetry's exporters and queue, which read their own `OTEL_…` variables. */
import { randomUUID } from 'node:crypto';
import {
  type Attributes,
  createNoopMeter,
  DiagLogLevel,
  diag,
  type Meter,
  type MeterProvider,
} from '@opentelemetry/api';
import { getNumberFromEnv, setGlobalErrorHandler } from '@opentelemetry/core';
import { OTLPTraceExporter as GrpcExporter } from '@opentelemetry/exporter-trace-otlp-grpc';
import {
  detectResources,
  envDetector,
  type Resource,
  resourceFromAttributes,
} from '@opentelemetry/resources';
import { AlwaysOnSampler, BatchSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { getErrorMessage } from '../../core/error-text.ts';
import { createHttpExporter } from './http-exporter.ts';
import { SpanWriter, TraceIdGenerator } from './span-writer.ts';
import type { SpanCounts, TracingOptions } from './tracing-options.ts';

/** As in envoyproxy/ratelimit. */
const SCHEMA_URL = 'https://opentelemetry.io/schemas/1.7.0';

/** Encoding a batch blocks the event loop for 0.6 ms at this size, and 2.7 ms at OpenTelemetry's default of 512. */
const BATCH_SPANS = 128;

/** Reads the environment once. Updates `counts` continuously and reports errors to `log`. */
export function createSpanWriter(
  options: TracingOptions,
  counts: SpanCounts,
  log: (reason: string) => void,
): SpanWriter {
  setGlobalErrorHandler((error) => log(getErrorMessage(error)));
  diag.setLogger(
    { error: log, warn: log, info: ignore, debug: ignore, verbose: ignore },
    { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true },
  );
  const ids = new TraceIdGenerator();
  const queueSize = readPositiveEnv('OTEL_BSP_MAX_QUEUE_SIZE', 2048);
  const provider = new TracerProvider({
    resource: buildResource(options),
    // `Tracing` has already made the sampling decision.
    sampler: new AlwaysOnSampler(),
    idGenerator: ids,
    spanProcessors: [
      new BatchSpanProcessor({
        exporter: options.protocol === 'grpc' ? new GrpcExporter() : createHttpExporter(),
        maxQueueSize: queueSize,
        maxExportBatchSize: Math.min(
          queueSize,
          readPositiveEnv('OTEL_BSP_MAX_EXPORT_BATCH_SIZE', BATCH_SPANS),
        ),
        scheduledDelayMillis: readPositiveEnv('OTEL_BSP_SCHEDULE_DELAY', 5000),
        exportTimeoutMillis: readPositiveEnv('OTEL_BSP_EXPORT_TIMEOUT', 30_000),
        selfObsMeterProvider: createCountingMeterProvider(counts),
      }),
    ],
  });
  return new SpanWriter(options, provider, ids);
}

/** Weir's settings override the resource attributes from the environment. */
function buildResource(options: TracingOptions): Resource {
  const { serviceName, serviceNamespace, serviceInstanceId } = options;
  const configured = resourceFromAttributes(
    {
      'service.name': serviceName,
      'service.namespace': serviceNamespace,
      'service.instance.id': serviceInstanceId === '' ? randomUUID() : serviceInstanceId,
    },
    { schemaUrl: SCHEMA_URL },
  );
  return detectResources({ detectors: [envDetector] }).merge(configured);
}

function ignore(): void {}

function readPositiveEnv(variable: string, fallback: number): number {
  const value = getNumberFromEnv(variable) ?? fallback;
  return value > 0 ? value : fallback;
}

/** The batch processor reports its span counts only to an OpenTelemetry meter. This meter adds them to `counts`. */
function createCountingMeterProvider(counts: SpanCounts): MeterProvider {
  const add = (count: number, attributes: Attributes = {}): void => {
    const cause = attributes['error.type'];
    if (cause === undefined) counts.sent += count;
    else if (cause === 'queue_full') counts.dropped += count;
    else counts.failed += count;
  };
  // OpenTelemetry shares its no-op meter, so derive from it instead of modifying it.
  const meter: Meter = Object.create(createNoopMeter(), {
    createCounter: { value: () => ({ add }) },
  });
  return { getMeter: () => meter };
}
