/**
 * Support for fuzz tests: seeded random numbers, so that failures can be replayed, and a memory leak check. `npm run
 * test:fuzz` runs a million cases per test. Set TEST_SEED and FUZZ_RUNS to run others.
 */

import { SEED } from '../support/seeded.ts';
import { measureMemoryBytes } from './memory.ts';

const RUNS = process.env['FUZZ_RUNS'];

/** Returns FUZZ_RUNS, or the default, which should take about a second. */
export function getFuzzRuns(defaultRuns: number): number {
  return RUNS === undefined ? defaultRuns : Number(RUNS);
}

/** Returns an integer in [0, below), or 0 if `below` is 0. */
export type RandomInt = (below: number) => number;

/** Uses mulberry32, so that a seed gives the same sequence everywhere. */
export function createRandomInt(seed: number): RandomInt {
  let state = seed >>> 0;
  return (below) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % Math.max(below, 1);
  };
}

/** Randomly changes, removes, inserts, duplicates or truncates bytes. */
export function mutateBytes(bytes: Buffer, pick: RandomInt): Buffer {
  let mutated = bytes;
  for (let remaining = 1 + pick(4); remaining > 0; remaining--) {
    const start = pick(mutated.length + 1);
    const end = start + pick(9);
    const [before, part, after] = [
      mutated.subarray(0, start),
      mutated.subarray(start, end),
      mutated.subarray(end),
    ];
    const kind = pick(6);
    if (kind === 0) mutated = Buffer.concat([before, after]);
    else if (kind === 1) mutated = Buffer.concat([before, part, part, after]);
    else if (kind === 2)
      mutated = Buffer.concat([before, Buffer.alloc(pick(9), pick(256)), part, after]);
    else if (kind === 3) mutated = before;
    else {
      mutated = Buffer.from(mutated);
      // Flips a bit or replaces the byte.
      if (kind === 4 && start < mutated.length) (mutated[start] as number) ^= 1 << pick(8);
      else if (start < mutated.length) mutated[start] = pick(256);
    }
  }
  return mutated;
}

/** Yields to the event loop this often, so that the worker keeps responding to the test runner. */
const CASES_PER_YIELD = 2000;
/** Memory is first measured after this fraction of the cases, when code is compiled and caches are full. */
const WARM_UP_FRACTION = 0.1;
/** More growth after the warm-up counts as a leak. */
const GROWTH_BYTES_MAX = 4 * 1024 * 1024;

/** Runs one case per seed. Rejects if a case throws or memory grows. Prints a summary if FUZZ_RUNS is set. */
export async function fuzz(
  name: string,
  runs: number,
  runCase: (seed: number) => void,
): Promise<void> {
  const startMs = performance.now();
  let warmBytes = 0;
  for (let run = 0; run < runs; run++) {
    const seed = SEED * 1_000_003 + run;
    try {
      runCase(seed);
    } catch (error) {
      throw new Error(`${name} ${seed} (run ${run}) failed`, { cause: error });
    }
    if (run % CASES_PER_YIELD === 0) await new Promise(setImmediate);
    if (run === Math.floor(runs * WARM_UP_FRACTION)) warmBytes = await measureMemoryBytes();
  }
  const growthBytes = (await measureMemoryBytes()) - warmBytes;
  if (growthBytes > GROWTH_BYTES_MAX)
    throw new Error(`${name}: memory grew by ${growthBytes} bytes`);
  if (RUNS === undefined) return;
  const seconds = ((performance.now() - startMs) / 1000).toFixed(0);
  process.stderr.write(
    `fuzz: ${name}: ${runs} cases from seed ${SEED} in ${seconds} s, ` +
      `memory ${warmBytes} bytes after the warm-up, ${growthBytes} more at the end\n`,
  );
}

/** Allows 4 ms per case, and at least 3 minutes for a busy machine. */
export function computeFuzzTimeoutMs(runs: number): number {
  return Math.max(180_000, runs * 4);
}
