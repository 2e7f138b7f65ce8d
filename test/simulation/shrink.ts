/**
 * Minimizes a fault schedule that violates an invariant by removing halves, then quarters, down to single faults
 * (ddmin, Zeller 2002).
 */
import { listFaults, type RunResult, runOnce } from './run.ts';

/** No run is longer than the failing one. */
const RUNS_MAX = 150;

export async function shrink(failed: RunResult, runsMax = RUNS_MAX): Promise<RunResult> {
  if (failed.failure === null) return failed;
  const { failure, options } = failed;
  const { atMs, invariant } = failure;
  const before = listFaults({ ...options, keep: null })
    .map(({ at }, i) => ({ at, i }))
    .filter(({ at, i }) => at <= atMs && (options.keep?.includes(i) ?? true))
    .map(({ i }) => i);
  let smallest = failed;
  let kept = before;
  let runs = 0;
  const fails = async (keep: number[]): Promise<boolean> => {
    if (runs >= runsMax) return false;
    runs += 1;
    const result = await runOnce({ ...options, keep });
    if (result.failure?.invariant !== invariant) return false;
    smallest = result;
    return true;
  };
  if (!(await fails(kept))) return failed;
  for (let size = Math.ceil(kept.length / 2); size > 0; size = halve(size)) {
    kept = await removeChunks(kept, size, fails);
  }
  return smallest;
}

/** Returns 0 for a size of 1. */
function halve(size: number): number {
  return size === 1 ? 0 : Math.ceil(size / 2);
}

/** Removes each chunk of `size` faults that the failure does not need. */
async function removeChunks(
  kept: number[],
  size: number,
  fails: (keep: number[]) => Promise<boolean>,
): Promise<number[]> {
  let left = kept;
  for (let from = 0; from < left.length;) {
    const without = [...left.slice(0, from), ...left.slice(from + size)];
    if (await fails(without)) left = without;
    else from += size;
  }
  return left;
}
