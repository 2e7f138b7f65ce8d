/** Which grants a partial response repeats. */
import { expect, test } from 'vitest';
import type { Grant } from '../../../src/quota/ledger/message.ts';
import { SentGrants } from '../../../src/quota/ledger/sent-grants.ts';
import { buildCountGrant, buildRateGrant } from './support/messages.ts';

const COUNT = buildCountGrant({ granted: 5 });
const RATE = buildRateGrant({ rate: 5, burst: 2 });

function send(sent: SentGrants, grants: Grant[], base: number, countsCheckedAt: number | null = 0) {
  const byResource = new Map(grants.map((grant) => [grant.resource, grant]));
  return sent.selectChanges(byResource, { wanted: new Set(), base, countsCheckedAt });
}

test.each<[Grant, Partial<Grant>, boolean]>([
  [COUNT, { used: 1, endsInMs: 30_001 }, false],
  [COUNT, { endsInMs: 30_000 }, true],
  [COUNT, { window: 60_000 }, true],
  [COUNT, { granted: 6 }, true],
  [COUNT, { free: 1 }, true],
  [COUNT, { isRevoked: true }, true],
  [COUNT, { beyond: 'over' }, true],
  [RATE, {}, false],
  [RATE, { rate: 4 }, true],
  [RATE, { burst: 1 }, true],
  [RATE, { beyond: 'leader' }, true],
])('$0.kind: the change $1 is sent until it is confirmed: $2', (grant, change, isSent) => {
  const sent = new SentGrants();
  const next = { ...grant, ...change } as Grant;
  send(sent, [grant], 0);
  const counts = [1, 1, 2].map((base) => send(sent, [next], base).length);
  expect(counts).toEqual(isSent ? [1, 1, 0] : [0, 0, 0]);
});

test.each([0, null])('a removed rate is sent as empty until that is confirmed', (checkedAt) => {
  const sent = new SentGrants();
  send(sent, [RATE, COUNT], 0);
  const empty = buildRateGrant();
  const changes = [1, 1, 2, 1].map((base) => send(sent, [], base, checkedAt));
  expect(changes).toEqual([[empty], [empty], [], []]);
  expect([...sent.rates]).toEqual([]);
});

test.each([
  ['sent again if it was removed in between', 0, 1],
  ['not sent again if it was only left unchecked', null, 0],
])('an unchanged count is %s', (_, checkedAt, count) => {
  const sent = new SentGrants();
  send(sent, [COUNT], 0);
  send(sent, [], 1, checkedAt);
  expect(send(sent, [COUNT], 2)).toHaveLength(count);
});

test('counts are checked every 250 ms, and whenever the holder may have missed a change', () => {
  const sent = new SentGrants();
  send(sent, [RATE], 0, 1000);
  expect(sent.isCountCheckDue(0, 1000)).toBe(true);
  send(sent, [RATE, COUNT], 1, null);
  const due = [
    sent.isCountCheckDue(1, 1000),
    sent.isCountCheckDue(2, 1249),
    sent.isCountCheckDue(2, 1250),
  ];
  expect(due).toEqual([true, false, true]);
});
