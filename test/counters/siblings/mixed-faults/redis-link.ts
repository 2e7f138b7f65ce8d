/**
 * A simulated Redis, and one replica's connection to it. The timeouts and the calls in flight follow RedisCounterStore.
 * Counters follow the memory store, which the contract tests compare with the scripts. Needs fake timers.
 */
import { DeferredOutcome } from '../../../../src/counters/deferred-outcome.ts';
import { IGNORE_RESULT, isDependent, simulateCharges } from '../../../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../../../src/counters/memory/memory-counter-store.ts';
import type { CallRoute } from '../../../../src/counters/redis/call-route.ts';
import type { BatchOutcome } from '../../../../src/counters/redis/charge-batch.ts';
import { computeGroupDeadline } from '../../../../src/counters/redis/group-deadline.ts';
import { WriteRefusals } from '../../../../src/counters/redis/write-refusals.ts';
import {
  type Charge,
  type ChargeGroup,
  type ChargeListener,
  ChargePolicy,
  type CounterStore,
  type StoreFailure,
} from '../../../../src/limiter/counter-store.ts';
import { UNAVAILABLE } from '../../guarded/failing-store.ts';

const TIMEOUT = { timeoutMs: 10, isAutoTimeout: true };
const CALLS_MAX = 4;
const CALL_INTERVAL_MS = 2;
const SILENCE_MS_MAX = 750;
const STALL_MS_MIN = 10;
const ROUTE = { shard: 0 } as CallRoute;
const TIMED_OUT: StoreFailure = { code: 'timeout', text: 'no reply in time' };
const FULL: StoreFailure = { code: 'refused', text: 'OOM' };

export class SimulatedRedis {
  state: 'up' | 'down' | 'stalled' | 'full' = 'up';
  readonly memory = new MemoryCounterStore({ now: () => Date.now() });

  /** Returns a copy of the group with the readings, because the sender may have given up on the original. */
  serve(group: ChargeGroup): ChargeGroup {
    const copy = copyGroup(group);
    if (this.state === 'full' && this.#needsWrite(group)) copy.failure = FULL;
    else this.memory.charge([copy], IGNORE_RESULT);
    return copy;
  }

  #needsWrite(group: ChargeGroup): boolean {
    const reads = copyGroup(group, { hits: 0 });
    this.memory.charge([reads], IGNORE_RESULT);
    const counts = reads.charges.map(({ before }) => before);
    const isRejected =
      group.policy === ChargePolicy.ALL_OR_NOTHING &&
      simulateCharges(group.charges, counts).some(({ isOver }) => isOver);
    return group.charges.some(({ hits, isRefund }, index) =>
      isRefund ? counts[index]! > 0 : hits > 0 && !isRejected,
    );
  }
}

/** Redis finds a counter by its whole key, which is all that a replay sends. */
function copyGroup({ charges, policy, requestId }: ChargeGroup, fields = {}): ChargeGroup {
  const copies = charges.map((charge) => ({ ...charge, scope: '', suffix: '', ...fields }));
  return { charges: copies, policy, requestId, deadlineMs: 0, failure: null };
}

/** The groups of one `charge`. */
interface Entry {
  readonly groups: readonly ChargeGroup[];
  readonly listener: ChargeListener;
  readonly deadline: number;
  /** Set once Redis has run the entry in time. */
  served?: readonly ChargeGroup[];
  /** Set if the sender has given up after sending the entry. */
  outcomes?: readonly DeferredOutcome[];
}

interface Call {
  readonly entries: readonly Entry[];
  readonly sentAt: number;
  readonly siblingBatches: number;
  /** Redis's state when it read the call. */
  readIn?: SimulatedRedis['state'];
}

export interface LinkOptions {
  readonly redis: SimulatedRedis;
  readonly drawReconnectMs: () => number;
  readonly countSiblingBatches: () => number;
  readonly onStall: (ms: number) => void;
}

export class RedisLink implements CounterStore {
  readonly name = 'simulated';
  isHealthy = false;
  /** The network drops this replica's packets to Redis. */
  isCutOff = false;
  readonly #options: LinkOptions;
  readonly #listeners: ((isHealthy: boolean) => void)[] = [];
  readonly #refusals = new WriteRefusals();
  #queue: Entry[] = [];
  #calls: Call[] = [];
  /** The entries whose reply was lost with its connection. */
  #lost: Entry[] = [];
  #roundTripMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #reconnectTimer: NodeJS.Timeout | undefined;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#connect();
  }

  get isIdle(): boolean {
    return this.#queue.length + this.#calls.length === 0;
  }

  /** Whether Redis would reply right now. */
  get isAnswered(): boolean {
    return !this.isCutOff && ['up', 'full'].includes(this.#options.redis.state);
  }

  /** Returns the writes that Redis has not applied, although the replica must assume that it may have. */
  listUnappliedInDoubt(): Charge[] {
    return [...this.#lost, ...this.#calls.flatMap(({ entries }) => entries)]
      .flatMap(({ groups, served }) => groups.filter((_, at) => served?.[at]?.failure !== null))
      .flatMap(({ charges }) => charges);
  }

  async start(): Promise<void> {}

  async close(): Promise<void> {
    clearTimeout(this.#timer);
    clearTimeout(this.#reconnectTimer);
  }

  onHealth(listener: (isHealthy: boolean) => void): void {
    this.#listeners.push(listener);
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const deadline = computeGroupDeadline(groups[0]!, Date.now(), TIMEOUT);
    const entry = { groups, listener, deadline };
    if (!this.isHealthy) return fail(entry, UNAVAILABLE);
    this.#queue.push(entry);
    this.#wake();
  }

  drop(): void {
    if (!this.isHealthy) return;
    const [sent, queued] = [this.#calls.flatMap(({ entries }) => entries), this.#queue];
    [this.#calls, this.#queue] = [[], []];
    this.#lost.push(...sent);
    this.#setHealth(false);
    for (const entry of sent) abandon(entry, UNAVAILABLE);
    for (const entry of queued) fail(entry, UNAVAILABLE);
    this.#reconnectLater();
  }

  #connect(): void {
    if (this.isAnswered) this.#setHealth(true);
    else this.#reconnectLater();
  }

  #reconnectLater(): void {
    this.#reconnectTimer = setTimeout(() => this.#connect(), this.#options.drawReconnectMs());
  }

  #setHealth(isHealthy: boolean): void {
    this.isHealthy = isHealthy;
    for (const listener of this.#listeners) listener(isHealthy);
  }

  #wake(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#tick(Date.now());
      if (!this.isIdle) this.#wake();
    }, 1);
  }

  /** Redis runs a call in one millisecond, and its reply arrives in the next. */
  #tick(now: number): void {
    while (this.isAnswered && this.#calls[0]?.readIn !== undefined)
      this.#receive(this.#calls.shift()!, now);
    const expired = this.#queue.filter(({ deadline }) => deadline <= now);
    this.#queue = this.#queue.filter(({ deadline }) => deadline > now);
    for (const entry of this.#calls.flatMap(({ entries }) => entries))
      if (entry.deadline <= now) abandon(entry, TIMED_OUT);
    for (const entry of expired) fail(entry, TIMED_OUT);
    const isDue = now >= (this.#calls.at(-1)?.sentAt ?? 0) + CALL_INTERVAL_MS;
    if (this.#queue.length > 0 && this.#calls.length < CALLS_MAX && isDue) {
      const siblingBatches = this.#options.countSiblingBatches();
      this.#calls.push({ entries: this.#queue.splice(0), sentAt: now, siblingBatches });
    }
    if (this.isAnswered) for (const call of this.#calls) this.#serve(call, now);
    else if (now - (this.#calls[0]?.sentAt ?? now) >= SILENCE_MS_MAX) this.drop();
  }

  /** A call has one deadline, so Redis can apply an entry that its sender has given up. */
  #serve(call: Call, now: number): void {
    const { redis } = this.#options;
    if (call.readIn !== undefined) return;
    call.readIn = redis.state;
    if (call.entries.every(({ deadline }) => deadline < now)) return;
    for (const entry of call.entries) entry.served = entry.groups.map((one) => redis.serve(one));
  }

  #receive({ entries, sentAt, siblingBatches, readIn }: Call, now: number): void {
    if (now - sentAt - this.#roundTripMs > STALL_MS_MIN) this.#options.onStall(now - sentAt);
    this.#roundTripMs = now - sentAt;
    const isNumbered = entries.some(({ groups }) => groups.some(isWrite));
    const isTested = isNumbered || this.#refusals.needsTest(ROUTE, siblingBatches);
    const kind = readIn === 'full' ? 'unrecorded' : 'applied';
    if (isTested) this.#refusals.record(ROUTE, siblingBatches, { kind } as BatchOutcome);
    if (isNumbered && kind === 'applied') for (const entry of this.#lost.splice(0)) resolve(entry);
    for (const entry of entries) {
      if (entry.outcomes !== undefined) resolve(entry);
      else complete(entry, isTested && kind === 'unrecorded');
    }
  }
}

function isWrite(group: ChargeGroup): boolean {
  return isDependent(group) || group.charges.some(({ hits }) => hits > 0);
}

function fail({ groups, listener }: Entry, failure: StoreFailure): void {
  for (const group of groups) group.failure = failure;
  listener.onComplete(groups);
}

function abandon(entry: Entry, failure: StoreFailure): void {
  if (entry.outcomes !== undefined) return;
  const { groups, listener } = entry;
  const outcomes = groups.map(() => new DeferredOutcome());
  entry.outcomes = outcomes;
  for (const [at, group] of groups.entries())
    group.failure = { ...failure, outcome: outcomes[at]! };
  listener.onComplete(groups);
}

function resolve({ outcomes = [], served }: Entry): void {
  for (const [at, outcome] of outcomes.entries())
    outcome.resolve(served?.[at]?.failure === null ? 'applied' : 'not-applied');
}

function complete(entry: Entry, isStale: boolean): void {
  const { groups, listener, served } = entry;
  if (served === undefined) return fail(entry, TIMED_OUT);
  for (const [at, group] of groups.entries()) {
    const { failure, charges } = served[at]!;
    group.failure = failure;
    for (const [index, { before, after, appliedHits, resetMs }] of charges.entries())
      if (failure === null)
        Object.assign(group.charges[index]!, { before, after, appliedHits, resetMs, isStale });
  }
  listener.onComplete(groups);
}
