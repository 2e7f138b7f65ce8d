/**
 * Appends records to the Raft log, which is a series of files called segments. Each record is durable before the next
 * one starts.
 */

import type { LogIndex } from '../../raft/log-entry.ts';
import { type Disk, type DiskFile, writeAll } from './disk.ts';
import { formatSegmentName } from './file-names.ts';
import { RECORD_HEADER_BYTES } from './frame.ts';
import { encodeRecord, type LogRecord } from './log-record.ts';
import { findPlacement } from './log-replay.ts';
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES } from './segment.ts';
import type { SegmentSpans } from './segment-spans.ts';
import { StorageError } from './storage-error.ts';
import type { StorageLimits } from './storage-limits.ts';

export interface LogTail {
  readonly disk: Disk;
  readonly limits: StorageLimits;
  readonly spans: SegmentSpans;
  /** The segment being appended to. Its last record has the number `nextNumber - 1`. */
  readonly file: DiskFile;
  readonly nextNumber: number;
  /** The index of the last entry, or 0. */
  readonly lastIndex: LogIndex;
}

export class LogWriter {
  readonly #disk: Disk;
  readonly #limits: StorageLimits;
  readonly #segmentSpans: SegmentSpans;
  #file: DiskFile;
  #nextNumber: number;
  #lastIndex: LogIndex;

  constructor({ disk, limits, spans, file, nextNumber, lastIndex }: LogTail) {
    this.#disk = disk;
    this.#limits = limits;
    this.#segmentSpans = spans;
    this.#file = file;
    this.#nextNumber = nextNumber;
    this.#lastIndex = lastIndex;
  }

  /**
   * Resolves once the record is durable. `availableBytes` is how much the directory may still grow. Do not append after
   * a failure, because the file may end in a partial record.
   */
  async append(record: LogRecord, availableBytes: number): Promise<void> {
    const lastIndex = this.#validateRecord(record);
    const bytes = encodeRecord(record, this.#nextNumber);
    this.#checkSize(bytes.length, availableBytes);
    const size = this.#segmentSpans.active?.bytes ?? 0;
    const isFull = size + bytes.length > this.#limits.segmentBytesMax;
    if (isFull && size > SEGMENT_HEADER_BYTES) await this.#startSegment(bytes);
    else {
      await writeAll(this.#file, bytes, size);
      await this.#file.sync();
    }
    this.#nextNumber++;
    this.#lastIndex = lastIndex;
    this.#segmentSpans.addRecord(record, bytes.length);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Starts a segment with its first record. Syncs the directory too, or a crash could lose the file. */
  async #startSegment(firstRecord: Uint8Array): Promise<void> {
    const name = formatSegmentName(this.#nextNumber);
    const header = encodeSegmentHeader(this.#nextNumber);
    const file = await this.#disk.create(name);
    const previousFile = this.#file;
    this.#file = file;
    await previousFile.close();
    await writeAll(file, Buffer.concat([header, firstRecord]), 0);
    await file.sync();
    await this.#disk.syncDirectory();
    this.#segmentSpans.addSegment(name);
  }

  /** Returns the log's last index once the record is applied. Throws if LogReplay would reject the record. */
  #validateRecord(record: LogRecord): LogIndex {
    const { truncateFrom, entries } = record;
    const last = Math.min(this.#lastIndex, (truncateFrom ?? Infinity) - 1);
    const first = entries[0]?.index ?? 0;
    const isContiguous = entries.every(({ index }, i) => index === first + i);
    // If the log is empty, the entries must not leave a gap after the snapshot. LogReplay does not check this.
    const isValidStart = last > 0 || first <= record.snapshot.index + 1;
    if (!isContiguous || !isValidStart || findPlacement(record, last) === 'invalid') {
      const message = `cannot append entries at index ${first}: they are not contiguous with the log, which ends at ${last}`;
      throw new StorageError('misuse', message);
    }
    return entries.at(-1)?.index ?? last;
  }

  #checkSize(bytes: number, availableBytes: number): void {
    const { recordBytesMax, directoryBytesMax } = this.#limits;
    if (bytes - RECORD_HEADER_BYTES > recordBytesMax) {
      throw new StorageError(
        'too-large',
        `cannot write a log record of ${bytes} bytes: the limit is ${recordBytesMax}`,
      );
    }
    if (bytes + SEGMENT_HEADER_BYTES > availableBytes) {
      throw new StorageError(
        'too-large',
        `the Raft directory would exceed its limit of ${directoryBytesMax} bytes because no recent ` +
          'snapshot freed space. Restart the voter to compact the log.',
      );
    }
  }
}
