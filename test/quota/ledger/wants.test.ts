/** What a holder tells the leader about its demand, when it does so, and how the leader counts the claims. */
import { expect, test } from 'vitest';
import { Claims } from '../../../src/quota/ledger/claims.ts';
import type { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { ReportQueue } from '../../../src/quota/ledger/report-queue.ts';
import { TrackedResources } from '../../../src/quota/ledger/tracked-resources.ts';
import { COUNT, createCountFleet, createFleet, RATE } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

test("a want has the share's unspent hits, but none after the window has ended", () => {
  const fleet = createCountFleet();
  fleet.advance(3000, () => fleet.spendEach('a', 'c', 4));
  const share = fleet.findSpendableShare('a', 'c') as HeldCount;
  const readLeft = () => fleet.request('a').wants[0]?.left;
  fleet.now += QUOTA_DEFAULTS.renewMs;
  expect([readLeft(), share.left > 0]).toEqual([share.left, true]);
  // A failed spend keeps the demand up, so the holder releases nothing.
  fleet.now = share.endsAt;
  fleet.spend('a', 'c', 1000);
  expect([readLeft(), share.left > 0]).toEqual([0, true]);
});

test('a holder whose rate share runs out under steady demand only renews its lease', () => {
  const fleet = createFleet('r', RATE, 'a');
  const overload = () => fleet.spendEach('a', 'r', 20);
  fleet.advance(10_000, overload);
  const before = fleet.exchange('a').request.id;
  fleet.advance(2 * QUOTA_DEFAULTS.renewMs, overload);
  expect(fleet.request('a').id - before - 1).toBe(2);
});

test('a holder awaits a grant from its first failed spend until the response', () => {
  const fleet = createCountFleet();
  const readAwaited = () =>
    ['c', 'unknown'].filter((name) => fleet.holder('a').isAwaitingGrant(name));
  expect(readAwaited()).toEqual([]);
  fleet.spend('a', 'c', 1);
  expect(readAwaited()).toEqual(['c']);
  fleet.renew('a');
  expect(readAwaited()).toEqual([]);
});

test('a dropped resource is reported until a request that had the drop gets its response', () => {
  const resources = new TrackedResources(QUOTA_DEFAULTS, new ReportQueue());
  resources.add('r', RATE, 0, false);
  resources.review('all', 7, 61_000);
  resources.confirm(6, new Map());
  expect(resources.listDropped()).toEqual(['r']);
  resources.confirm(7, new Map());
  expect(resources.listDropped()).toEqual([]);
});

test('only the sessions that have demand now count as active', () => {
  const claims = new Claims();
  const request = new Fleet('a').request('a');
  const report = (session: number, perSecond: number): number => {
    const wants = [{ resource: 'c', quota: COUNT, perSecond, left: 0, need: 0 }];
    claims.update(session, { ...request, base: 0, wants });
    return claims.countActiveClaimants('c');
  };
  expect([1, 2, 3, 4].map((session) => report(session, 5))).toEqual([1, 2, 3, 4]);
  expect([report(1, 9), report(1, 0), report(1, 0)]).toEqual([4, 3, 3]);
  claims.drop(1);
  claims.drop(2);
  expect(claims.countActiveClaimants('c')).toBe(2);
});
