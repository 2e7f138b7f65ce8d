/**
 * A CounterStore decorator that charges hot counters in advance, in chunks of many hits, and then decides most requests
 * in memory (see PrepaidKey). Only single-charge requests without an ID qualify. Other requests go to the inner store,
 * as do charges that exceed the prepaid hits. The inner store's count includes the prepaid hits, so other replicas
 * cannot spend them.
 */

import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { isOver } from '../../core/verdict/reading.ts';
import { CounterStoreDecorator } from '../../counters/counter-store-decorator.ts';
import {
  createBackgroundGroup,
  createInternalCharge,
  createInternalGroup,
} from '../../counters/groups.ts';
import {
  type Charge,
  type ChargeGroup,
  type ChargeListener,
  type ChargeOutcome,
  ChargePolicy,
  type CounterStore,
} from '../../limiter/counter-store.ts';
import { type Repeat, repeatInBackground } from '../../runtime/poller.ts';
import { HotKeySketch } from './hot-key-sketch.ts';
import { PrepaidKey } from './prepaid-key.ts';

/** The interval at which hot keys are promoted to prepaid, and cold keys are demoted to ordinary charging. */
const REVIEW_INTERVAL_MS: DurationMs = 1000;
/** A key is demoted below this fraction of the promotion rate. */
const DEMOTION_RATIO = 0.5;
const CHUNK_TIMEOUT_MS: DurationMs = 1000;

export interface PrepaidOptions {
  readonly inner: CounterStore;
  readonly monotonic: () => MonotonicMs;
  /** The rate at which a key is promoted to prepaid. At least 1. */
  readonly hitsPerSecond: number;
  /** Maximum number of prepaid keys. Hotter keys are promoted first. */
  readonly keysMax: number;
  /** Defaults to a timer that does not keep the process alive. */
  readonly repeat?: Repeat;
}

/** How many keys HotKeySketch tracks. It finds every key with more than 1/2048 of all hits. */
const SKETCH_KEYS = 2048;
/** The sketch and the prepaid keys hold whole keys, so a longer key is always charged in the inner store. */
const KEY_LENGTH_MAX = 2048;
/**
 * A key is hot when its count in the sketch reaches this multiple of the promotion rate. The counts are halved every
 * second. At exactly the promotion rate, a count is therefore 1× the rate after 1 s, 1.5× after 2 s, and approaches 2×.
 */
const HOT_COUNT_FACTOR = 1.5;

/** Totals since startup. charged = spent + refunded + lost + currently held. */
class PrepaidCounts {
  chargedHits = 0;
  spentHits = 0;
  refundedHits = 0;
  /** Hits that were unspent when their window ended, or whose charge or refund has an unknown outcome. */
  lostHits = 0;
}

export class PrepaidCounterStore extends CounterStoreDecorator {
  readonly counts = new PrepaidCounts();
  readonly #options: PrepaidOptions;
  readonly #hotKeys: HotKeys;
  readonly #keys = new Map<string, PrepaidKey>();
  /** Keys that were hot in the last second. Their next charge promotes them. */
  #candidates: Set<string> = new Set();
  #stopReviews: (() => void) | null = null;
  /** Number of chunk and refund calls in flight. */
  #callsInFlight = 0;
  #onIdle: (() => void) | null = null;

  constructor(options: PrepaidOptions) {
    super(options.inner);
    this.#options = options;
    this.#hotKeys = new HotKeys(options.hitsPerSecond);
  }

  /** Number of prepaid keys. */
  get keyCount(): number {
    return this.#keys.size;
  }

  override async start(): Promise<void> {
    const { repeat = repeatInBackground } = this.#options;
    this.#stopReviews ??= repeat(() => this.#reviewKeys(), REVIEW_INTERVAL_MS);
    await this.inner.start();
  }

  /** Refunds unspent hits before closing the inner store. */
  override async close(): Promise<void> {
    this.#stopReviews?.();
    this.#candidates = new Set();
    for (const prepaid of this.#keys.values()) this.#demote(prepaid);
    await this.#waitUntilIdle();
    await this.inner.close();
  }

  /** Resolves when no chunk or refund is in flight. The inner store's timeout bounds the wait. */
  #waitUntilIdle(): Promise<void> {
    if (this.#callsInFlight === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onIdle = resolve;
    });
  }

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    if (groups.length === 1) {
      const group = groups[0] as ChargeGroup;
      const charge = findPrepayableCharge(group);
      if (charge !== null && this.#spend(charge)) {
        group.failure = null;
        listener.onComplete(groups);
        return;
      }
    }
    this.inner.charge(groups, listener);
  }

  #spend(charge: Charge): boolean {
    const { key, hits, limit } = charge;
    const prepaid = this.#keys.get(key) ?? this.#promote(charge);
    if (prepaid === null || prepaid.limit.window.id !== limit.window.id) return false;
    const now = this.#options.monotonic();
    const isSpent = prepaid.spend(charge, now);
    if (isSpent) this.counts.spentHits += hits;
    const chunk = prepaid.computeChunk(limit.capacity, now);
    if (chunk > 0) this.#chargeChunk(prepaid, chunk, charge, now);
    return isSpent;
  }

  /** Makes the key prepaid if it was hot in the last second. Otherwise returns null. */
  #promote(charge: Charge): PrepaidKey | null {
    const { key, limit, hits } = charge;
    if (!this.#candidates.delete(key)) {
      this.#hotKeys.record(key, hits);
      return null;
    }
    const prepaid = new PrepaidKey(charge, limit, this.#options.monotonic());
    this.#keys.set(key, prepaid);
    return prepaid;
  }

  #chargeChunk(prepaid: PrepaidKey, hits: number, { limit }: Charge, sentAt: MonotonicMs): void {
    const charge = createInternalCharge(prepaid.name, limit, hits);
    charge.isBinding = true;
    const group = createInternalGroup([charge], {
      policy: ChargePolicy.ALL_OR_NOTHING,
      deadlineMs: sentAt + CHUNK_TIMEOUT_MS,
    });
    prepaid.isChunkInFlight = true;
    this.#send(group, () => {
      prepaid.isChunkInFlight = false;
      const now = this.#options.monotonic();
      if (group.failure === null) this.#onChunkCharged(prepaid, charge, sentAt);
      else {
        prepaid.pause(now);
        group.failure.outcome?.onKnown((outcome) => this.#onLateOutcome(outcome, hits));
      }
      // The key was demoted, or the store was closed, during the call.
      if (this.#keys.get(prepaid.name.key) !== prepaid) this.#refundUnspent(prepaid);
    });
  }

  #onChunkCharged(prepaid: PrepaidKey, charge: Charge, sentAt: MonotonicMs): void {
    prepaid.applyChunk(charge, sentAt, this.#options.monotonic());
    if (!isOver(charge)) this.counts.chargedHits += charge.hits;
    this.counts.lostHits += prepaid.takeLost();
  }

  /** A chunk that got no reply cannot be spent. If the store may have counted it anyway, its hits are lost. */
  #onLateOutcome(outcome: ChargeOutcome, hits: number): void {
    if (outcome === 'not-applied') return;
    this.counts.chargedHits += hits;
    this.counts.lostHits += hits;
  }

  #reviewKeys(): void {
    const { hitsPerSecond, keysMax, monotonic } = this.#options;
    const now = monotonic();
    for (const prepaid of this.#keys.values()) {
      if (prepaid.getHitsPerSecond(now) < hitsPerSecond * DEMOTION_RATIO) this.#demote(prepaid);
    }
    const freeCapacity = Math.max(0, keysMax - this.#keys.size);
    this.#candidates = new Set(this.#hotKeys.rankAndDecay().slice(0, freeCapacity));
  }

  #demote(prepaid: PrepaidKey): void {
    this.#keys.delete(prepaid.name.key);
    // If a chunk is in flight, its callback issues the refund.
    if (!prepaid.isChunkInFlight) this.#refundUnspent(prepaid);
  }

  #refundUnspent(prepaid: PrepaidKey): void {
    const { hits, until } = prepaid.takeUnspent(this.#options.monotonic());
    this.counts.lostHits += prepaid.takeLost();
    if (hits === 0) return;
    const refund = createInternalCharge(prepaid.name, prepaid.limit, hits);
    refund.isRefund = true;
    const group = createBackgroundGroup([refund], until);
    this.#send(group, () => {
      if (group.failure === null) this.counts.refundedHits += hits;
      else this.counts.lostHits += hits;
    });
  }

  #send(group: ChargeGroup, onDone: () => void): void {
    this.#callsInFlight += 1;
    this.inner.charge([group], {
      onComplete: () => {
        onDone();
        this.#callsInFlight -= 1;
        if (this.#callsInFlight === 0) this.#onIdle?.();
      },
    });
  }
}

/** Returns the group's only charge if it can be prepaid, or null. */
function findPrepayableCharge({ charges, requestId, isForcedLocal }: ChargeGroup): Charge | null {
  if (charges.length !== 1 || requestId !== '' || isForcedLocal === true) return null;
  const charge = charges[0] as Charge;
  const { window, lockoutMs } = charge.limit;
  // Prepaid hits would make another replica lock out a client that is still within its limit.
  const isPrepayable = !charge.isRefund && charge.hits > 0 && !window.isMetered && lockoutMs === 0;
  return isPrepayable && charge.isInConsumeCall !== true ? charge : null;
}

/** Finds this replica's hot counters in bounded memory. */
class HotKeys {
  readonly #sketch = new HotKeySketch(SKETCH_KEYS);
  readonly #countMin: number;

  constructor(hotHitsPerSecond: number) {
    this.#countMin = hotHitsPerSecond * HOT_COUNT_FACTOR;
  }

  record(key: string, hits: number): void {
    if (key.length <= KEY_LENGTH_MAX) this.#sketch.record(key, hits);
  }

  /** Returns the hot keys, hottest first, and decays the counts. Call it once per second. */
  rankAndDecay(): string[] {
    const hot = this.#sketch.findHotKeys(this.#countMin).map(({ key }) => key);
    this.#sketch.decay();
    return hot;
  }
}
