/** Chooses how the service warms up, and whether it watches for throttling, from the CPU limit at startup. */

import { watchCpuThrottling } from '../../admin/problems/cpu-throttling.ts';
import type { HealthState } from '../../protocol/handlers/health-state.ts';
import { findCpuLimit } from '../../runtime/cgroup.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { ServiceDependencies } from '../service.ts';
import type { WarmUpDependencies } from './temporary-service.ts';
import { warmUpForCpuLimit, warmUpOnce } from './warm-up.ts';

/** With a whole core, V8's one background thread can exhaust the quota only near the end of a period. */
const AMPLE_CORES = 1;
/** The longer warm-up ends at this process age, because Kubernetes' default liveness probe can kill a pod after 20 s. */
const UPTIME_SECONDS_MAX = 15;

interface StartupDependencies extends WarmUpDependencies {
  readonly health: HealthState;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
}

export function createStartupSteps(
  settings: Settings,
  { health, telemetry, logger, ...deps }: StartupDependencies,
): Pick<ServiceDependencies, 'warmUp' | 'warmUpForCpuLimit' | 'onServing'> {
  const limit = findCpuLimit();
  const cores = limit?.cores ?? Infinity;
  const hasCpuLimit = cores < AMPLE_CORES;
  const shouldStop = (): boolean => health.isDraining || process.uptime() > UPTIME_SECONDS_MAX;
  const warmUpLonger = (): Promise<void> => {
    logger.announce('warming up for longer because of the CPU limit', { cores });
    return warmUpForCpuLimit(settings, deps, shouldStop);
  };
  return {
    warmUp: () => warmUpOnce(settings, { ...deps, hasCpuLimit }),
    warmUpForCpuLimit: hasCpuLimit ? warmUpLonger : null,
    onServing: () => {
      // The warm-up delays no request, and would show as a spike in event loop lag at every start.
      telemetry.discardLoopDelays();
      if (limit !== null) telemetry.addProblemSource(watchCpuThrottling(limit, monotonicNow));
    },
  };
}
