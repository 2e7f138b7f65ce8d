import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { FailingStore } from './failing-store.ts';

/** A FailingStore that records its calls, and can keep them in flight. */
export class HeldStore extends FailingStore {
  readonly received: (readonly ChargeGroup[])[] = [];
  #held: (() => void)[] | null = null;

  hold(): void {
    this.#held = [];
  }

  /** Completes the held calls, and holds no further ones. */
  release(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const complete of held) complete();
  }

  override charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    this.received.push(groups);
    if (this.#held === null) super.charge(groups, listener);
    else this.#held.push(() => super.charge(groups, listener));
  }
}
