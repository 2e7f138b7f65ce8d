import type { AbuseMonitor } from '../../core/events/abuse-monitor.ts';
import { EVENT_KINDS } from '../../core/events/event.ts';
import type { ErrorCounts } from '../../counters/redis/error-counts.ts';
import { REDIS_ERROR_ROWS } from '../../counters/redis/redis-error-rows.ts';
import type { EventLog } from '../../telemetry/events/event-log.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

export function registerEventMetrics(
  telemetry: Telemetry,
  log: EventLog,
  abuse: AbuseMonitor,
  errors: ErrorCounts,
): void {
  const queues = EVENT_KINDS.map((kind) => log.queues[kind]);
  telemetry.register('weir_events_written_total', () =>
    queues.map(({ kind, written }) => ({ labels: { kind }, value: written })),
  );
  telemetry.register('weir_events_dropped_total', () =>
    queues.flatMap(({ kind, dropped }) =>
      Object.entries(dropped).map(([reason, value]) => ({ labels: { kind, reason }, value })),
    ),
  );
  telemetry.register('weir_events_queued', () =>
    queues.map(({ kind, queued }) => ({ labels: { kind }, value: queued })),
  );
  telemetry.register('weir_events_lag_seconds', () =>
    queues.map(({ kind, lagMs }) => ({ labels: { kind }, value: lagMs / 1000 })),
  );
  telemetry.register('weir_events_suppressed_total', () => byLabel('bound', abuse.suppressed));
  telemetry.register('weir_events_errors_total', () => [
    // Every error class is exported as 0 until it occurs.
    ...REDIS_ERROR_ROWS.map(({ name }) => ({ labels: { class: name }, value: 0 })),
    ...[...errors.entries()].map(({ labels, value }) => ({
      labels: { class: labels.class },
      value,
    })),
  ]);
}
