/** Types shared by the tracer and its lazily loaded exporter. */

export interface TracingOptions {
  readonly serviceName: string;
  readonly serviceNamespace: string;
  /** Empty to generate a random ID. */
  readonly serviceInstanceId: string;
  readonly protocol: 'http' | 'grpc';
  /** From 0 to 1. Applies to requests whose trace headers contain no sampling decision. */
  readonly samplingRate: number;
  /** Whether spans include the full request and the JSON response. */
  readonly includesRequestText: boolean;
  /** The attribute naming convention, from OTEL_SEMCONV_STABILITY_OPT_IN. */
  readonly conventions: 'stable' | 'old' | 'both';
  /** How many Redis deployments hold counters. `two` means that per-second limits have their own (REDIS_PERSECOND). */
  readonly redis: 'none' | 'one' | 'two';
}

/** Spans by outcome. `dropped` means that the queue was full. */
export interface SpanCounts {
  sent: number;
  failed: number;
  dropped: number;
}
