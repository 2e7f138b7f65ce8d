/** Covers fresh rates, spare capacity, large charges, refunds and limit changes. */
import { describe, expect, test } from 'vitest';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import type { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import type { CountGrant, RateGrant } from '../../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { createFleet, getRateAccount } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

const { SPENT, OVER, INSUFFICIENT, AT_LEADER } = SpendResult;
const COUNT: Quota = { kind: 'count', limit: 1000, unit: Unit.HOUR };
const RATE: Quota = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 10 };

const getRateShare = (fleet: Fleet, name: string): HeldRate =>
  fleet.holder(name).find('r')?.share as HeldRate;
const getCountShare = (fleet: Fleet, name: string): HeldCount =>
  fleet.holder(name).find('c')?.share as HeldCount;

function leave(fleet: Fleet, name: string): void {
  fleet.holder(name).leave();
  for (let round = 0; round < 4 && !fleet.holder(name).hasLeft; round += 1) fleet.renew(name);
}

describe('an idle rate', () => {
  test('gives its whole burst to a lone holder', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.spend('a', 'r', 1);
    const [grant] = fleet.renew('a') as RateGrant[];
    expect(grant).toMatchObject({ rate: 100, burst: 10, tokens: 10 });
    expect(fleet.spendEach('a', 'r', 12)).toBe(10);
  });

  test('grants the full bucket in only one response', () => {
    const fleet = createFleet('r', RATE, 'a', 'b');
    fleet.spend('a', 'r', 1);
    fleet.spend('b', 'r', 1);
    const first = fleet.renew('a')[0] as RateGrant;
    expect(first.tokens).toBeGreaterThan(0);
    const full = fleet.holder('a').toFullRequest(fleet.request('a'));
    expect(fleet.respond(full)).toMatchObject({ grants: [{ tokens: 0 }] });
    const other = fleet.renew('b')[0] as RateGrant;
    expect(other).toMatchObject({ tokens: 0 });
    expect(other.rate).toBeGreaterThan(0);
  });

  test('starts empty if the response with the full bucket is lost', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.respond(fleet.request('a'));
    fleet.renew('a');
    expect(getRateShare(fleet, 'a').size.rate).toBe(100);
    // No hit has been spent, so the result must not be OVER.
    expect(fleet.spend('a', 'r', 1)).toBe(INSUFFICIENT);
    fleet.now += 11;
    expect(fleet.spend('a', 'r', 1)).toBe(SPENT);
    expect(fleet.spend('a', 'r', 1)).toBe(OVER);
  });

  test("is fresh again once it had no holder for the burst's refill time", () => {
    const fleet = new Fleet('lead', 'a', 'b');
    fleet.track('r', RATE, 'a');
    fleet.advance(1000, () => fleet.spend('a', 'r', 1));
    leave(fleet, 'a');
    expect(fleet.ledger.accounts.get('r')?.shares.size).toBe(0);
    fleet.track('r', RATE, 'b');
    fleet.tick();
    expect(fleet.renew('b')[0]).toMatchObject({ tokens: 0 });
    leave(fleet, 'b');
    fleet.now += 250;
    fleet.tick();
    fleet.now += 300;
    fleet.join('c');
    fleet.track('r', RATE, 'c');
    const [grant] = fleet.renew('c') as RateGrant[];
    expect(grant?.tokens).toBeGreaterThan(0);
  });

  test('stays in the ledger until its burst has refilled', () => {
    const fleet = new Fleet('lead', 'a');
    const slow: Quota = { kind: 'rate', limit: 1, unit: Unit.MINUTE, burst: 1 };
    fleet.track('r', slow, 'a');
    fleet.advance(3000);
    fleet.holder('a').leave();
    fleet.advance(20_000);
    expect(fleet.ledger.accounts.has('r')).toBe(true);
    fleet.advance(60_000);
    expect(fleet.ledger.accounts.has('r')).toBe(false);
  });

  test('is removed without delay if its limit is 0', () => {
    const fleet = new Fleet('lead', 'a');
    fleet.track('r', { ...RATE, limit: 0 }, 'a');
    fleet.advance(3000);
    fleet.holder('a').leave();
    fleet.advance(2000);
    expect(fleet.ledger.accounts.has('r')).toBe(false);
  });
});

describe('a rate with spare capacity', () => {
  test('grants more than the demand and reserves some for new claimants', () => {
    const fleet = new Fleet('lead', 'a', 'b');
    fleet.track('r', { ...RATE, limit: 1000, burst: 100 }, 'a', 'b');
    fleet.advance(5000, () => fleet.spend('a', 'r', 1));
    expect(getRateShare(fleet, 'a').size.rate).toBeGreaterThan(200);
    expect(getRateShare(fleet, 'b').size.rate).toBeGreaterThan(150);
    expect(fleet.ledger.accounts.get('r')).toMatchObject({ kind: 'rate' });
    expect(getRateAccount(fleet).free.rate).toBeGreaterThan(100);
  });

  test('sends overflow to the leader until demand reaches the limit', () => {
    const fleet = createFleet('r', RATE, 'lead', 'a', 'b');
    fleet.advance(3000, () => fleet.spend('a', 'r', 1));
    fleet.spendEach('a', 'r', 20);
    expect(fleet.spend('a', 'r', 1)).toBe(AT_LEADER);
    fleet.advance(10_000, () => {
      for (const name of ['lead', 'a', 'b']) fleet.spendEach(name, 'r', 20);
    });
    fleet.spendEach('a', 'r', 20);
    expect(fleet.spend('a', 'r', 1)).toBe(OVER);
    expect(fleet.spend('lead', 'r', 10)).toBe(OVER);
  });
});

describe('a charge larger than the share', () => {
  test('triggers an early request and is granted from the free hits', () => {
    const fleet = new Fleet('lead', 'a');
    fleet.track('c', COUNT, 'a');
    fleet.spend('a', 'c', 1);
    fleet.renew('a');
    expect(fleet.spend('a', 'c', 900)).toBe(INSUFFICIENT);
    expect(fleet.holder('a').needsEarlyRequest).toBe(true);
    expect(fleet.holder('a').nextRequestAt).toBe(QUOTA_DEFAULTS.urgentMs);
    const request = fleet.request('a');
    expect(request.wants[0]).toMatchObject({ need: 900 });
    expect(fleet.request('a').wants[0]).toMatchObject({ need: 0 });
    const response = fleet.respond(request);
    fleet.receive('a', response);
    expect(fleet.spend('a', 'c', 900)).toBe(SPENT);
  });

  test('gets only a normal chunk if too few hits are free', () => {
    const fleet = createFleet('c', COUNT, 'lead', 'a');
    fleet.spend('lead', 'c', 600);
    fleet.renew('lead');
    fleet.spend('lead', 'c', 600);
    fleet.spend('a', 'c', 500);
    const [grant] = fleet.renew('a') as CountGrant[];
    expect(grant?.granted).toBeLessThan(400);
    expect(grant?.free).toBe(1000 - 600 - (grant?.granted ?? 0));
  });

  test("is requested sooner by the leader's own holder", () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.renew('a');
    fleet.holder('a').isOnLeader = true;
    expect(fleet.spend('a', 'c', 900)).toBe(INSUFFICIENT);
    expect(fleet.holder('a').nextRequestAt).toBe(5);
  });
});

describe('refunds', () => {
  test('of a count can be spent again, even after the usage was reported', () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.spend('a', 'c', 1000);
    fleet.renew('a');
    expect(fleet.spend('a', 'c', 1000)).toBe(SPENT);
    fleet.now += QUOTA_DEFAULTS.renewMs;
    fleet.renew('a');
    const share = getCountShare(fleet, 'a');
    expect(share.refund(2000, fleet.now)).toBe(1000);
    expect([share.left, share.returnable]).toEqual([1000, 0]);
    expect(fleet.spend('a', 'c', 400)).toBe(SPENT);
    leave(fleet, 'a');
    expect(fleet.ledger.findViolation()).toBe(null);
    const outcomes = fleet.outcomes.filter(({ outcome }) => outcome.kind === 'reported');
    expect(outcomes.map(({ outcome }) => outcome)).toEqual([{ kind: 'reported', excess: 0 }]);
  });

  test('have no effect after the window ends', () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.spend('a', 'c', 5);
    fleet.renew('a');
    fleet.spend('a', 'c', 5);
    const share = getCountShare(fleet, 'a');
    expect(share.refund(5, share.endsAt)).toBe(0);
    expect(share.spendUpTo(5, share.endsAt)).toBe(0);
  });

  test('of a rate are limited to the current second and the burst', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.renew('a');
    const share = getRateShare(fleet, 'a');
    expect(share.refund(3, fleet.now)).toBe(0);
    expect(fleet.spend('a', 'r', 8)).toBe(SPENT);
    expect(share.refund(30, fleet.now)).toBe(8);
    expect(share.refund(30, fleet.now)).toBe(0);
    expect(share.left).toBe(10);
    fleet.spend('a', 'r', 4);
    fleet.now += 1100;
    expect(share.refund(4, fleet.now)).toBe(0);
  });
});

describe('a limit change', () => {
  const getLimit = (fleet: Fleet) => fleet.ledger.accounts.get('c')?.quota.limit;

  test('is applied once, when most replicas report it', () => {
    const fleet = createFleet('c', COUNT, 'a', 'b', 'c');
    const sendToAll = (): void => {
      for (const name of fleet.holders.keys()) fleet.spend(name, 'c', 1);
    };
    fleet.advance(3000, sendToAll);
    fleet.track('c', { ...COUNT, limit: 2000 }, 'a');
    fleet.advance(3000, sendToAll);
    expect(getLimit(fleet)).toBe(1000);
    fleet.track('c', { ...COUNT, limit: 2000 }, 'b');
    fleet.advance(3000, sendToAll);
    expect(getLimit(fleet)).toBe(2000);
    fleet.advance(3000, sendToAll);
    const quotaCommands = fleet.outcomes.filter(({ command }) => command.kind === 'set-quota');
    expect(quotaCommands).toHaveLength(2);
  });

  test('is applied to an idle counter when the last replica reports it', () => {
    const fleet = createFleet('c', COUNT, 'a', 'b', 'c');
    fleet.advance(3000);
    const limits = ['a', 'b', 'c'].map((name) => {
      fleet.track('c', { ...COUNT, limit: 2000 }, name);
      fleet.advance(3000);
      return getLimit(fleet);
    });
    expect(limits).toEqual([1000, 1000, 2000]);
  });

  test.each([
    { ...COUNT, limit: 50 },
    { ...COUNT, limit: 5000 },
    { ...RATE, limit: 20 },
    { ...RATE, limit: 5000 },
  ])('to a $kind of $limit is not undone by replicas without requests', (own) => {
    const fleet = createFleet('c', own.kind === 'count' ? COUNT : RATE, 'a', 'b', 'serving');
    fleet.advance(3000);
    fleet.track('c', own, 'serving');
    fleet.advance(1000, () => fleet.spend('serving', 'c', 1));
    expect(getLimit(fleet)).toBe(own.limit);
    fleet.advance(30_000);
    expect(getLimit(fleet)).toBe(own.limit);
  });

  test.each([
    { limit: 5000, used: 2000, result: SPENT },
    { limit: 50, used: 50, result: OVER },
  ])('to $limit decides the first request after an idle reload', ({ limit, used, result }) => {
    const fleet = new Fleet('a', 'b', 'serving');
    const send = (hits: number): SpendResult => {
      fleet.track('c', { ...COUNT, limit }, 'serving');
      expect(fleet.spend('serving', 'c', hits)).toBe(INSUFFICIENT);
      fleet.renew('serving');
      return fleet.spend('serving', 'c', hits);
    };
    expect(send(used)).toBe(SPENT);
    fleet.advance(70_000);
    fleet.track('c', COUNT, 'a', 'b', 'serving');
    fleet.advance(6000);
    expect(getLimit(fleet)).toBe(COUNT.limit);
    expect(send(1)).toBe(result);
  });

  test('is not applied by a new leader that has heard from only some replicas', () => {
    const fleet = createFleet('c', COUNT, 'a', 'b', 'c');
    fleet.advance(3000);
    fleet.term = 2;
    fleet.lead('a');
    fleet.track('c', { ...COUNT, limit: 5 }, 'a');
    fleet.renew('a');
    fleet.now += 300;
    fleet.tick();
    expect(getLimit(fleet)).toBe(1000);
    fleet.advance(5000);
    expect(getLimit(fleet)).toBe(1000);
  });

  test('triggers an early lease request', () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.renew('a');
    fleet.track('c', COUNT, 'a');
    expect(fleet.holder('a').nextRequestAt).toBe(QUOTA_DEFAULTS.renewMs);
    fleet.track('c', { ...COUNT, limit: 5 }, 'a');
    expect(fleet.holder('a').nextRequestAt).toBe(QUOTA_DEFAULTS.urgentMs);
  });

  test('is ignored without a majority, or if the quota has another kind or is invalid', () => {
    const fleet = createFleet('c', COUNT, 'a', 'b', 'c');
    fleet.advance(3000);
    for (const [name, limit] of Object.entries({ a: 1, b: 2, c: 3 })) {
      fleet.track('c', { ...COUNT, limit }, name);
    }
    fleet.advance(3000);
    expect(getLimit(fleet)).toBe(1000);
    const unusable: Quota[] = [
      { ...RATE, unit: Unit.HOUR },
      { ...COUNT, limit: -1 },
    ];
    for (const quota of unusable) {
      fleet.track('c', quota, 'a', 'b', 'c');
      fleet.advance(3000);
    }
    expect(fleet.ledger.accounts.get('c')?.quota).toEqual(COUNT);
  });
});
