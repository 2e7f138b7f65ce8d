/**
 * Fills a memory store with each kind of counter, and prints the heap usage as JSON. Keys are slices of longer strings,
 * which the store must not retain. Needs --expose-gc.
 */
import { NO_LIMIT } from '../../../src/core/rules/limit.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  ALGORITHMS,
  createConcurrencyWindow,
  createMeteredWindow,
  EPOCH_CALENDAR,
  type LimitWindow,
} from '../../../src/core/rules/window.ts';
import { createInternalGroup } from '../../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';

const meter = { requests: 9, capacity: 9 };
const windows = {
  fixed_window: EPOCH_CALENDAR.getWindow(Unit.YEAR),
  concurrent: createConcurrencyWindow(3_600_000, 9),
  ...Object.fromEntries(
    ALGORITHMS.map((algorithm) => [
      algorithm,
      createMeteredWindow(Unit.YEAR, 1, { algorithm, ...meter }),
    ]),
  ),
};
/** An eighth of the default maximum. Maps double in size, so their load factor is the same as with a million keys. */
const KEYS = 125_000;
/** The euro sign gives the whole request 2 bytes per character. */
const WIDE_PADDING = '€'.padEnd(200, '-');
const PADDING = '-'.repeat(200);
const collect = globalThis.gc as () => void;

function usedBytes(): number {
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

function measure(
  window: LimitWindow,
  { userLength = 19, padding = PADDING, isGuess = false } = {},
): { room: number; keys: number; bytes: number } {
  const limit = Object.freeze({ ...NO_LIMIT, capacity: 9, window });
  const store = new MemoryCounterStore({ now: Date.now, keysMax: KEYS });
  const before = usedBytes();
  for (let id = 0; store.evictions === 0 && id < KEYS; id += 1) {
    const user = `acct-${String(id).padStart(userLength - 5, '0')}`;
    const request = `domain=checkout;h8:checkout,4:user=${user};${padding}`;
    const charge = {
      key: request.slice(16, 35 + userLength),
      scope: request.slice(16, 35),
      suffix: request.slice(35, 35 + userLength),
      limit,
      hits: 1,
      isRefund: false,
      isBinding: true,
      degraded: null,
      before: 0,
      after: 0,
      appliedHits: 0,
      resetMs: 0,
    };
    store.charge([createInternalGroup([charge])], {
      onComplete: () => {},
    });
    if (isGuess) store.markGuess(charge);
  }
  const bytes = usedBytes() - before;
  return { room: KEYS, keys: store.keyCount, bytes };
}

const measured = Object.entries(windows).map(([kind, window]) => [kind, measure(window)]);
measured.push([
  'long_ascii',
  measure(windows.fixed_window, { userLength: 160, padding: WIDE_PADDING }),
]);
for (const [kind, window] of Object.entries(windows))
  measured.push([`guessed ${kind}`, measure(window, { isGuess: true })]);
process.stdout.write(JSON.stringify(Object.fromEntries(measured)));
