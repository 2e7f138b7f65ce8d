/**
 * Tracks the size and last entry of each segment (a file of the Raft log), to determine when the segment can be
 * deleted. Segments are deleted oldest first, so the remaining log has no gaps.
 */
import type { LogIndex } from '../../raft/log-entry.ts';
import type { LogRecord } from './log-record.ts';
import { SEGMENT_HEADER_BYTES } from './segment.ts';

export interface SegmentSpan {
  readonly name: string;
  bytes: number;
  /** The index of the last entry that was not truncated, or 0. */
  lastIndex: LogIndex;
}

export class SegmentSpans {
  #spans: SegmentSpan[] = [];

  /** The segment being appended to. */
  get active(): SegmentSpan | null {
    return this.#spans.at(-1) ?? null;
  }

  get bytes(): number {
    return this.#spans.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Adds an empty segment. */
  addSegment(name: string): void {
    this.#spans.push({ name, bytes: SEGMENT_HEADER_BYTES, lastIndex: 0 });
  }

  /** Accounts for a record appended to the active segment. */
  addRecord({ truncateFrom, entries }: LogRecord, bytes: number): void {
    if (truncateFrom !== null) {
      for (const span of this.#spans) span.lastIndex = Math.min(span.lastIndex, truncateFrom - 1);
    }
    const { active } = this;
    if (active === null) return;
    active.bytes += bytes;
    active.lastIndex = entries.at(-1)?.index ?? active.lastIndex;
  }

  /**
   * Returns the oldest segment if it has no entries after `through`. Returns null if a crash left the next segment
   * empty, because the oldest then has the only copy of the term and vote.
   */
  findRemovable(through: LogIndex): SegmentSpan | null {
    const [oldest, next] = this.#spans;
    if (oldest === undefined || next === undefined) return null;
    return oldest.lastIndex <= through && next.bytes > SEGMENT_HEADER_BYTES ? oldest : null;
  }

  dropOldest(): void {
    this.#spans.shift();
  }
}
