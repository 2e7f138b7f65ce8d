import { expect, test } from 'vitest';
import { RecentRequests } from '../../../src/counters/memory/recent-requests.ts';
import { IDEMPOTENCY_MS } from '../../../src/limiter/counter-store.ts';
import { charge } from '../../contract/charges.ts';

const NOW = 1_000_000;

function createCharges(count: number) {
  return Array.from({ length: count }, (_, index) => ({
    ...charge({ key: `k${index}` }),
    before: index,
    after: index + 1,
  }));
}

test('returns the same readings for as long as callers retry', () => {
  const requests = new RecentRequests();
  expect(requests.recall('a', createCharges(1), NOW)).toBe(false);
  requests.remember('a', createCharges(2), NOW);
  const again = createCharges(2).map((original) => ({ ...original, before: -1, after: -1 }));
  expect(requests.recall('a', again, NOW + IDEMPOTENCY_MS - 1)).toBe(true);
  expect(again.map(({ before, after }) => `${before}>${after}`)).toEqual(['0>1', '1>2']);
  expect(requests.recall('a', again, NOW + 2 * IDEMPOTENCY_MS - 1)).toBe(true);
  expect(requests.recall('a', again, NOW + 4 * IDEMPOTENCY_MS)).toBe(false);
});

test('forgets a request, and returns its time once', () => {
  const requests = new RecentRequests();
  requests.remember('a', createCharges(1), NOW);
  expect([requests.forget('a'), requests.forget('a')]).toEqual([NOW, null]);
});

test.each([
  ['few counters', 1, 100, true],
  ['many counters', 1000, 100, true],
  ['more counters than the maximum', 1000, 250, false],
])(
  'limits the total number of readings: %s',
  { tags: 'slow' },
  (_, chargeCount, others, isKept) => {
    const requests = new RecentRequests();
    requests.recall('first', [], NOW);
    requests.remember('first', createCharges(chargeCount), NOW);
    for (let other = 0; other < others; other += 1) {
      requests.recall(`other ${other}`, [], NOW);
      requests.remember(`other ${other}`, createCharges(chargeCount), NOW);
    }
    expect(requests.recall('first', createCharges(chargeCount), NOW)).toBe(isKept);
    expect(requests.recall(`other ${others - 1}`, createCharges(chargeCount), NOW)).toBe(true);
  },
);
