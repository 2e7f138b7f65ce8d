/** The difference between two sets of overrides, so that a worker receives only what changed. */
import type { OverrideSet } from './override-set.ts';

export interface OverrideDelta extends Omit<OverrideSet, 'overrides'> {
  /** Indexes into the overrides of the previous set. */
  readonly removed: readonly number[];
  readonly added: OverrideSet['overrides'];
}

/** Compares overrides by identity. Applying the result to `previous` gives `next`, in its order. */
export function diffOverrides(previous: OverrideSet, next: OverrideSet): OverrideDelta {
  const { overrides, ...rest } = next;
  const removed: number[] = [];
  let unchangedCount = 0;
  previous.overrides.forEach((override, index) => {
    if (overrides[unchangedCount] === override) unchangedCount += 1;
    else removed.push(index);
  });
  return { ...rest, removed, added: overrides.slice(unchangedCount) };
}

export function applyDelta(
  previous: OverrideSet,
  { removed, added, ...rest }: OverrideDelta,
): OverrideSet {
  const removedIndexes = new Set(removed);
  const remaining = previous.overrides.filter((_, index) => !removedIndexes.has(index));
  return { ...rest, overrides: remaining.concat(added) };
}
