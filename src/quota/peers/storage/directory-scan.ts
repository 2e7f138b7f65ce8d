/**
 * Validates a voter's directory without changing it, for both startup and `weir raft inspect`. The scan never throws.
 * It reports every finding with its file and offset.
 */
import { LOG_START, type NodeId, type RaftEntry, type Term } from '../../raft/log-entry.ts';
import { selectEntriesAfter } from '../../raft/restored-state.ts';
import type { Snapshot } from '../../raft/snapshot.ts';
import {
  formatSegmentName,
  IDENTITY_FILE,
  parseSegmentNumber,
  parseSnapshotIndex,
} from './file-names.ts';
import { decodeIdentity, type Identity } from './identity.ts';
import { LogReplay } from './log-replay.ts';
import { type ScannedRecord, scanSegment } from './segment.ts';
import { SegmentSpans } from './segment-spans.ts';
import { decodeSnapshot, type SnapshotSummary } from './snapshot-file.ts';

export interface StorageFinding {
  readonly file: string;
  readonly offset: number;
  readonly what: string;
}

export function formatFinding({ file, offset, what }: StorageFinding): string {
  return `${file} at byte ${offset}: ${what}`;
}

export interface SegmentSummary {
  readonly name: string;
  readonly bytes: number;
  readonly records: readonly ScannedRecord[];
  /** The length of the segment's undamaged prefix. The name is part of the output of `weir raft inspect`. */
  readonly soundBytes: number;
}

export interface DirectoryScan {
  readonly identity: Identity | null;
  /** Oldest first. */
  readonly snapshots: readonly SnapshotSummary[];
  readonly segments: readonly SegmentSummary[];
  readonly spans: SegmentSpans;
  /** The sequence number of the next log record. */
  readonly nextNumber: number;
  readonly term: Term;
  readonly vote: NodeId | null;
  /** The latest intact snapshot. */
  readonly snapshot: Snapshot | null;
  /** All entries in the log, including those that the snapshot covers. */
  readonly entries: readonly RaftEntry[];
  /** An incomplete write left by a crash. Startup discards it. */
  readonly torn: StorageFinding | null;
  /** Damaged snapshots, which are harmless if another snapshot or the log covers their entries. */
  readonly warnings: readonly StorageFinding[];
  /** Findings that prevent startup: acknowledged data is missing, or the identity is invalid. */
  readonly problems: readonly StorageFinding[];
}

/** `files` maps the name of each data file to its contents. */
export function scanDirectory(files: ReadonlyMap<string, Uint8Array>): DirectoryScan {
  return new Scanner(files).scan();
}

class Scanner {
  readonly #files: ReadonlyMap<string, Uint8Array>;
  readonly #problems: StorageFinding[] = [];
  readonly #warnings: StorageFinding[] = [];
  readonly #segments: SegmentSummary[] = [];
  readonly #snapshots: SnapshotSummary[] = [];
  readonly #spans = new SegmentSpans();
  readonly #replay = new LogReplay();
  #torn: StorageFinding | null = null;
  #nextRecordNumber = 1;
  #snapshot: Snapshot | null = null;

  constructor(files: ReadonlyMap<string, Uint8Array>) {
    this.#files = files;
  }

  scan(): DirectoryScan {
    const identity = this.#readIdentity();
    for (const name of this.#listFiles(parseSnapshotIndex)) this.#readSnapshot(name);
    const names = this.#listFiles(parseSegmentNumber);
    for (const name of names) this.#readSegment(name, name === names.at(-1));
    if (identity !== null && names.length === 0) {
      this.#addProblem(formatSegmentName(1), 0, 'the log is missing');
    }
    if (this.#problems.length === 0) this.#checkCoverage();
    return {
      identity,
      snapshots: this.#snapshots,
      segments: this.#segments,
      spans: this.#spans,
      nextNumber: this.#nextRecordNumber,
      ...this.#computeTermAndVote(),
      snapshot: this.#snapshot,
      entries: this.#replay.entries,
      torn: this.#torn,
      warnings: this.#warnings,
      problems: this.#problems,
    };
  }

  #listFiles(parseNumber: (name: string) => number | null): string[] {
    return [...this.#files.keys()].filter((name) => parseNumber(name) !== null).sort();
  }

  #readIdentity(): Identity | null {
    const file = this.#files.get(IDENTITY_FILE);
    const identity = file === undefined ? { problem: 'the file is missing' } : decodeIdentity(file);
    if (!('problem' in identity)) return identity;
    this.#addProblem(IDENTITY_FILE, 0, identity.problem);
    return null;
  }

  #readSnapshot(name: string): void {
    const file = this.#files.get(name) as Uint8Array;
    const snapshot = decodeSnapshot(file);
    if ('problem' in snapshot) {
      this.#warnings.push({ file: name, offset: 0, what: snapshot.problem });
      this.#snapshots.push({ name, bytes: file.length, meta: null });
    } else {
      this.#snapshot = snapshot;
      this.#snapshots.push({ name, bytes: file.length, meta: snapshot.meta });
    }
  }

  #readSegment(name: string, isLast: boolean): void {
    const bytes = this.#files.get(name) as Uint8Array;
    const firstNumber = parseSegmentNumber(name) as number;
    const { records, damage } = scanSegment(bytes, firstNumber);
    if (this.#spans.active !== null && firstNumber !== this.#nextRecordNumber) {
      this.#addProblem(
        name,
        0,
        `records ${this.#nextRecordNumber} to ${firstNumber - 1} are missing`,
      );
    }
    if (damage !== null) {
      const finding = { file: name, offset: damage.offset, what: damage.what };
      if (damage.isTorn && isLast) this.#torn = finding;
      else this.#problems.push(finding);
    }
    this.#spans.addSegment(name);
    for (const record of records) this.#replayRecord(name, record);
    const soundBytes = Math.min(damage?.offset ?? bytes.length, bytes.length);
    this.#segments.push({ name, bytes: bytes.length, records, soundBytes });
    this.#nextRecordNumber = firstNumber + records.length;
  }

  #replayRecord(file: string, { offset, bytes, record }: ScannedRecord): void {
    const problem = this.#replay.apply(record);
    if (problem !== null) this.#addProblem(file, offset, problem);
    this.#spans.addRecord(record, bytes);
  }

  /**
   * Checks that no entries are missing between the snapshot and the log. The last log record names the snapshot that
   * was on disk when the record was written. Either the latest intact snapshot or the log must reach that snapshot's
   * index. The log must also continue from the intact snapshot without a gap.
   */
  #checkCoverage(): void {
    const { snapshot: needed, entries } = this.#replay;
    const base = this.#snapshot?.meta ?? LOG_START;
    const [first] = selectEntriesAfter(base, entries);
    const hasGap = first !== undefined && first.index !== base.index + 1;
    const isCovered =
      base.index >= needed.index ||
      entries.some(({ index, term }) => index === needed.index && term === needed.term);
    if (isCovered && !hasGap) return;
    const index = hasGap ? first.index - 1 : needed.index;
    const damaged = this.#warnings.at(-1);
    const prefix = `the snapshot that covers entries up to ${index} is `;
    this.#addProblem(
      damaged?.file ?? 'snapshot-*',
      0,
      damaged === undefined ? `${prefix}missing` : `${prefix}damaged: ${damaged.what}`,
    );
  }

  /**
   * A crash between writing a snapshot and its log record can leave a snapshot with a higher term than the log. This
   * voter cannot have voted in that term, or the log would contain the vote.
   */
  #computeTermAndVote(): { term: Term; vote: NodeId | null } {
    const { term, vote } = this.#replay;
    const snapshotTerm = this.#snapshot?.meta.term ?? 0;
    return snapshotTerm > term ? { term: snapshotTerm, vote: null } : { term, vote };
  }

  #addProblem(file: string, offset: number, description: string): void {
    this.#problems.push({ file, offset, what: description });
  }
}
