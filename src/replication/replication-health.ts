/** The current problems with the replication of customer limits and overrides, for `weir status` and metrics. */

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

export class ReplicationHealth {
  readonly #messages = new Map<ReplicationProblem, string>();

  get messages(): string[] {
    return [...this.#messages.values()];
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
