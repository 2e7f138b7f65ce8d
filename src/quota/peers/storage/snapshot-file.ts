/**
 * A snapshot file has a header (magic, index, term, size, data checksum, header CRC) followed by the data. It is
 * written atomically, so a crash cannot leave it incomplete.
 */
import { crc32 } from 'node:zlib';
import type { Invalid } from '../../../core/error-text.ts';
import { LOG_START, type LogIndex, type Position } from '../../raft/log-entry.ts';
import type { Snapshot, SnapshotMeta } from '../../raft/snapshot.ts';
import { type Disk, writeFileAtomically } from './disk.ts';
import { formatSnapshotName } from './file-names.ts';
import { SNAPSHOTS_RETAINED } from './storage-limits.ts';

const MAGIC = new TextEncoder().encode('weirsnp1');
const CHECKSUMMED_BYTES = 36;
const SNAPSHOT_HEADER_BYTES = 40;

interface SnapshotFile {
  readonly name: string;
  readonly bytes: number;
}

export interface SnapshotSummary {
  readonly name: string;
  readonly bytes: number;
  /** Null if the file is corrupt. */
  readonly meta: SnapshotMeta | null;
}

export function encodeSnapshot({ meta, bytes }: Snapshot): Uint8Array {
  const file = new Uint8Array(SNAPSHOT_HEADER_BYTES + bytes.length);
  const view = new DataView(file.buffer);
  file.set(MAGIC);
  view.setBigUint64(8, BigInt(meta.index));
  view.setBigUint64(16, BigInt(meta.term));
  view.setBigUint64(24, BigInt(meta.size));
  view.setUint32(32, meta.checksum);
  view.setUint32(CHECKSUMMED_BYTES, crc32(file.subarray(0, CHECKSUMMED_BYTES)));
  file.set(bytes, SNAPSHOT_HEADER_BYTES);
  return file;
}

/** The bytes of the returned snapshot are a view into `file`, not a copy. */
export function decodeSnapshot(file: Uint8Array): Snapshot | Invalid {
  if (file.length < SNAPSHOT_HEADER_BYTES) return { problem: 'the file ends within its header' };
  const view = new DataView(file.buffer, file.byteOffset, file.byteLength);
  const hasMagic = MAGIC.every((byte, i) => file[i] === byte);
  if (
    !hasMagic ||
    crc32(file.subarray(0, CHECKSUMMED_BYTES)) !== view.getUint32(CHECKSUMMED_BYTES)
  ) {
    return { problem: 'the header fails its checksum' };
  }
  const readNumber = (offset: number): number => Number(view.getBigUint64(offset));
  const meta = {
    index: readNumber(8),
    term: readNumber(16),
    size: readNumber(24),
    checksum: view.getUint32(32),
  };
  const snapshot = { meta, bytes: file.subarray(SNAPSHOT_HEADER_BYTES) };
  const isIntact = meta.size === snapshot.bytes.length && meta.checksum === crc32(snapshot.bytes);
  return isIntact ? snapshot : { problem: 'the data fails its checksum' };
}

/** Manages a voter's snapshot files: the latest, and the previous one as a fallback. */
export class SnapshotFiles {
  readonly #disk: Disk;
  /** In deletion order: corrupt files, then oldest first. */
  #files: readonly SnapshotFile[];
  #latest: Position;

  constructor(disk: Disk, summaries: readonly SnapshotSummary[], latest: Position | null) {
    this.#disk = disk;
    this.#files = summaries.toSorted((a, b) => Number(a.meta !== null) - Number(b.meta !== null));
    this.#latest = latest ?? LOG_START;
  }

  /** The latest durable snapshot, or LOG_START. */
  get latest(): Position {
    return this.#latest;
  }

  get bytes(): number {
    return this.#files.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Resolves once the snapshot is durable. Older snapshots stay until `removeOld`. */
  async write(snapshot: Snapshot): Promise<void> {
    const { index, term } = snapshot.meta;
    const bytes = encodeSnapshot(snapshot);
    const name = formatSnapshotName(index);
    const file = await writeFileAtomically(this.#disk, name, bytes);
    await file.close();
    const others = this.#files.filter((existing) => existing.name !== name);
    this.#files = [...others, { name, bytes: bytes.length }];
    this.#latest = { index, term };
  }

  covers(through: LogIndex): boolean {
    return through <= this.#latest.index;
  }

  async removeOld(): Promise<void> {
    for (const { name } of this.#files.slice(0, -SNAPSHOTS_RETAINED)) {
      await this.#disk.remove(name);
      this.#files = this.#files.filter((existing) => existing.name !== name);
    }
  }
}
