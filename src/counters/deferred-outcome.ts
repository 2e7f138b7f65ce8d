import type {
  Charge,
  ChargeOutcome,
  OutcomeListener,
  PendingOutcome,
} from '../limiter/counter-store.ts';

/** The outcome of a group, which notifies its listeners once it is known. */
export class DeferredOutcome implements PendingOutcome {
  #outcome: ChargeOutcome | null = null;
  #slotCharges: readonly Charge[] = [];
  #listeners: OutcomeListener[] = [];

  onKnown(listener: OutcomeListener): void {
    if (this.#outcome === null) this.#listeners.push(listener);
    else listener(this.#outcome, this.#slotCharges);
  }

  /** Only the first call has an effect. */
  resolve(outcome: ChargeOutcome, slotCharges: readonly Charge[] = []): void {
    if (this.#outcome !== null) return;
    this.#outcome = outcome;
    this.#slotCharges = slotCharges;
    const listeners = this.#listeners;
    this.#listeners = [];
    for (const listener of listeners) listener(outcome, slotCharges);
  }
}
