/**
 * An in-memory model of a voter's disk, and a generator of realistic persists: terms, votes, appends, truncations and
 * snapshots.
 */
import type { Persist } from '../../../../../src/quota/raft/effect.ts';
import {
  LOG_START,
  type LogIndex,
  type NodeId,
  type Position,
  type RaftEntry,
  type Term,
} from '../../../../../src/quota/raft/log-entry.ts';
import type { RestoredState } from '../../../../../src/quota/raft/restored-state.ts';
import { selectEntriesAfter } from '../../../../../src/quota/raft/restored-state.ts';
import { createSnapshot, type Snapshot } from '../../../../../src/quota/raft/snapshot.ts';

export class VoterModel implements RestoredState {
  term: Term = 0;
  vote: NodeId | null = null;
  snapshot: Snapshot | null = null;
  entries: RaftEntry[] = [];

  static of({ term, vote, snapshot, entries }: RestoredState): VoterModel {
    return Object.assign(new VoterModel(), { term, vote, snapshot, entries: [...entries] });
  }

  /** Returns the state after the whole persist, or after only its snapshot. */
  after(persist: Persist, part: 'snapshot' | 'all' = 'all'): VoterModel {
    const next = VoterModel.of(this);
    const { term, vote, snapshot, truncateFrom, entries } = persist;
    if (snapshot !== null) next.snapshot = snapshot;
    if (part === 'snapshot') return next;
    if (truncateFrom !== null)
      next.entries = next.entries.filter((entry) => entry.index < truncateFrom);
    next.entries.push(...entries);
    return Object.assign(next, { term, vote });
  }

  get last(): Position {
    return selectEntriesAfter(this.base, this.entries).at(-1) ?? this.base;
  }

  get base(): Position {
    return this.snapshot?.meta ?? LOG_START;
  }
}

/** Formats the state that matters to Raft, for comparison. */
export function formatState({ term, vote, snapshot, entries }: RestoredState): string {
  const base = snapshot?.meta ?? LOG_START;
  // A snapshot with a higher term than the log implies that term, with no vote.
  const hardState = base.term > term ? `${base.term} null` : `${term} ${vote}`;
  const log = selectEntriesAfter(base, entries).map(
    ({ index, term: entryTerm, payload }) =>
      `${index}/${entryTerm}:${payload && Buffer.from(payload).toString('base64')}`,
  );
  return `term ${hardState} snapshot ${base.index}/${base.term} log ${log.join(' ')}`;
}

export interface PersistSource {
  readonly random: (n: number) => number;
  /** Increments so that entries are distinct. */
  count: number;
}

const PAYLOAD_SIZES: readonly number[] = [0, 1, 7, 40, 511, 700, 1600];

/** Generates a persist that is valid after `state`. */
export function nextPersist(state: VoterModel, source: PersistSource): Persist {
  const { random } = source;
  const base: Persist = {
    kind: 'persist',
    sequence: ++source.count,
    ...pickTermAndVote(state, source),
    snapshot: null,
    truncateFrom: null,
    entries: [],
  };
  const kind = random(10);
  if (kind < 1) return base;
  if (kind < 2) return generateLeaderSnapshot(state, base, source);
  if (kind < 4) return { ...generateLocalSnapshot(state, base, source) };
  const truncateFrom = kind < 6 ? pickTruncationIndex(state, source) : null;
  const last = truncateFrom === null ? state.last : findPositionBefore(state, truncateFrom);
  return { ...base, truncateFrom, entries: generateEntries(last, base.term, source) };
}

function pickTermAndVote(
  { term, vote, base }: VoterModel,
  { random }: PersistSource,
): Pick<Persist, 'term' | 'vote'> {
  const currentTerm = Math.max(term, base.term);
  if (currentTerm > 0 && random(4) > 0)
    return { term: currentTerm, vote: currentTerm === term ? vote : null };
  return { term: currentTerm + 1 + random(2), vote: [null, 'a', 'b'][random(3)] ?? null };
}

function generateEntries({ index }: Position, term: Term, source: PersistSource): RaftEntry[] {
  return Array.from({ length: source.random(5) }, (_, i) => ({
    index: index + 1 + i,
    term,
    payload: generatePayload(source),
  }));
}

function generatePayload(source: PersistSource): Uint8Array | null {
  const sizeIndex = source.random(PAYLOAD_SIZES.length + 1);
  const size = PAYLOAD_SIZES[sizeIndex];
  if (size === undefined) return null;
  const payload = new Uint8Array(size);
  // Some payloads are zeros, like a lost sector.
  if (source.random(3) > 0) payload.fill(++source.count % 256);
  return payload;
}

/** Picks an index after the snapshot to truncate from. */
function pickTruncationIndex(state: VoterModel, { random }: PersistSource): LogIndex | null {
  const entryCount = state.last.index - state.base.index;
  return entryCount === 0 ? null : state.base.index + 1 + random(entryCount);
}

function findPositionBefore(state: VoterModel, index: LogIndex): Position {
  return state.entries.find((entry) => entry.index === index - 1) ?? state.base;
}

/** Generates a locally created snapshot, sometimes with new entries. */
function generateLocalSnapshot(
  state: VoterModel,
  persist: Persist,
  source: PersistSource,
): Persist {
  const liveEntries = selectEntriesAfter(state.base, state.entries);
  const position = liveEntries[source.random(liveEntries.length)];
  const snapshot = position === undefined ? null : createSnapshot(position, generateBytes(source));
  const entries = source.random(2) === 0 ? [] : generateEntries(state.last, persist.term, source);
  return { ...persist, snapshot, entries };
}

/** Generates a leader's snapshot, which may extend past the log or conflict with it. */
function generateLeaderSnapshot(
  state: VoterModel,
  persist: Persist,
  source: PersistSource,
): Persist {
  const index = state.base.index + 1 + source.random(6);
  const position = { index, term: persist.term };
  const entries = source.random(2) === 0 ? [] : generateEntries(position, persist.term, source);
  const truncateFrom = state.base.index + 1;
  return {
    ...persist,
    snapshot: createSnapshot(position, generateBytes(source)),
    truncateFrom,
    entries,
  };
}

function generateBytes({ random }: PersistSource): Uint8Array {
  return new Uint8Array(random(1200)).fill(random(3));
}
