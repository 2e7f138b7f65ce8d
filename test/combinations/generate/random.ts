/** Seeded random choices for the generators. */
import { createDice, type Dice } from '../../support/dice.ts';

const SEED_MAX = 2 ** 31 - 2;
const RESOLUTION = 10_000;

export class Random {
  readonly #dice: Dice;

  constructor(seed: number) {
    this.#dice = createDice(seed);
    // The first values of small seeds are correlated.
    for (let skipped = 0; skipped < 3; skipped += 1) this.#dice(2);
  }

  /** Returns an independent generator, so that concurrent users don't depend on each other's timing. */
  fork(): Random {
    return new Random(1 + this.#dice(SEED_MAX));
  }

  /** Both bounds are inclusive. */
  integer(min: number, max: number): number {
    return min + this.#dice(max - min + 1);
  }

  chance(probability: number): boolean {
    return this.#dice(RESOLUTION) < probability * RESOLUTION;
  }

  pick<const T>(items: readonly T[]): T {
    return items[this.#dice(items.length)] as T;
  }

  shuffle<T>(items: readonly T[]): T[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.#dice(rest.length), 1));
  }

  /** Returns `properties` with the given probability and otherwise none, for use in a spread. */
  maybe<const T extends object>(probability: number, properties: T): Partial<T> {
    return this.chance(probability) ? properties : {};
  }
}
