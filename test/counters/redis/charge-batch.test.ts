/** `hitsAdded` determines how many hits are reported as lost after a failover. */
import { expect, test } from 'vitest';
import { ChargeBatch } from '../../../src/counters/redis/charge-batch.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { allOrNothingGroup, buildGroup, group, stopGroup } from '../../contract/charges.ts';
import { packIntegers } from './fake-redis.ts';

/** The reply header: the time, "applied", no earlier calls and no run ID. */
const HEADER = [1_000_000, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
const WRONGTYPE = Buffer.from('WRONGTYPE');

const rows: [string, ChargeGroup[], number[], number, Buffer?][] = [
  ['charges of one counter', [group({ key: 'a', hits: 2 }), group({ key: 'a' })], [0], 3],
  ['a peek and a refund', [group({ key: 'a', hits: 0 }, { key: 'b', isRefund: true })], [5, 5], 0],
  [
    'a batch with an invalid counter',
    [group({ key: 'a', hits: 2 }, { key: 'b' })],
    [-1, 4],
    1,
    WRONGTYPE,
  ],
  [
    'an allowed all-or-nothing group',
    [allOrNothingGroup({ key: 'a', hits: 2 }, { key: 'b' })],
    [0, 2, 7, 8],
    3,
  ],
  // An exceeded charge reads as if it had been applied.
  [
    'a rejected all-or-nothing group',
    [allOrNothingGroup({ key: 'a' }, { key: 'b' })],
    [3, 3, 10, 11],
    0,
  ],
  [
    'an all-or-nothing group over a nonbinding limit',
    [allOrNothingGroup({ key: 'a', isBinding: false })],
    [10, 11],
    1,
  ],
  [
    'a stop-when-over group with one exceeded limit',
    [stopGroup({ key: 'a' }, { key: 'b' })],
    [3, 3, 10, 11],
    1,
  ],
  [
    'a request with an ID and a refund',
    [
      buildGroup(group({ key: 'a', hits: 4 }, { key: 'b', isRefund: true }).charges, {
        requestId: 'i',
      }),
    ],
    [1, 5, 9, 8],
    4,
  ],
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
