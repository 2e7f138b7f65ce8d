/** A node's configuration, validated when the node is created. */
import type { DurationMs } from '../../core/time.ts';
import type { NodeId } from './log-entry.ts';

export interface RaftOptions {
  readonly id: NodeId;
  /** Must not be empty. Messages from other clusters are dropped. */
  readonly clusterId: string;
  /** A nonnegative integer that increases with every process start. Peers drop messages from earlier incarnations. */
  readonly incarnation: number;
  /** All 1, 3 or 5 voters, including this one. The list is fixed and identical on every voter. */
  readonly voters: readonly NodeId[];
  /**
   * The election timeout T, from 10 to 60,000 ms. It must far exceed a round trip plus an fsync (Raft thesis, 3.9).
   * Followers start an election after T to 2T (3.4). A leader sends heartbeats every T/10 and steps down after T
   * without a quorum.
   */
  readonly electionTimeoutMs: DurationMs;
  readonly limits: RaftLimits;
}

/** Size limits of a Raft node. Entry sizes are measured with `computeEntryBytes`. */
export interface RaftLimits {
  /** The maximum size of one command. */
  readonly payloadBytesMax: number;
  /** The maximum size of the entries in one append. A single larger entry is sent alone. */
  readonly appendBytesMax: number;
  /** The maximum number of unacknowledged appends per follower, excluding heartbeats (10.2.2). */
  readonly inFlightMax: number;
  /** A leader rejects proposals while its uncommitted entries would exceed this size. */
  readonly uncommittedBytesMax: number;
  /**
   * The maximum size of the in-memory log. A node with a full log rejects proposals and entries until it takes a
   * snapshot. The log can exceed this size only by its uncommitted entries: `uncommittedBytesMax` plus one no-op per
   * term.
   */
  readonly logBytesMax: number;
  readonly snapshotBytesMax: number;
  readonly chunkBytesMax: number;
  /** The maximum number of messages that wait for a disk write. Further messages are dropped, which Raft tolerates. */
  readonly heldMax: number;
}

export const RAFT_LIMITS: RaftLimits = {
  payloadBytesMax: 64 * 1024,
  appendBytesMax: 256 * 1024,
  inFlightMax: 16,
  uncommittedBytesMax: 4 * 1024 * 1024,
  logBytesMax: 64 * 1024 * 1024,
  snapshotBytesMax: 16 * 1024 * 1024,
  chunkBytesMax: 64 * 1024,
  heldMax: 1024,
};

const VOTER_COUNTS: readonly number[] = [1, 3, 5];
const ELECTION_MS_MIN = 10;
const ELECTION_MS_MAX = 60_000;

/** Throws a RangeError that names the first invalid option. */
export function assertOptions(options: RaftOptions): void {
  const { id, clusterId, incarnation, voters, electionTimeoutMs: timeout } = options;
  if (!VOTER_COUNTS.includes(voters.length)) {
    throw new RangeError(`invalid voter list: expected 1, 3 or 5 voters, got ${voters.length}`);
  }
  if (new Set(voters).size < voters.length)
    throw new RangeError('invalid voter list: duplicate voter ID');
  if (!voters.includes(id)) throw new RangeError(`node ${id} is not one of the voters`);
  if (clusterId === '') throw new RangeError('the cluster ID must not be empty');
  if (!isNonNegativeInteger(incarnation))
    throw new RangeError(`invalid incarnation ${incarnation}: expected a nonnegative integer`);
  if (!(timeout >= ELECTION_MS_MIN && timeout <= ELECTION_MS_MAX)) {
    throw new RangeError(`invalid election timeout of ${timeout} ms: expected 10 to 60,000 ms`);
  }
  for (const [name, value] of Object.entries(options.limits)) {
    if (!isNonNegativeInteger(value) || value < 1)
      throw new RangeError(`Raft limit ${name} is ${value}: expected a positive integer`);
  }
}

/** Indexes, terms, rounds and sizes must be nonnegative safe integers. */
export function isNonNegativeInteger(value: unknown): boolean {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}
