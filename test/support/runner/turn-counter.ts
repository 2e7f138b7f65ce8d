import { onTestFinished } from 'vitest';

/** Counts the turns of the event loop until the test finishes. */
export function countTurns(): () => number {
  let turns = 0;
  let immediate = setImmediate(function count() {
    turns += 1;
    immediate = setImmediate(count);
  });
  onTestFinished(() => clearImmediate(immediate));
  return () => turns;
}
