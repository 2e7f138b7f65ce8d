/** What the monitors of limits and blocklists read, and what they report. */
import type { LimitsEdit } from '../../core/limits-edit.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { MonotonicMs, WallMs } from '../../core/time.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import type { OverrideSet } from '../../customers/overrides/override-set.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import type { Streak } from './incident.ts';
import type { ImportFinder } from './last-import.ts';
import type { LimitName, TrafficHistory } from './traffic-history.ts';

export interface LimitMonitorDependencies {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: {
    readonly set: OverrideSet;
    readonly active: Pick<ActiveOverrides, 'applyRuleOverride' | 'findRuleChange' | 'find'>;
  };
  readonly traffic: TrafficHistory;
  /** With SHADOW_MODE, no limit rejects anything. */
  readonly isShadowMode: boolean;
  /** An edit that has not changed must be the same object each time. */
  readonly listEdits: () => readonly LimitsEdit[];
  readonly findLastImport: ImportFinder;
  readonly monotonicNow: () => MonotonicMs;
  readonly wallNow: () => WallMs;
}

/** What the alerts need to know about a limit that rejects requests. */
export interface LimitVerdict extends LimitName {
  /** `harm` pages, and `doubt` opens a ticket. `unknown`: the history is too short to show usual traffic. */
  readonly verdict: 'harm' | 'doubt' | 'none' | 'unknown';
  readonly isShared: boolean;
  /** The fraction of requests that the limit wrongly rejects. It is 0 unless the verdict is `harm`. */
  readonly harmRatio: number;
  readonly text: string;
  /** The commands that would restore service. */
  readonly undo: readonly string[];
}

/** What one update has found out about one history. */
export interface Judgment {
  readonly verdict: LimitVerdict;
  readonly problems: readonly ServiceProblem[];
  readonly streak?: Streak | undefined;
  /** The limit does harm, but its last change is not known to cause it. */
  readonly isChangeUnproven?: boolean;
}
