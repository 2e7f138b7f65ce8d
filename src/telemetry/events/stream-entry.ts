/**
 * The keys and entries of the Redis Streams that hold events. Replies are validated, because a Redis proxy may return
 * them in another shape.
 */
import type { EventKind } from '../../core/events/event.ts';

export interface StreamEntry {
  readonly kind: EventKind;
  readonly id: string;
  /** Alternating names and values. Null if the entry was trimmed before it was acknowledged. */
  readonly fields: readonly string[] | null;
}

export interface NamedStream {
  readonly kind: EventKind;
  readonly key: string;
}

export type EntryRef = Pick<StreamEntry, 'kind' | 'id'>;

export interface EntryReader {
  /** Resolves to an empty array if there are no new entries. */
  read(): Promise<readonly StreamEntry[]>;
  /** Call after a failure, so that entries that may have been missed are read again. */
  rewind(): void;
  acknowledge(entries: readonly EntryRef[]): Promise<void>;
}

export interface EventKeys {
  readonly streams: Readonly<Record<EventKind, string>>;
  /** This key holds the highest Raft term among the events written so far. Events from lower terms are dropped. A group's ID is appended to it. */
  readonly fence: string;
}

/** Parses an XREAD or XREADGROUP reply, which is null if there are no new entries. Throws if it is malformed. */
export function parseReadReply(reply: unknown, streams: readonly NamedStream[]): StreamEntry[] {
  if (reply === null) return [];
  return expectArray(reply).flatMap((item) => {
    const [key, entries] = expectArray(item);
    const stream = streams.find((candidate) => candidate.key === key);
    if (stream === undefined) throw createReplyError();
    return parseEntries(entries, stream.kind);
  });
}

/** Skips deleted entries, which appear as null in the reply. */
export function parseEntries(reply: unknown, kind: EventKind): StreamEntry[] {
  return expectArray(reply)
    .filter((item) => item !== null)
    .map((item) => {
      const [id, fields] = expectArray(item);
      if (typeof id !== 'string') throw createReplyError();
      return { kind, id, fields: fields === null ? null : expectArray(fields).map(String) };
    });
}

export function expectArray(value: unknown): unknown[] {
  if (Array.isArray(value)) return value;
  throw createReplyError();
}

function createReplyError(): Error {
  return new Error('invalid reply to a Redis stream command');
}

/**
 * In Redis Cluster the keys share a hash tag, so that one script can use them all. The fence key includes `clusterId`,
 * because each Raft cluster numbers its terms separately.
 */
export function buildEventKeys(stream: string, clusterId: string, isCluster: boolean): EventKeys {
  const name = isCluster ? `{${stream}}` : stream;
  return {
    streams: { audit: name, abuse: `${name}:abuse` },
    fence: `${name}:term:${clusterId}`,
  };
}
