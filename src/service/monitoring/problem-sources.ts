/** Finds the problems that only a process which serves requests can see. */
import type { Settings } from '../../settings/settings.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { CounterStores } from '../counter-stores.ts';

export function addProblemSources(
  { modes }: Settings,
  telemetry: Telemetry,
  { redis }: CounterStores,
): void {
  if (modes.shadow) {
    const text = 'SHADOW_MODE is on, so no limit is enforced';
    telemetry.addProblemSource(() => [{ kind: 'shadow_mode', text }]);
  }
  if (redis === null) return;
  telemetry.addProblemSource(() =>
    redis.guard.isHealthy
      ? []
      : [{ kind: 'redis_unavailable', text: 'Redis is unavailable, so failure modes decide' }],
  );
}
