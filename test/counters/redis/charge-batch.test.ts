/** `hitsAdded` determines how many hits are reported as lost after a failover. */
import { expect, test } from 'vitest';
import { ChargeBatch } from '../../../src/counters/redis/charge-batch.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { allOrNothingGroup, group, stopGroup } from '../../contract/charges.ts';
import { packIntegers } from './fake-redis.ts';

/** The reply header: the time, "applied", no earlier calls and no run ID. */
const HEADER = [1_000_000, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
const WRONGTYPE = Buffer.from('WRONGTYPE');

const [A, B] = [{ key: 'a' }, { key: 'b' }];
const TWO_HITS = { ...A, hits: 2 };
const REFUND = { ...B, isRefund: true };
const WITH_ID = { ...group({ ...A, hits: 4 }, REFUND), requestId: 'i' };
const NONBINDING = allOrNothingGroup({ ...A, isBinding: false });

const rows: [string, ChargeGroup[], number[], number, Buffer?][] = [
  ['charges of one counter', [group(TWO_HITS), group(A)], [0], 3],
  ['a peek and a refund', [group({ ...A, hits: 0 }, REFUND)], [5, 5], 0],
  ['a batch with an invalid counter', [group(TWO_HITS, B)], [-1, 4], 1, WRONGTYPE],
  ['an allowed all-or-nothing group', [allOrNothingGroup(TWO_HITS, B)], [0, 2, 7, 8], 3],
  // An exceeded charge reads as if it had been applied.
  ['a rejected all-or-nothing group', [allOrNothingGroup(A, B)], [3, 3, 10, 11], 0],
  ['an all-or-nothing group over a nonbinding limit', [NONBINDING], [10, 11], 1],
  ['a stop-when-over group with one exceeded limit', [stopGroup(A, B)], [3, 3, 10, 11], 1],
  ['a request with an ID and a refund', [WITH_ID], [1, 5, 9, 8], 4],
];

test.each(rows)('counts the hits added by %s', (_name, groups, counts, hitsAdded, ...texts) => {
  const batch = new ChargeBatch({ format: 'exact', prefix: '', tag: '', clock: Date.now });
  for (const chargeGroup of groups) batch.add(chargeGroup);
  expect(batch.read([packIntegers([...HEADER, ...counts]), ...texts])).toMatchObject({
    kind: 'applied',
  });
  expect(batch.hitsAdded).toBe(hitsAdded);
});

test('counts no hits for a batch that missed its deadline', () => {
  const batch = new ChargeBatch({ format: 'exact', prefix: '', tag: '', clock: Date.now });
  batch.add(group({ key: 'a' }));
  expect(batch.read([packIntegers(HEADER.with(1, 1))])).toMatchObject({ kind: 'late' });
  expect(batch.hitsAdded).toBe(0);
});
