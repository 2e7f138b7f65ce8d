/** Tests that lease messages carry only changes, and that no change is lost. */
import { describe, expect, test } from 'vitest';
import { SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { Fleet } from './support/fleet.ts';

const COUNT: Quota = { kind: 'count', limit: 1000, unit: Unit.DAY };
const RATE: Quota = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 10 };

const getRate = (fleet: Fleet, name: string): number =>
  (fleet.holder(name).find('r')?.share as HeldRate | undefined)?.size.rate ?? 0;

/** Replica `a` holds the rate `r` and has no demand for it. */
function createSettledFleet(): Fleet {
  const fleet = new Fleet('lead', 'a');
  fleet.track('r', RATE, 'a');
  fleet.advance(6000);
  return fleet;
}

/** Replica `a` also holds the count `c`, and the leader has just checked all of its grants. */
function createFleetWithCount(): Fleet {
  const fleet = createSettledFleet();
  fleet.track('c', COUNT, 'a');
  fleet.spend('a', 'c', 1);
  fleet.advance(11_000);
  fleet.now += 250;
  fleet.exchange('a');
  return fleet;
}

const listGranted = (fleet: Fleet): string[] => fleet.renew('a').map(({ resource }) => resource);

describe.each([COUNT, RATE])('with 1,000 keys of a $kind quota', (quota) => {
  test('messages carry only the key that changed, and every key stays spendable', {
    tags: 'slow',
  }, () => {
    const fleet = new Fleet('lead', 'a');
    const keys = Array.from({ length: 1000 }, (_, index) => `key-${index}`);
    for (const key of keys) {
      fleet.track(key, quota, 'a');
      fleet.spend('a', key, 1);
    }
    fleet.advance(11_000);
    fleet.now += QUOTA_DEFAULTS.renewMs;
    expect(fleet.exchange('a')).toMatchObject({
      request: { wants: [], report: null },
      response: { grants: [] },
    });
    fleet.track('new', quota, 'a');
    fleet.spend('a', 'new', 1);
    expect(fleet.exchange('a')).toMatchObject({
      request: { wants: [{ resource: 'new' }] },
      response: { grants: [{ resource: 'new' }] },
    });
    expect(keys.filter((key) => fleet.spend('a', key, 1) !== SpendResult.SPENT)).toEqual([]);
  });
});

describe('a lost message', () => {
  test('does not lose a want', () => {
    const fleet = createSettledFleet();
    fleet.track('other', RATE, 'a');
    fleet.request('a');
    expect(fleet.exchange('a').request.wants).toMatchObject([{ resource: 'other' }]);
    expect(fleet.exchange('a').request.wants).toEqual([]);
  });

  test('does not lose a lowered share', () => {
    const fleet = createSettledFleet();
    fleet.apply([{ kind: 'set-quota', ts: 0, resource: 'r', quota: { ...RATE, limit: 10 } }]);
    fleet.now += 250;
    fleet.tick();
    fleet.respond(fleet.request('a'));
    expect(getRate(fleet, 'a')).toBeGreaterThan(10);
    fleet.renew('a');
    expect(getRate(fleet, 'a')).toBeLessThanOrEqual(10);
  });

  test('does not lose a change of a count, although the next request follows immediately', () => {
    const fleet = createFleetWithCount();
    fleet.apply([{ kind: 'set-quota', ts: 0, resource: 'c', quota: { ...COUNT, limit: 500 } }]);
    fleet.now += 250;
    fleet.respond(fleet.request('a'));
    expect(listGranted(fleet)).toEqual(['c']);
  });
});

describe('a response that follows another one immediately', () => {
  test('leaves a changed count for later, unless the request names it', () => {
    const fleet = createFleetWithCount();
    fleet.apply([{ kind: 'set-quota', ts: 0, resource: 'c', quota: { ...COUNT, limit: 500 } }]);
    fleet.track('new', COUNT, 'a');
    expect(listGranted(fleet)).toEqual(['new']);
    fleet.now += 250;
    expect(listGranted(fleet)).toEqual(['c']);
  });

  test('includes a lowered share of a rate', () => {
    const fleet = createFleetWithCount();
    const { session } = fleet.holder('a');
    const generation = fleet.ledger.accounts.get('r')?.shares.get(session)?.generation ?? 0;
    fleet.apply([
      { kind: 'revoke', ts: 0, resource: 'r', session, generation, amount: 1, burst: 1 },
    ]);
    fleet.exchange('a');
    expect(getRate(fleet, 'a')).toBe(1);
  });
});

test('a full request gets a full response, also if it is an earlier leader that the holder has seen', () => {
  const fleet = createSettledFleet();
  const full = fleet.holder('a').toFullRequest(fleet.request('a'));
  const expected = { isPartial: false, grants: [{ resource: 'r' }] };
  expect(fleet.respond(full)).toMatchObject(expected);
  fleet.elect('lead');
  fleet.respond(full);
  expect(fleet.respond({ ...full, base: 1 })).toMatchObject(expected);
});

test('a rate without a share is not reported as removed while the holder wants it', () => {
  const fleet = new Fleet('lead', 'a');
  fleet.track('r', { ...RATE, limit: 1, burst: 1 }, 'lead', 'a');
  fleet.advance(6000);
  fleet.renew('a');
  expect([fleet.renew('a'), fleet.spend('a', 'r', 1)]).toEqual([[], SpendResult.AT_LEADER]);
});

test('a delayed request does not undo a later one', () => {
  const fleet = createSettledFleet();
  const delayed = fleet.holder('a').toFullRequest(fleet.request('a'));
  fleet.track('other', RATE, 'a');
  fleet.renew('a');
  fleet.respond(delayed);
  fleet.advance(3000);
  expect(fleet.ledger.accounts.get('other')?.shares.size).toBe(1);
});

test('a dropped resource leaves the ledger and then the responses', () => {
  const fleet = createSettledFleet();
  fleet.advance(65_000);
  expect(fleet.ledger.accounts.size).toBe(0);
  expect(fleet.exchange('a')).toMatchObject({
    request: { dropped: [] },
    response: { grants: [] },
  });
});

test('a new leader keeps the shares and gets a full request next', () => {
  const fleet = createSettledFleet();
  const rate = getRate(fleet, 'a');
  fleet.term = 2;
  fleet.lead('lead');
  expect(fleet.exchange('a').response).toMatchObject({ serial: 0, isPartial: false });
  expect(fleet.tick()).toEqual([]);
  expect(fleet.holder('a').nextRequestAt).toBe(fleet.now + QUOTA_DEFAULTS.urgentMs);
  expect(fleet.exchange('a').request).toMatchObject({ base: 0, wants: [{ resource: 'r' }] });
  expect(getRate(fleet, 'a')).toBe(rate);
});

test('polling for a contended rate adds no usage reports to the log', () => {
  const fleet = new Fleet('lead', 'a');
  fleet.track('r', RATE, 'lead', 'a');
  fleet.track('c', { ...COUNT, limit: 1_000_000 }, 'a');
  const spend = (): void => {
    for (const name of ['lead', 'a']) fleet.spendEach(name, 'r', 5);
    fleet.spend('a', 'c', 1);
  };
  fleet.advance(10_000, spend);
  expect(fleet.holder('a').nextRequestAt - fleet.now).toBeLessThanOrEqual(400);
  const before = fleet.outcomes.length;
  fleet.advance(4 * QUOTA_DEFAULTS.renewMs, spend);
  const reports = fleet.outcomes.slice(before).filter(({ command }) => command.kind === 'report');
  expect(reports).toHaveLength(4);
  fleet.advance(10_000);
  expect(fleet.exchange('a').response).toMatchObject({ pollMs: 0 });
});

test("the leader's own resources displace the rates that it tracks for other replicas", () => {
  const fleet = new Fleet('lead');
  const leader = fleet.holder('lead');
  let borrowed = 0;
  while (leader.track(`borrowed-${borrowed}`, RATE, 0, true)) borrowed += 1;
  expect(borrowed).toBeGreaterThan(1000);
  expect(fleet.request('lead').wants).toHaveLength(borrowed);
  for (let own = 0; own < SHARES_PER_SESSION_MAX; own += 1) {
    expect(leader.track(`own-${own}`, RATE, 0)).toBe(true);
    if (own % 8 === 0) fleet.request('lead');
  }
});

test('the leader keeps the counts that it tracks for other replicas, because they hold hits', () => {
  const fleet = new Fleet('lead');
  const leader = fleet.holder('lead');
  leader.track('borrowed', COUNT, 0, true);
  for (let own = 1; own < SHARES_PER_SESSION_MAX; own += 1) leader.track(`own-${own}`, RATE, 0);
  expect(fleet.request('lead').wants).toHaveLength(SHARES_PER_SESSION_MAX);
});
