import { monotonicNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { Tracing } from '../../telemetry/traces/tracing.ts';
import { createThrottledLog } from './rejection-log.ts';

/** Returns null if tracing is disabled. */
export async function createTracer(
  { tracing, redis, redisPerSecond }: Settings,
  telemetry: Telemetry,
  logger: Logger,
): Promise<Tracing | null> {
  if (tracing === null) return null;
  const redisCount = redisPerSecond === null ? 'one' : 'two';
  const log = createThrottledLog(logger, monotonicNow);
  const traces = await import('../../telemetry/traces/tracing.ts');
  const tracer = new traces.Tracing(
    { ...tracing, redis: redis === null ? 'none' : redisCount },
    (reason) => log('failed to export traces: some spans may be lost', reason),
  );
  telemetry.register('weir_trace_spans_total', () => byLabel('result', { ...tracer.spans }));
  return tracer;
}
