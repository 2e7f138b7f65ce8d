import { expect, test } from 'vitest';
import { HOURLY_LIMIT } from '../../../src/counters/groups.ts';
import { MissedWrites } from '../../../src/counters/guarded/missed-writes.ts';

const NOW = 0;
const HITS = { key: 'k', limit: HOURLY_LIMIT, hits: 3, windowEnd: 3_600_000 };
const REFUND = { ...HITS, hits: 5, isRefund: true };

test.each(['before', 'after'])(
  'hits that are never replayed absorb a refund that arrives %s them',
  (order) => {
    const missed = new MissedWrites(10);
    if (order === 'before') missed.record(REFUND, NOW);
    missed.recordUnreplayed(HITS, NOW);
    if (order === 'after') missed.record(REFUND, NOW);
    expect(missed.ledger.take(10, NOW)).toMatchObject([{ hits: 2, isRefund: true }]);
  },
);

test('the refund of an uncounted request is not replayed after 100,000 counters of ended windows', () => {
  const missed = new MissedWrites(100_000);
  const limit = HOURLY_LIMIT;
  for (let client = 0; client < 100_000; client += 1)
    missed.recordUnreplayed({ key: `client-${client}`, limit, hits: 1, windowEnd: 1000 }, 0);
  const reservation = { key: 'acme', limit, hits: 5, windowEnd: 60_000 };
  missed.recordUnreplayed(reservation, 2000);
  missed.record({ ...reservation, isRefund: true }, 2000);
  expect(missed.ledger.take(1, 2000)).toEqual([]);
});
