/**
 * The counting guarantees of docs/reference/limits.md, as properties that every store must have. The oracles know only
 * which hits arrived, when, and which were allowed.
 */
import { afterEach, beforeEach, describe } from 'vitest';
import type { WallMs } from '../../src/core/time.ts';
import type { CounterStore } from '../../src/limiter/counter-store.ts';
import { meterGuarantees } from './meter-guarantees.ts';
import { windowGuarantees } from './window-guarantees.ts';

export interface GuaranteeFixture {
  readonly store: CounterStore;
  /** Sets the store's clock. */
  moveTo(time: WallMs): Promise<void>;
  close(): Promise<void>;
}

/** `arrivals` is the number of random hits for sliding windows. Token buckets get a fifth of that. */
export function countingGuarantees(
  name: string,
  arrivals: number,
  createFixture: () => Promise<GuaranteeFixture>,
): void {
  describe(`counting guarantees of ${name}`, () => {
    let fixture: GuaranteeFixture;
    beforeEach(async () => {
      fixture = await createFixture();
    });
    afterEach(() => fixture.close());
    windowGuarantees(() => fixture);
    meterGuarantees(() => fixture, arrivals);
  });
}
