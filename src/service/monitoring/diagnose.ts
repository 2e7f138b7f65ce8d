/** Answers the problem monitor's poll in a process that serves requests. */

import type { UnmatchedLog } from '../../admin/live/unmatched-log.ts';
import type { Replica } from '../../admin/replica/replica.ts';
import { TrafficRecorder } from '../../limiter/traffic-recorder.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { RejectedClients } from './rejected-clients.ts';

export interface DiagnosisSources {
  readonly telemetry: Pick<Telemetry, 'findProblems' | 'listMissingKeys'>;
  readonly unmatched: UnmatchedLog;
  readonly rejectedClients: Pick<RejectedClients, 'list'>;
  readonly traffic: Pick<TrafficRecorder, 'drain'>;
  readonly health: { readonly isDraining: boolean };
  readonly countReplicas: () => number;
}

export function createDiagnose(sources: DiagnosisSources): Replica['diagnose'] {
  const { telemetry, unmatched, rejectedClients, health, countReplicas } = sources;
  return async (watch) => {
    if (watch) unmatched.watched.replace(watch.descriptors);
    return {
      problems: telemetry.findProblems(),
      unmatched: unmatched.list(),
      isDraining: health.isDraining,
      rejecting: rejectedClients.list(),
      traffic: watch ? sources.traffic.drain(watch.baselines) : [],
      watched: unmatched.watched.listTotals(),
      missingKeys: telemetry.listMissingKeys(),
      replicas: countReplicas(),
    };
  };
}
