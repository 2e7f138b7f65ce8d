import { create } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { groupDigits, hasOtherClient, isOnlyCrowd } from '../../src/console/format.ts';
import { ListRejectionsResponseSchema } from '../../src/gen/weir/admin/v1/rejection_pb.ts';

test.each([
  ['4987 of 5000 hits were not credited', '4,987 of 5,000 hits were not credited'],
  ['4987 of 5000 already used', '4,987 of 5,000 already used'],
  ['monthly: 5000 rejected hits no longer count', 'monthly: 5,000 rejected hits no longer count'],
  ['user=12345 used 1000/day until 2027-02-01', 'user=12345 used 1,000/day until 2027-02-01'],
])('groups the amounts in "%s"', (text, grouped) => {
  expect(groupDigits(text)).toBe(grouped);
});

test('takes a crowd for a guess, unless a request of the client has its descriptor', () => {
  const listing = create(ListRejectionsResponseSchema, {
    rejections: [{ request: ['user=ann', 'site=all'] }],
    crowds: [{ descriptor: 'route=export' }, { descriptor: 'site=all' }],
  });
  const descriptors = ['route=export', 'site=all', 'tenant=acme'];
  expect(descriptors.filter((text) => isOnlyCrowd(text, listing))).toEqual(['route=export']);
});

test('a rejection from 0.17, which names no client, was sent with no other descriptor', () => {
  const { rejections } = create(ListRejectionsResponseSchema, {
    rejections: ['', 'site=all', 'user=ann'].map((client) => ({ descriptor: 'site=all', client })),
  });
  expect(rejections.map(hasOtherClient)).toEqual([false, false, true]);
});
