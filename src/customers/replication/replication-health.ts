/** The current problems with the replication of customer limits and overrides, for `weir status` and metrics. */

import type { DurationMs, WallMs } from '../../core/time.ts';
import { wallNow } from '../../runtime/clocks.ts';

export const REPLICATION_PROBLEMS = [
  'customers_out_of_sync',
  'customers_lost',
  'customers_snapshot',
  'overrides_out_of_sync',
  'overrides_snapshot',
] as const;
export type ReplicationProblem = (typeof REPLICATION_PROBLEMS)[number];

/** The file names in SNAPSHOT_DIR. */
export const SNAPSHOT_NAMES = {
  customers: 'customer-limits.jsonl',
  overrides: 'overrides.jsonl',
} as const;

/** A recovery that chose between conflicting changes counts as a problem for this long, so that someone reviews it. */
const REVIEW_MS: DurationMs = 3_600_000;
const RECOVERY_SHOWN_MS: DurationMs = 86_400_000;

/** A repair that Weir has made by itself after Redis lost data. */
export interface RecoveryReport {
  readonly text: string;
  readonly atMs: WallMs;
  readonly hasConflicts: boolean;
}

/** Returns the history entry for a recovery. It belongs to no domain. admin/history.ts defines the format. */
export function buildRecoveryNote(reason: string) {
  const text = JSON.stringify({ action: 'redis-restored', by: 'weir', reason });
  return { domain: '', descriptor: '', text };
}

export class ReplicationHealth {
  readonly #messages = new Map<ReplicationProblem, string>();
  readonly #recoveries = new Map<keyof typeof SNAPSHOT_NAMES, RecoveryReport>();
  /**
   * Why this replica serves without ever having loaded the customer records, or ''. That is no replication problem,
   * because the replica cannot know whether there are any.
   */
  whyNoRecords = '';
  /** True once this process has loaded the customer records, or has learned that it has none to apply. */
  areRecordsKnown = false;

  /** What needs attention. */
  get messages(): string[] {
    return [...this.#messages.values(), ...this.#describeRecoveries(true)];
  }

  /** What an operator should know, but need not act on. */
  get notes(): string[] {
    return this.#describeRecoveries(false);
  }

  reportRecovery(kind: keyof typeof SNAPSHOT_NAMES, recovery: RecoveryReport): void {
    this.#recoveries.set(kind, recovery);
  }

  #describeRecoveries(needsReview: boolean): string[] {
    return [...this.#recoveries.values()].flatMap(({ text, atMs, hasConflicts }) => {
      const ageMs = wallNow() - atMs;
      if (ageMs > RECOVERY_SHOWN_MS || needsReview !== (hasConflicts && ageMs < REVIEW_MS))
        return [];
      return [`at ${new Date(atMs).toISOString()}, ${text}. See weir history`];
    });
  }

  has(problem: ReplicationProblem): boolean {
    return this.#messages.has(problem);
  }

  /** Records a problem, or clears it if `message` is null. Returns true if the problem has just begun. */
  report(problem: ReplicationProblem, message: string | null): boolean {
    const isNew = message !== null && !this.#messages.has(problem);
    if (message === null) this.#messages.delete(problem);
    else this.#messages.set(problem, message);
    return isNew;
  }
}

/** True if Redis itself rejected a command, as opposed to being unreachable. */
export function hasReplyError(error: unknown): boolean {
  return typeof (error as { replyError?: unknown }).replyError === 'string';
}
