/**
 * The source of every seed in the tests. The seed is fixed, so no run fails by chance. `TEST_SEED` selects another one, and
 * `npm run test:seeds` runs every test that imports this file (directly or not) with a random `TEST_SEED`.
 */
import * as fc from 'fast-check';

/** The largest seed that every generator in the tests accepts. */
const SEED_MAX = 2 ** 31 - 2;
/** Keeps the seed sequences of adjacent `TEST_SEED` values from overlapping. */
const SEED_STRIDE = 1_000_003;

/** The seed of this run, from 1 to 2^31 - 2. */
export const SEED = parseSeed(process.env['TEST_SEED'] ?? '1');

function parseSeed(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= SEED_MAX) return Number(text);
  throw new Error(`invalid TEST_SEED '${text}': use an integer from 1 to ${SEED_MAX}`);
}

/** Returns the seed for case `n` (from 1) of a test with many cases. Without `TEST_SEED`, the result is `n`. */
export function deriveSeed(n: number): number {
  return (((SEED - 1) * SEED_STRIDE + n - 1) % SEED_MAX) + 1;
}

fc.configureGlobal({ seed: SEED });

/** Surrogate code points, which cannot occur in text decoded from UTF-8. */
const SURROGATES = { from: 0xd800, count: 0x800 };

/**
 * A `unit` for `fc.string` that generates any character. It is equivalent to fast-check's `binary` unit, which takes a
 * second to build its table.
 */
export const anyCharacter = fc.nat({ max: 0x10_ffff - SURROGATES.count }).map(
  (code) => String.fromCodePoint(code < SURROGATES.from ? code : code + SURROGATES.count),
  (text) => {
    const [character = '', ...rest] = String(text);
    // fast-check requires the unmapper to throw for values that cannot be generated.
    if (rest.length > 0 || !/^\P{Surrogate}$/u.test(character)) throw new Error('not a character');
    const code = character.codePointAt(0) as number;
    return code < SURROGATES.from ? code : code - SURROGATES.count;
  },
);

export { fc };
