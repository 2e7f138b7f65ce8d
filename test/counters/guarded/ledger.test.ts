import { expect, test } from 'vitest';
import { HOURLY_LIMIT } from '../../../src/counters/groups.ts';
import { packBatches } from '../../../src/counters/guarded/draining-hits.ts';
import { ReplayLedger } from '../../../src/counters/guarded/ledger.ts';
import { COUNT_MAX } from '../../../src/limiter/counter-store.ts';
import { UsagePeriod } from '../../../src/limiter/usage/usage-counters.ts';
import { fc } from '../../support/seeded.ts';

function createEntry(key: string, hits = 1, windowEnd = 100) {
  return { key, limit: HOURLY_LIMIT, hits, windowEnd };
}

test.each([
  ['the number of counters', ['a', 'b', 'c', 'a'], 2, 1],
  ['the total key length', ['a'.repeat(400), 'b'.repeat(112), 'c'], 2, 1],
  ['the bytes of keys beyond Latin-1', ['€'.repeat(200), '₽'.repeat(200)], 1, 1],
  ['the length of a single key', ['a'.repeat(513), 'b'], 1, 1],
])('limits %s, and counts the excess as dropped', (_, keys, entries, dropped) => {
  const ledger = new ReplayLedger(2);
  for (const key of keys) ledger.record(createEntry(key), 0);
  expect([ledger.size, ledger.droppedHits]).toEqual([entries, dropped]);
});

test('keeps a quarter more room for usage', () => {
  const ledger = new ReplayLedger(4);
  const { window } = HOURLY_LIMIT;
  const period = new UsagePeriod({
    keyPrefix: '',
    scope: 'shop',
    window,
    start: 0,
    keptPeriods: 1,
  });
  const { limit } = period.createCharge('allowed', 'acme', 1);
  for (const key of 'abcde') ledger.record(createEntry(key), 0);
  for (const key of ['acme', 'globex']) ledger.record({ ...createEntry(key), limit }, 0);
  expect(ledger.take(9, 0).map(({ key }) => key)).toEqual(['a', 'b', 'c', 'd', 'acme']);
});

test('long keys leave room for ordinary keys, and those leave room for usage', () => {
  const ledger = new ReplayLedger(8);
  const usageLimit = { ...HOURLY_LIMIT, capacity: COUNT_MAX };
  for (const letter of 'abc') ledger.record(createEntry(letter.repeat(1024)), 0);
  for (const letter of 'de') ledger.record(createEntry(letter.repeat(256)), 0);
  for (const letter of 'fg')
    ledger.record({ ...createEntry(letter.repeat(256)), limit: usageLimit }, 0);
  expect(ledger.take(9, 0).map(({ key }) => key[0])).toEqual(['a', 'b', 'd', 'f']);
});

test('takes about 1 MiB of keys at a time, and tells long keys apart by their ends', () => {
  const ledger = new ReplayLedger(100_000);
  const entries = ['a', 'b', 'c'].map((end) => createEntry(end.padStart(600_000, 'x')));
  for (const entry of entries) ledger.record(entry, 0);
  const takeEnds = () => ledger.take(9, 0).map(({ key }) => key.slice(599_999));
  expect([takeEnds(), takeEnds(), ledger.keyBytes]).toEqual([['a', 'b'], ['c'], 0]);
});

test('frees capacity when entries are taken', () => {
  const ledger = new ReplayLedger(2);
  const long = 'a'.repeat(512);
  for (let round = 0; round < 3; round += 1) {
    ledger.record(createEntry(long), 0);
    expect(ledger.take(9, 99)).toEqual([createEntry(long)]);
  }
  ledger.record(createEntry(long, 5), 0);
  expect(ledger.take(9, 100)).toEqual([]);
  expect([ledger.size, ledger.expiredHits, ledger.droppedHits]).toEqual([0, 5, 0]);
});

test('does not carry hits over to the next window', () => {
  const ledger = new ReplayLedger(2);
  ledger.record(createEntry('a', 5), 0);
  const countPending = (now: number) => ledger.countPendingHits('a', HOURLY_LIMIT.window, now);
  expect([99, 100].map(countPending)).toEqual([5, 0]);
});

test('adds up the hits of one window, and expires those of an older one', () => {
  const ledger = new ReplayLedger(2);
  const entries = [createEntry('a', 1), createEntry('a', 2), createEntry('a', 4, 200)];
  for (const entry of [...entries, createEntry('a', 8)]) ledger.record(entry, 0);
  expect(ledger.expiredHits).toBe(11);
  expect(ledger.take(9, 0)).toEqual([createEntry('a', 4, 200)]);
});

const anyEntry = fc.record({
  key: fc.constantFrom('a', 'bcd'),
  hits: fc.nat(3),
  windowEnd: fc.constantFrom(100, 200),
  isRefund: fc.boolean(),
});

test('replays, expires or cancels every hit, and frees the bytes of every key', async () => {
  const entries = fc.array(anyEntry, { minLength: 4 });
  const property = fc.property(
    entries,
    anyEntry,
    fc.constantFrom(99, 100),
    (recorded, last, now) => {
      const ledger = new ReplayLedger(9);
      for (const entry of recorded) ledger.record({ ...entry, limit: HOURLY_LIMIT }, 0);
      const pending = ledger.countPendingHits(last.key, HOURLY_LIMIT.window, now);
      const canceled = ledger.cancelOpposite({ ...last, limit: HOURLY_LIMIT, isRefund: true }, now);
      expect(canceled).toBe(now < last.windowEnd ? Math.min(last.hits, pending) : 0);
      const taken = ledger.take(9, now);
      expect(ledger.countPendingHits(last.key, HOURLY_LIMIT.window, now)).toBe(pending - canceled);
      expect(sumHits(taken) + ledger.expiredHits + canceled).toBe(sumHits(recorded));
      expect(taken.filter(({ hits }) => hits === 0)).toEqual([]);
      expect([ledger.entries, ledger.keyBytes]).toEqual([taken.length, 0]);
    },
  );
  await fc.assert(property, { numRuns: 200 });
});

function sumHits(entries: readonly { hits: number; isRefund?: boolean }[]): number {
  return entries.reduce((sum, { hits, isRefund }) => sum + (isRefund ? 0 : hits), 0);
}

test('does not count hits that have drained as lost', () => {
  const ledger = new ReplayLedger(2);
  ledger.record(
    { ...createEntry('a'), batches: packBatches([{ hits: 1, from: 0, until: 100 }]) },
    0,
  );
  expect([ledger.take(9, 100), ledger.expiredHits]).toEqual([[], 0]);
});

test('sweeps four entries at a time, in turn, and removes only those that have ended', () => {
  const ledger = new ReplayLedger(9);
  for (const key of 'abcdef') ledger.record(createEntry(key, 1, key < 'e' ? 200 : 100), 0);
  const sweep = (now: number): string => {
    ledger.sweep(now);
    return `${ledger.size} entries, ${ledger.keyBytes} bytes`;
  };
  expect([100, 100, 200].map(sweep)).toEqual([6, 4, 0].map((n) => `${n} entries, ${n} bytes`));
});
