/** What a holder tells the leader about its demand, and when it does so. */
import { describe, expect, test } from 'vitest';
import type { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import type { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { ReportQueue } from '../../../src/quota/ledger/report-queue.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { TrackedResources } from '../../../src/quota/ledger/tracked-resources.ts';
import {
  COUNT,
  createCountFleet,
  createFleet,
  getCountAccount,
  RATE,
} from './support/count-and-rate.ts';
import { buildCountGrant, buildRateGrant } from './support/messages.ts';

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

test('a holder still awaits a grant after the response to a request that had no demand', () => {
  const fleet = createCountFleet();
  const response = fleet.respond(fleet.request('a'));
  fleet.spend('a', 'c', 1);
  fleet.receive('a', response);
  expect(fleet.holder('a').isAwaitingGrant('c')).toBe(true);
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

describe('the next lease request', () => {
  const { renewMs, urgentMs } = QUOTA_DEFAULTS;

  /** Holder `a` has just got a share of `c` for its demand, and a share of `r`. */
  function createSupplied() {
    const fleet = createCountFleet(1_000_000);
    fleet.track('r', RATE, 'a');
    fleet.spend('a', 'c', 10);
    fleet.advance(1000);
    fleet.now += renewMs;
    fleet.spend('a', 'c', 1);
    fleet.renew('a');
    const holder = fleet.holder('a');
    return { fleet, holder, share: holder.find('c')?.share as HeldCount };
  }

  test.each<[string, (context: ReturnType<typeof createSupplied>) => unknown, number]>([
    ['a spend that leaves enough', ({ fleet }) => fleet.spend('a', 'c', 1), renewMs],
    [
      'a spend that leaves little',
      ({ fleet, share }) => fleet.spend('a', 'c', share.left),
      urgentMs,
    ],
    ['a failed spend', ({ fleet }) => fleet.spend('a', 'c', 5000), urgentMs],
    ['a jump in the demand for a rate', ({ fleet }) => fleet.spendEach('a', 'r', 50), urgentMs],
    ['a suspend', ({ holder }) => holder.endLease(), urgentMs],
    ['a shutdown', ({ holder }) => holder.leave(), urgentMs],
    [
      'a clock step',
      ({ fleet }) => {
        fleet.aheadMs = 1000;
        fleet.spend('a', 'c', 1);
      },
      urgentMs,
    ],
    [
      'a failed spend on the leader',
      ({ fleet, holder }) => {
        holder.isOnLeader = true;
        fleet.spend('a', 'c', 5000);
      },
      5,
    ],
    [
      'a spend on the leader that leaves enough',
      ({ fleet, holder }) => {
        holder.isOnLeader = true;
        fleet.spend('a', 'c', 1);
      },
      renewMs,
    ],
  ])('after %s', (_, act, delayMs) => {
    const context = createSupplied();
    const { fleet, holder } = context;
    act(context);
    const schedule = [holder.nextRequestAt - fleet.now, holder.needsEarlyRequest];
    expect(schedule).toEqual([delayMs, delayMs < renewMs]);
  });

  test('names a share that runs low, even if it is already urgent', () => {
    const { fleet, share } = createSupplied();
    fleet.spendEach('a', 'r', 50);
    fleet.spend('a', 'c', share.left);
    expect(fleet.request('a').wants).toMatchObject([{ resource: 'c', left: 0 }, { resource: 'r' }]);
  });

  test("carries a rate's changed demand when it is time to poll", () => {
    const fleet = createFleet('r', RATE, 'a', 'b');
    fleet.renew('a');
    fleet.spend('a', 'r', 1);
    const wants = [399, 400].map((now) => {
      fleet.now = now;
      return fleet.request('a').wants.length;
    });
    expect(wants).toEqual([0, 1]);
  });

  test('asks for the largest charge that failed, even while the lease had expired', () => {
    const { fleet, holder } = createSupplied();
    fleet.now += 10_000;
    for (const hits of [900, 5000, 800]) fleet.spend('a', 'c', hits);
    expect(holder.needsEarlyRequest).toBe(true);
    expect(fleet.request('a').wants[0]).toMatchObject({ need: 5000 });
  });

  test('does not ask again for a charge that the leader has answered', () => {
    const { fleet, holder } = createSupplied();
    fleet.spend('a', 'c', 5000);
    fleet.renew('a');
    expect(holder.toFullRequest(fleet.request('a')).wants[0]).toMatchObject({ need: 0 });
  });

  test('is the only one that can restore a lease after a suspend', () => {
    const { fleet, holder } = createSupplied();
    const response = fleet.respond(fleet.request('a'));
    holder.endLease();
    expect([fleet.receive('a', response), fleet.spend('a', 'c', 1)]).toEqual([
      'stale',
      SpendResult.EXPIRED,
    ]);
  });

  test('carries usage only with a changed count or a renewal', () => {
    const { fleet } = createSupplied();
    fleet.spend('a', 'c', 1);
    fleet.spendEach('a', 'r', 50);
    expect(fleet.exchange('a').request.report).toBeNull();
    fleet.spend('a', 'c', 5000);
    expect(fleet.exchange('a').request.report?.items).toMatchObject([{ used: 1 }]);
  });
});

describe('a review of the tracked counters', () => {
  function createTracked(granted: number, free: number, hits = 0) {
    const reports = new ReportQueue();
    const resources = new TrackedResources(QUOTA_DEFAULTS, reports);
    resources.add('c', COUNT, 0, false);
    const tracked = resources.byName.get('c')!;
    const share = tracked.share as HeldCount;
    share.applyGrant(buildCountGrant({ granted, free }), 0, 1e9);
    tracked.demand.record(hits, 0);
    return { reports, resources, share };
  }

  test.each([
    ['twice the hits that its demand needs', 34, 0, 1, 34],
    ['only what it needs of more', 35, 0, 1, 17],
    ['one hit without demand, while plenty is free', 9, 100, 0, 1],
    ['nothing without demand near the limit', 9, 99, 0, 0],
  ])('keeps %s', (_, granted, free, hits, left) => {
    const { resources, share } = createTracked(granted, free, hits);
    resources.review('all', 1, 0);
    expect(share.left).toBe(left);
  });

  test.each([
    [10, 1000],
    [11, 1011],
  ])("after %i more hits, a rate's demand of 1,000 is reported as %i", (hits, reported) => {
    const resources = new TrackedResources(QUOTA_DEFAULTS, new ReportQueue());
    resources.add('r', RATE, 0, false);
    const { demand, share } = resources.byName.get('r')!;
    (share as HeldRate).applyGrant(buildRateGrant({ rate: 1 }), 0);
    for (const [now, count] of [
      [0, 1000],
      [20, hits],
    ] as const) {
      demand.record(count, now);
      resources.review('rates', 1, now);
    }
    expect(resources.listWants(false)).toMatchObject([{ perSecond: 4 * reported }]);
  });

  test("reports a count's demand while there is any, and once more when it has ended", () => {
    const { resources } = createTracked(0, 0);
    const isReportedAt = (now: number): boolean => {
      resources.review('all', 1, now);
      const { length } = resources.listWants(true);
      resources.confirm(1, new Map([['c', buildCountGrant()]]));
      return length > 0;
    };
    expect([0, 0].map(isReportedAt)).toEqual([true, false]);
    resources.byName.get('c')?.demand.record(1, 0);
    expect([0, 30_000, 30_000].map(isReportedAt)).toEqual([true, true, false]);
  });

  test('repeats a want until its first grant, even without demand', () => {
    const resources = new TrackedResources(QUOTA_DEFAULTS, new ReportQueue());
    for (const quota of [COUNT, RATE]) resources.add(quota.kind, quota, 0, false);
    expect(resources.listWants(false)).toEqual([]);
    resources.review('all', 1, 0);
    resources.confirm(1, new Map());
    expect(resources.listWants(true)).toEqual([]);
    resources.review('all', 2, 0);
    resources.confirm(1, new Map());
    expect(resources.listWants(true)).toHaveLength(2);
  });

  test('asks again for an empty share that the leader has stopped granting', () => {
    const { resources, share } = createTracked(0, 0);
    for (const grants of [new Map([['c', buildCountGrant()]]), new Map()]) {
      resources.byName.get('c')!.isDue = true;
      resources.review('all', 1, 0);
      resources.confirm(1, grants);
      expect(share.window >= 0).toBe(grants.size > 0);
    }
  });

  test('drops a counter after an idle minute, once the ledger has all of its usage', () => {
    const { reports, resources, share } = createTracked(1, 1000);
    const isTrackedAt = (now: number): boolean => {
      resources.review('all', 1, now);
      return resources.byName.has('c');
    };
    expect([isTrackedAt(60_000), share.left]).toEqual([true, 1]);
    expect([isTrackedAt(60_001), share.left]).toEqual([true, 0]);
    reports.add(share.takeUnreported('c')!);
    expect(isTrackedAt(60_001)).toBe(true);
    reports.acknowledge(reports.next()!.sequence);
    expect(isTrackedAt(60_001)).toBe(false);
    resources.add('c', COUNT, 60_001, false);
    expect(resources.listDropped()).toEqual([]);
  });
});

test("usage at a window's end is reported for that window", () => {
  const fleet = createCountFleet();
  fleet.now = 59_000;
  fleet.spend('a', 'c', 10);
  fleet.renew('a');
  const request = fleet.request('a');
  fleet.spend('a', 'c', 3);
  fleet.now = 60_000;
  fleet.receive('a', fleet.respond(request));
  fleet.now += QUOTA_DEFAULTS.renewMs;
  fleet.renew('a');
  expect(getCountAccount(fleet).totals.used).toBe(3);
});
