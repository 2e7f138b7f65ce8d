/** What one share allows at the edges of its window, its size and its bucket. */
import { describe, expect, test } from 'vitest';
import { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import type { CountGrant, RateGrant } from '../../../src/quota/ledger/message.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { RATE } from './support/count-and-rate.ts';
import { buildCountGrant, buildRateGrant } from './support/messages.ts';

const { SPENT, OVER, INSUFFICIENT, AT_LEADER } = SpendResult;

describe('a share of a count', () => {
  /** The share has 20 hits, and is usable until 1,000. Its window ends at 1,100. */
  function createShare(overrides: Partial<CountGrant> = {}): HeldCount {
    const share = new HeldCount();
    share.applyGrant(
      buildCountGrant({ granted: 20, free: 7, endsInMs: 1000, ...overrides }),
      100,
      900,
    );
    return share;
  }

  test.each<[string, Partial<CountGrant>, number, number, SpendResult]>([
    ['all of its hits', {}, 20, 999, SPENT],
    ['one hit more', {}, 21, 999, INSUFFICIENT],
    ['a hit when it ends', {}, 1, 1000, INSUFFICIENT],
    ['a hit when an exhausted window ends', { beyond: 'over' }, 1, 1000, INSUFFICIENT],
    ['one hit more in an exhausted window', { beyond: 'over' }, 21, 999, OVER],
    ['one hit more that the leader holds', { beyond: 'leader' }, 21, 999, AT_LEADER],
    ['a hit after a revocation', { isRevoked: true, beyond: 'over' }, 1, 999, OVER],
  ])('decides %s', (_, grant, hits, now, result) => {
    const share = createShare(grant);
    expect([share.spend(hits, now), share.left]).toEqual([result, result === SPENT ? 0 : 20]);
  });

  test('knows nothing before its first grant', () => {
    const share = new HeldCount();
    expect([share.getAvailability(0), share.endsAt <= 0, share.isRevoked]).toEqual([
      null,
      true,
      false,
    ]);
  });

  test('pays a debt only with usable hits', () => {
    expect(createShare({ isRevoked: true }).spendUpTo(5, 0)).toBe(0);
    const share = createShare();
    expect([share.spendUpTo(15, 999), share.spendUpTo(15, 999), share.left]).toEqual([15, 5, 0]);
  });

  test('describes its window until the window ends or the limit changes', () => {
    const share = createShare({ beyond: 'over' });
    const describeAt = (now: number) => [share.getAvailability(now), share.isKnownOver(now)];
    expect(describeAt(1099)).toEqual([{ own: 20, free: 7 }, true]);
    expect(describeAt(1100)).toEqual([null, false]);
    share.invalidate();
    expect(describeAt(0)).toEqual([null, false]);
    share.applyGrant(buildCountGrant({ granted: 20, isRevoked: true }), 0, 900);
    expect(describeAt(0)).toEqual([{ own: 0, free: 0 }, false]);
  });

  test.each([
    ['over', OVER],
    ['leader', INSUFFICIENT],
  ] as const)('that is lost keeps no hits, but remembers the window: %s', (beyond, result) => {
    const share = HeldCount.replaceLost(createShare({ beyond }));
    expect([share.spend(1, 999), share.getAvailability(1099)]).toEqual([
      result,
      { own: 0, free: 7 },
    ]);
  });

  test.each<[CountGrant['beyond'], number, number, boolean]>([
    ['request-more', 14, 999, false],
    ['request-more', 15, 999, true],
    ['request-more', 0, 1000, true],
    ['over', 20, 999, false],
    ['leader', 20, 1000, true],
  ])('with %s, %i hits spent and the time %i is running low: %s', (beyond, hits, now, isLow) => {
    const share = createShare({ beyond });
    share.spend(hits, 0);
    expect(share.isRunningLow(now)).toBe(isLow);
  });

  test('reports each spent or returned hit once, and returns none that was reported as spent', () => {
    const share = createShare({ used: 2, returned: 3 });
    const report = () => [share.hasUnreported, share.takeUnreported('c')];
    expect(report()).toEqual([false, null]);
    share.spend(5, 0);
    expect(report()).toMatchObject([true, { used: 5, returned: 0 }]);
    share.release(6);
    share.release(7);
    expect(report()).toMatchObject([true, { used: 0, returned: 4 }]);
    share.refund(2, 0);
    expect(report()).toEqual([false, null]);
    share.release(0);
    expect([share.left, ...report()]).toMatchObject([2, true, { used: 0, returned: 6 }]);
  });

  test('forgets its window only if it was granted nothing', () => {
    const shares = [createShare(), createShare({ granted: 0 })];
    for (const share of shares) share.forgetEmptyGrant();
    expect(shares.map(({ window }) => window >= 0)).toEqual([true, false]);
  });
});

describe('a share of a rate', () => {
  const START = 5300;
  function createShare(overrides: Partial<RateGrant> = {}): HeldRate {
    const share = new HeldRate(RATE, START);
    share.applyGrant(buildRateGrant({ rate: 2, burst: 4, ...overrides }), START);
    return share;
  }

  test('rejects nothing in its first second, or in the first second after a lapsed lease', () => {
    const share = createShare();
    const spendAround = (ms: number) => [
      share.spend(4, START + ms - 1),
      share.spend(4, START + ms),
    ];
    expect(spendAround(1000)).toEqual([INSUFFICIENT, OVER]);
    share.applyGrant(buildRateGrant({ rate: 2, burst: 4 }), START + 1000);
    expect(share.spend(4, START + 1000)).toBe(OVER);
    share.restart(START + 1500);
    expect(spendAround(2500)).toEqual([INSUFFICIENT, OVER]);
  });

  test('reads the tokens that have accrued since its last use', () => {
    const share = createShare();
    expect([share.getTokens(START + 1500), share.burst]).toEqual([3, 4]);
  });

  test('rejects nothing while it is empty', () => {
    expect(createShare({ rate: 0, burst: 0 }).spend(1, START + 5000)).toBe(INSUFFICIENT);
  });

  test.each<[Partial<RateGrant>, boolean, boolean]>([
    [{}, false, true],
    [{ beyond: 'leader' }, false, true],
    [{ rate: 0 }, true, true],
    [{ rate: 0, beyond: 'leader' }, false, false],
  ])('with %j is pending: %s, and asks for more once depleted: %s', (grant, isPending, isLow) => {
    const share = createShare(grant);
    expect([share.isPending, share.isRunningLow()]).toEqual([isPending, false]);
    share.spend(1, START);
    expect(share.isRunningLow()).toBe(isLow);
    share.applyGrant(null, START);
    expect([share.isPending, share.isRunningLow()]).toEqual([true, false]);
  });

  test('counts its spent hits by the second', () => {
    const share = createShare({ tokens: 4 });
    const spent = [1400, 1999, 2000].map((ms) => {
      share.spend(1, START + ms);
      return share.getSpent(START + ms);
    });
    expect([...spent, share.getSpent(START + 3000)]).toEqual([1, 2, 1, 0]);
  });
});
