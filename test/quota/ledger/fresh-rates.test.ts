/** Which new share of a rate may start with a full bucket. */
import { expect, test } from 'vitest';
import { FreshRates } from '../../../src/quota/ledger/fresh-rates.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { LedgerBench, RATE } from './support/ledger-bench.ts';

/** The burst refills in 100 ms. The leader adds its margins for clock drift. */
const REFILL_MS = 100 * 1.1 + 100;

function createIdleRate() {
  const bench = new LedgerBench();
  const fresh = new FreshRates(QUOTA_DEFAULTS);
  const sweep = (now: number): void => fresh.sweep(bench.ledger.accounts, now);
  const isFreshAt = (at: number): boolean => {
    fresh.propose('r', bench.rate, { session: 1, id: 1, at });
    return fresh.take('r', 1, 1);
  };
  sweep(1000);
  return { bench, fresh, sweep, isFreshAt };
}

test.each([
  [REFILL_MS - 1, false],
  [REFILL_MS + 1, true],
])('a rate that has been idle for %d ms is fresh: %s, but only once', (ms, isFresh) => {
  const { sweep, isFreshAt } = createIdleRate();
  sweep(1100);
  expect([isFreshAt(1000 + ms), isFreshAt(5000)]).toEqual([isFresh, false]);
});

test('a rate is not fresh if it has had a share since it was idle', () => {
  const { bench, sweep, isFreshAt } = createIdleRate();
  bench.allocate('r', 2, 1, 1);
  sweep(2000);
  bench.apply({ kind: 'close-session', session: 2 });
  expect(isFreshAt(5000)).toBe(false);
});

test('a rate is not fresh because an earlier rate of that name was idle', () => {
  const { fresh, isFreshAt } = createIdleRate();
  fresh.sweep(new Map(), 2000);
  expect(isFreshAt(5000)).toBe(false);
});

test.each([
  [QUOTA_DEFAULTS.ttlMs, true],
  [QUOTA_DEFAULTS.ttlMs + 1, false],
])(
  "a new rate's full bucket is for the first request's response, after %i ms: %s",
  (ms, isKept) => {
    const { fresh, sweep } = createIdleRate();
    for (const session of [1, 2]) fresh.propose('new', null, { session, id: 7, at: 1000 });
    sweep(1000 + ms);
    const taken = [fresh.take('new', 2, 7), fresh.take('new', 1, 8), fresh.take('new', 1, 7)];
    expect(taken).toEqual([false, false, isKept]);
  },
);

test('a rate with a limit of 0 has nothing to refill, but must have been seen idle', () => {
  const bench = new LedgerBench();
  bench.apply({ kind: 'set-quota', resource: 'r', quota: { ...RATE, limit: 0 } });
  const fresh = new FreshRates(QUOTA_DEFAULTS);
  expect(fresh.isRefilled('r', bench.rate, 0)).toBe(false);
  fresh.sweep(bench.ledger.accounts, 0);
  expect(fresh.isRefilled('r', bench.rate, 0)).toBe(true);
});
