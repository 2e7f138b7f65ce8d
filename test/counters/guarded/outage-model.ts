/** Predicts a replica's readings during an outage, and what it replays. The clock stands still, so no hits expire. */
import {
  type Charge,
  type ChargeGroup,
  type ChargeOutcome,
  ChargePolicy,
} from '../../../src/limiter/counter-store.ts';

export interface Reading {
  readonly before: number;
  readonly after: number;
  readonly isGuess: boolean;
}

interface ModelCounter {
  readonly stored: number;
  local: number;
  isGuess: boolean;
  /** The hits to replay, minus the refunds to replay. */
  missed: number;
  /** Hits that Envoy may refund although the store never gets them. */
  uncounted: number;
}

export class OutageModel {
  readonly #counters = new Map<string, ModelCounter>();
  readonly #replicas: number;
  confirmedHits = 0;
  unknownHits = 0;

  constructor(replicas: number) {
    this.#replicas = replicas;
  }

  /** Adds a counter with its hits from before the outage. The replica remembers them from 5% of the limit. */
  addCounter({ key, hits, limit }: Charge): void {
    const local = hits >= limit.capacity / 20 ? hits : 0;
    this.#counters.set(key, { stored: hits, local, isGuess: false, missed: 0, uncounted: 0 });
  }

  get countsAfterReplay(): number[] {
    return [...this.#counters.values()].map(({ stored, missed }) => Math.max(0, stored + missed));
  }

  get replayedHits(): number {
    return [...this.#counters.values()].reduce((sum, { missed }) => sum + Math.max(0, missed), 0);
  }

  /** Returns the readings of the charges that failed, with null for those that get none. */
  fail(group: ChargeGroup, outcome: ChargeOutcome, isRejectedByStore: boolean): (Reading | null)[] {
    const binding = group.charges.filter(({ isBinding, isRefund }) => isBinding && !isRefund);
    const isAtomic = group.policy === ChargePolicy.ALL_OR_NOTHING;
    const failsClosed = binding.some(({ limit }) => limit.failureMode === 'closed');
    const isOnlyRead = isAtomic && (isRejectedByStore || failsClosed);
    const rejecting = binding.filter(
      (charge) => charge.limit.failureMode === 'local' && !this.#fits(charge),
    );
    const isCanceled = isOnlyRead || (isAtomic && rejecting.length > 0);
    return group.charges.map((charge) => {
      const { hits, isRefund, limit } = charge;
      if (isRefund) this.#missRefund(charge, group, outcome);
      else this.#missHits(charge, group, outcome, isCanceled);
      if (limit.failureMode !== 'local') return predictForcedReading(charge);
      if (isRefund || !isCanceled) return this.#chargeLocally(charge);
      const { local, isGuess } = this.#find(charge);
      const after = !isOnlyRead && rejecting.includes(charge) ? local + hits : local;
      return { before: local, after, isGuess };
    });
  }

  #chargeLocally(charge: Charge): Reading {
    const { hits, isRefund, isPayment, limit } = charge;
    const counter = this.#find(charge);
    const [before, fits] = [counter.local, this.#fits(charge)];
    if (isRefund) counter.local = Math.max(0, before - hits * this.#replicas);
    else if (fits || isPayment === true || !limit.window.isMetered) {
      counter.local += hits * this.#replicas;
      counter.isGuess ||= counter.local > before + hits && before < limit.capacity;
    } else return { before, after: before + hits, isGuess: counter.isGuess };
    const after = fits && !isRefund ? Math.min(counter.local, limit.capacity) : counter.local;
    return { before, after, isGuess: counter.isGuess };
  }

  #missHits(charge: Charge, group: ChargeGroup, outcome: ChargeOutcome, isCanceled: boolean): void {
    const { hits, isPayment } = charge;
    const { failureMode, window } = charge.limit;
    const counter = this.#find(charge);
    const isShadowed = !window.isMetered && group.isAllowedOverLimit?.(charge) === true;
    const isAllowed = failureMode === 'local' && !isCanceled && (this.#fits(charge) || isShadowed);
    if (isAllowed || isPayment === true) {
      if (outcome === 'applied') this.confirmedHits += hits;
      else if (outcome === 'unknown') this.unknownHits += hits;
      else counter.missed += hits;
      return;
    }
    if (group.retriesRefunds !== true || outcome === 'applied') return;
    const wasRejected = failureMode === 'local' || failureMode === 'closed';
    if (wasRejected && (window.isMetered || group.policy === ChargePolicy.ALL_OR_NOTHING)) return;
    const alreadyRefunded = Math.min(hits, Math.max(0, -counter.missed));
    counter.missed += alreadyRefunded;
    counter.uncounted += hits - alreadyRefunded;
  }

  #missRefund(charge: Charge, group: ChargeGroup, outcome: ChargeOutcome): void {
    const mayRepeat = group.requestId !== '' && charge.limit.failureMode !== 'local';
    if (group.retriesRefunds !== true || mayRepeat) return;
    if (outcome === 'unknown') this.unknownHits += charge.hits;
    if (outcome !== 'not-applied') return;
    const counter = this.#find(charge);
    const absorbed = Math.min(charge.hits, counter.uncounted);
    counter.uncounted -= absorbed;
    counter.missed -= charge.hits - absorbed;
  }

  #fits(charge: Charge): boolean {
    return this.#find(charge).local + charge.hits <= charge.limit.capacity;
  }

  #find({ key }: Charge): ModelCounter {
    return this.#counters.get(key) as ModelCounter;
  }
}

function predictForcedReading({ hits, isRefund, limit }: Charge): Reading | null {
  if (limit.failureMode === 'error') return null;
  const isClosed = limit.failureMode === 'closed';
  const after = isClosed && !isRefund ? limit.capacity + Math.max(1, hits) : 0;
  return { before: 0, after, isGuess: isClosed };
}
