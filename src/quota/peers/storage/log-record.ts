/**
 * A log record holds the data of one `RaftStorage.persist` call, and is written atomically. Every record repeats the
 * term, vote and snapshot position, so an earlier record can be deleted once a snapshot covers its entries.
 */
import { ByteReader, ByteWriter } from '../../ledger/bytes.ts';
import type { LogIndex, NodeId, Position, RaftEntry, Term } from '../../raft/log-entry.ts';
import { RECORD_HEADER_BYTES, writeFrameHeader } from './frame.ts';

export interface LogRecord {
  readonly term: Term;
  readonly vote: NodeId | null;
  /** The latest durable snapshot, or LOG_START. */
  readonly snapshot: Position;
  /** Entries from this index on are deleted before `entries` are appended. Null deletes nothing. */
  readonly truncateFrom: LogIndex | null;
  /** The indexes must be consecutive. */
  readonly entries: readonly RaftEntry[];
}

/** Returns the encoded record with its frame header. `number` is the record's sequence number in the log. */
export function encodeRecord(record: LogRecord, number: number): Uint8Array {
  const { term, vote, snapshot, truncateFrom, entries } = record;
  const writer = new ByteWriter(RECORD_HEADER_BYTES);
  writer.number(term).text(vote ?? '');
  writer.number(snapshot.index).number(snapshot.term);
  writer.number(truncateFrom ?? 0).number(entries[0]?.index ?? 0);
  writer.number(entries.length);
  for (const entry of entries) {
    // The stored size is the payload length plus 1. Size 0 is reserved for a no-op entry, whose payload is null.
    writer.number(entry.term).number(entry.payload === null ? 0 : entry.payload.length + 1);
    if (entry.payload !== null) writer.raw(entry.payload);
  }
  return writeFrameHeader(writer.finish(), number);
}

/** The returned payloads are views into `bytes`. Throws MalformedBytes if the record is invalid. */
export function decodeRecord(bytes: Uint8Array): LogRecord {
  const reader = new ByteReader(bytes);
  const term = reader.number();
  const vote = reader.text();
  const snapshot = { index: reader.number(), term: reader.number() };
  const truncateFrom = reader.number();
  const firstIndex = reader.number();
  const count = reader.number();
  const entries: RaftEntry[] = [];
  for (let i = 0; i < count; i++) entries.push(decodeEntry(reader, firstIndex + i));
  reader.end();
  return {
    term,
    vote: vote === '' ? null : vote,
    snapshot,
    truncateFrom: truncateFrom === 0 ? null : truncateFrom,
    entries,
  };
}

function decodeEntry(reader: ByteReader, index: LogIndex): RaftEntry {
  const term = reader.number();
  const size = reader.number();
  return { index, term, payload: size === 0 ? null : reader.raw(size - 1) };
}
