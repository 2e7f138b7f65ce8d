/**
 * The queue of groups that wait for a Redis call, oldest first. The groups of one `charge` call form one entry, so that
 * its listener is called once. An entry too large for one Redis call is split, and its listener is called after the
 * last piece.
 */
import type { CallTimeout } from '../../core/call-timeout.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type {
  Charge,
  ChargeGroup,
  ChargeListener,
  StoreFailure,
} from '../../limiter/counter-store.ts';
import type { DeferredOutcome } from '../deferred-outcome.ts';
import { hasPriority } from '../groups.ts';
import { computeGroupDeadline } from './group-deadline.ts';
import { QUEUED_CHARACTERS_PER_GROUP } from './redis-options.ts';

export interface QueuedCharges {
  readonly groups: readonly ChargeGroup[];
  readonly listener: ChargeListener;
  readonly deadline: MonotonicMs;
  /** True if the callers allow less than SHORT_DEADLINE_RATIO of the store's timeout. */
  readonly hasShortDeadline: boolean;
  /**
   * Set if the deadline passes while the call is in flight. Each element later reports whether Redis applied one group.
   */
  deferredOutcomes: DeferredOutcome[] | null;
  readonly charges: number;
  /** The UTF-16 length of the keys, plus CHARGE_OVERHEAD_CHARACTERS per charge. */
  readonly characters: number;
}

export interface CallBounds {
  readonly chargesPerCallMax: number;
  readonly charactersPerCallMax: number;
}

/** Estimates the memory that a charge needs besides its key: the object, its script arguments and its reply. */
const CHARGE_OVERHEAD_CHARACTERS = 128;
/** If a caller's deadline is below this fraction of the store's timeout, missing it does not mean Redis is slow. */
const SHORT_DEADLINE_RATIO = 0.5;
/** The array is compacted only after this many entries have been dequeued. */
const COMPACT_THRESHOLD = 1024;

/** The fraction of the queue's capacity that is reserved for refunds and critical rules. */
const RESERVED_RATIO = 0.1;

export class ChargeQueue {
  /** The slots before `#head` are cleared, so that they do not keep finished requests in memory. */
  #entries: (QueuedCharges | undefined)[] = [];
  /** The index of the oldest entry still queued. */
  #head = 0;
  #groups = 0;
  #groupsHighWater = 0;
  #charges = 0;
  #characters = 0;
  /** A lower bound on the deadlines of the queued entries. */
  #earliestDeadline: MonotonicMs = Infinity;

  get groups(): number {
    return this.#groups;
  }

  get charges(): number {
    return this.#charges;
  }

  get characters(): number {
    return this.#characters;
  }

  get groupsHighWater(): number {
    return this.#groupsHighWater;
  }

  /** Infinity if the queue is empty. */
  get earliestDeadline(): MonotonicMs {
    return this.#groups === 0 ? Infinity : this.#earliestDeadline;
  }

  push(entry: QueuedCharges): void {
    this.#earliestDeadline = Math.min(this.earliestDeadline, entry.deadline);
    this.#entries.push(entry);
    this.#groups += entry.groups.length;
    this.#charges += entry.charges;
    this.#characters += entry.characters;
    if (this.#groups > this.#groupsHighWater) this.#groupsHighWater = this.#groups;
  }

  peek(): QueuedCharges | undefined {
    return this.#entries[this.#head];
  }

  /** Removes and returns the entries whose deadline has passed, oldest first. */
  takeExpired(now: MonotonicMs): QueuedCharges[] {
    if (now < this.earliestDeadline) return [];
    const waiting = this.#entries.slice(this.#head) as QueuedCharges[];
    const expired = waiting.filter(({ deadline }) => deadline <= now);
    const remaining = waiting.filter(({ deadline }) => deadline > now);
    this.#entries = remaining;
    this.#head = 0;
    this.#earliestDeadline = remaining.reduce(
      (earliest, entry) => Math.min(earliest, entry.deadline),
      Infinity,
    );
    for (const { groups, charges, characters } of expired) {
      this.#charges -= charges;
      this.#groups -= groups.length;
      this.#characters -= characters;
    }
    return expired;
  }

  /** Removes and returns the oldest entry. The queue must not be empty. */
  shift(): QueuedCharges {
    const entry = this.#entries[this.#head] as QueuedCharges;
    this.#entries[this.#head] = undefined;
    this.#head += 1;
    this.#groups -= entry.groups.length;
    this.#charges -= entry.charges;
    this.#characters -= entry.characters;
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head > COMPACT_THRESHOLD && this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
    return entry;
  }
}

export function createEntry(
  groups: readonly ChargeGroup[],
  listener: ChargeListener,
  { now, timeoutMs }: { readonly now: MonotonicMs; readonly timeoutMs: DurationMs },
  groupTimeout: CallTimeout = { timeoutMs },
): QueuedCharges {
  let deadline = Infinity;
  let charges = 0;
  let characters = 0;
  for (let index = 0; index < groups.length; index += 1) {
    const group = groups[index] as ChargeGroup;
    const groupCharges = group.charges;
    deadline = Math.min(deadline, computeGroupDeadline(group, now, groupTimeout));
    charges += groupCharges.length;
    for (let chargeIndex = 0; chargeIndex < groupCharges.length; chargeIndex += 1)
      characters += countCharacters(groupCharges[chargeIndex] as Charge);
  }
  const hasShortDeadline = deadline - now < timeoutMs * SHORT_DEADLINE_RATIO;
  return {
    groups,
    listener,
    deadline,
    hasShortDeadline,
    deferredOutcomes: null,
    charges,
    characters,
  };
}

function countCharacters({ key }: Charge): number {
  return key.length + CHARGE_OVERHEAD_CHARACTERS;
}

export function setGroupFailures({ groups }: QueuedCharges, failure: StoreFailure | null): void {
  for (const group of groups) group.failure = failure;
}

/**
 * Splits an entry into entries within the bounds, without splitting any group. The original listener is called when the
 * last of them completes.
 */
export function splitEntry(entry: QueuedCharges, bounds: CallBounds): QueuedCharges[] {
  const slices: Slice[] = [];
  let slice: Slice | undefined;
  for (const group of entry.groups) {
    const charges = group.charges.length;
    const characters = group.charges.reduce((sum, charge) => sum + countCharacters(charge), 0);
    if (slice === undefined || !hasCapacity(slice, { charges, characters }, bounds)) {
      slice = { groups: [], charges: 0, characters: 0 };
      slices.push(slice);
    }
    slice.groups.push(group);
    slice.charges += charges;
    slice.characters += characters;
  }
  let pendingCount = slices.length;
  const listener = {
    onComplete: () => {
      pendingCount -= 1;
      if (pendingCount === 0) entry.listener.onComplete(entry.groups);
    },
  };
  return slices.map((sliced) => ({ ...entry, ...sliced, listener }));
}

interface Slice {
  readonly groups: ChargeGroup[];
  charges: number;
  characters: number;
}

function hasCapacity(
  slice: Slice,
  addition: Pick<Slice, 'charges' | 'characters'>,
  bounds: CallBounds,
): boolean {
  return (
    slice.charges === 0 ||
    (slice.charges + addition.charges <= bounds.chargesPerCallMax &&
      slice.characters + addition.characters <= bounds.charactersPerCallMax)
  );
}

export class QueueBounds {
  readonly #groupsMax: number;
  /** Above this size, the queue accepts only refunds and critical rules. */
  readonly #unreservedMax: number;
  readonly charactersMax: number;

  constructor(groupsMax: number) {
    this.#groupsMax = groupsMax;
    this.#unreservedMax = Math.ceil(groupsMax * (1 - RESERVED_RATIO));
    this.charactersMax = groupsMax * QUEUED_CHARACTERS_PER_GROUP;
  }

  /** Returns the bound that the entry would exceed, or null if it can be queued. */
  findExceededBound(
    queue: ChargeQueue,
    { groups, characters }: QueuedCharges,
  ): 'overloaded' | 'tooLong' | null {
    const queued = queue.groups + groups.length;
    if (queued > this.#unreservedMax && (queued > this.#groupsMax || !hasPriority(groups))) {
      return 'overloaded';
    }
    // An empty queue accepts a request of any length, because Weir's listeners already cap request size.
    const isTooLong = queue.characters + characters > this.charactersMax;
    return isTooLong && queue.groups > 0 ? 'tooLong' : null;
  }
}
