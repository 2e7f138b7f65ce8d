/** Answers the problem monitor's poll in a process that serves requests. */

import type { UnmatchedLog } from '../../admin/live/unmatched-log.ts';
import type { Replica } from '../../admin/replica/replica.ts';
import type { TrafficRecorder } from '../../limiter/traffic-recorder.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

export interface DiagnosisSources {
  readonly telemetry: Pick<Telemetry, 'findProblems' | 'listMissingKeys'>;
  readonly unmatched: UnmatchedLog;
  readonly traffic: Pick<TrafficRecorder, 'drain' | 'drainCalls'>;
  readonly health: { readonly isDraining: boolean };
}

export function createDiagnose(sources: DiagnosisSources): Replica['diagnose'] {
  const { telemetry, unmatched, health } = sources;
  return async (watch) => {
    if (watch) unmatched.watched.replace(watch.descriptors);
    return {
      problems: telemetry.findProblems(),
      unmatched: unmatched.list(),
      isDraining: health.isDraining,
      traffic: watch ? sources.traffic.drain(watch.baselines) : [],
      calls: watch ? sources.traffic.drainCalls() : [],
      watched: unmatched.watched.listTotals(),
      missingKeys: telemetry.listMissingKeys(),
    };
  };
}
