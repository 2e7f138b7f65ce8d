/**
 * Reports each over-limit counter in two places: as an abuse event, and in the `weir_limited_key_*` metrics, which list
 * the counter keys with the most rejections.
 */
import type { AbuseMonitor } from '../../core/events/abuse-monitor.ts';
import type { OverLimitMonitor } from '../../limiter/rejections.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import { getValueHasher } from '../value-hasher.ts';

/** `abuse` is null if events are disabled. Returns null if both events and `weir_limited_key_*` are disabled. */
export async function createOverLimitMonitor(
  settings: Settings,
  abuse: AbuseMonitor | null,
  telemetry: Telemetry,
): Promise<OverLimitMonitor | null> {
  const { metrics } = settings;
  if (metrics.limitedKeysMax === 0 || !metrics.isEnabled) return abuse;
  const { LimitedKeys } = await import('../../core/events/limited-keys.ts');
  const keys = new LimitedKeys(metrics.limitedKeysMax, getValueHasher(settings));
  const createReader = (field: 'hits' | 'requests') => () =>
    keys
      .list(monotonicNow())
      .map(({ rule, key, ...counts }) => ({ labels: { rule, key }, value: counts[field] }));
  telemetry.register('weir_limited_key_hits_total', createReader('hits'));
  telemetry.register('weir_limited_key_rejections_total', createReader('requests'));
  if (abuse === null) return keys;
  return {
    recordOverLimit: (domain, overLimit, now, descriptor) => {
      abuse.recordOverLimit(domain, overLimit, now);
      keys.recordOverLimit(domain, overLimit, now, descriptor);
    },
  };
}
