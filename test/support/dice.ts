/** A deterministic random number generator. */

/** Returns an integer in [0, below). `below` is at most 2^31. */
export type Dice = (below: number) => number;

/** `seed` is from 1 to 2^31 - 2. */
export function createDice(seed: number): Dice {
  let state = seed;
  return (below) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
}
