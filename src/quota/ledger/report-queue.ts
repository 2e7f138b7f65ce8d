/**
 * The hits that this replica spent or returned, waiting to be reported to the quota ledger exactly once. One report is
 * in flight at a time and is resent unchanged until the ledger applies it. Newer usage goes into the next report.
 */
import { REPORT_ITEMS_MAX, SHARES_PER_SESSION_MAX } from '../../core/rules/leased/bounds.ts';
import type { ReportItem } from './command.ts';
import type { HolderReport } from './message.ts';

/**
 * Enough for every share in two windows. Beyond that, the oldest item is dropped. This is safe, because the ledger
 * counts all granted hits against the limit until they are returned.
 */
const WAITING_MAX = 2 * SHARES_PER_SESSION_MAX;

export class ReportQueue {
  #waiting = new Map<string, ReportItem>();
  #inFlight: HolderReport | null = null;
  #appliedSequence = 0;

  /** Sequence number of the last report that the ledger applied. */
  get appliedSequence(): number {
    return this.#appliedSequence;
  }

  get isEmpty(): boolean {
    return this.#inFlight === null && this.#waiting.size === 0;
  }

  /** Whether more usage is waiting than one report can carry. */
  get hasBacklog(): boolean {
    return this.#waiting.size >= REPORT_ITEMS_MAX;
  }

  /** Whether no usage of `resource` (a leased counter key) is queued or in flight. */
  isFullyReported(resource: string): boolean {
    if (this.#inFlight?.items.some((item) => item.resource === resource)) return false;
    for (const item of this.#waiting.values()) if (item.resource === resource) return false;
    return true;
  }

  add(item: ReportItem): void {
    const key = `${item.window}:${item.resource}`;
    const queued = this.#waiting.get(key);
    const used = item.used + (queued?.used ?? 0);
    const returned = item.returned + (queued?.returned ?? 0);
    this.#waiting.set(key, { ...item, used, returned });
    if (this.#waiting.size <= WAITING_MAX) return;
    const [oldest = ''] = this.#waiting.keys();
    this.#waiting.delete(oldest);
  }

  /** Returns the report in flight, a new report, or null if there is nothing to report. */
  next(): HolderReport | null {
    if (this.#inFlight !== null || this.#waiting.size === 0) return this.#inFlight;
    const items = [...this.#waiting].slice(0, REPORT_ITEMS_MAX);
    for (const [key] of items) this.#waiting.delete(key);
    this.#inFlight = { sequence: this.#appliedSequence + 1, items: items.map(([, item]) => item) };
    return this.#inFlight;
  }

  /** Records that the ledger has applied all reports up to `sequence`. */
  acknowledge(sequence: number): void {
    if (sequence <= this.#appliedSequence) return;
    this.#appliedSequence = sequence;
    this.#inFlight = null;
  }

  /** Discards everything when the replica starts a new lease session, whose sequence starts at 1. */
  reset(): void {
    this.#waiting = new Map();
    this.#inFlight = null;
    this.#appliedSequence = 0;
  }
}
