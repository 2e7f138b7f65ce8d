/** How a holder follows the leader's roster, and how it rotates its session to free places. */
import { describe, expect, test } from 'vitest';
import {
  NAME_BYTES_MAX,
  RESOURCES_MAX,
  SHARES_PER_SESSION_MAX,
} from '../../../src/core/rules/leased/bounds.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { Claims } from '../../../src/quota/ledger/claims.ts';
import type { GrantedLease, Roster } from '../../../src/quota/ledger/message.ts';
import { computeDigest, HeldRoster } from '../../../src/quota/ledger/ownership/roster.ts';
import { Rotations } from '../../../src/quota/ledger/ownership/rotations.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { COUNT, getCountAccount, RATE } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';
import { LedgerBench } from './support/ledger-bench.ts';

const LONG_KEY = 'k'.repeat(NAME_BYTES_MAX);
const ROSTER: Roster = {
  id: 2,
  closed: [{ unit: Unit.MINUTE, endsInMs: 900 }],
  entries: [
    { digest: computeDigest(LONG_KEY), carried: null },
    { digest: computeDigest('evicted'), carried: 3 },
  ],
};

describe('a held roster', () => {
  const read = (roster: HeldRoster, now: number, unit: Unit = Unit.MINUTE) => [
    ...[LONG_KEY, `${LONG_KEY}k`, 'evicted', 'new'].map((key) => roster.isExcluded(key, unit, now)),
    roster.getCarriedHits('evicted', unit, now),
  ];
  const CLOSED = [false, true, true, true, 3];
  const OPEN = [false, false, false, false, 0];

  test('excludes the counters of a closed unit that the ledger does not keep, until the closure ends', () => {
    const roster = new HeldRoster();
    expect(roster.hasCarriedHits).toBe(false);
    roster.apply(ROSTER, 100);
    expect([read(roster, 999), read(roster, 1000), read(roster, 0, Unit.HOUR)]).toEqual([
      CLOSED,
      OPEN,
      OPEN,
    ]);
    expect(roster.hasCarriedHits).toBe(true);
    roster.apply(undefined, 100);
    expect([roster.id, roster.hasCarriedHits, read(roster, 0)]).toEqual([0, false, OPEN]);
  });

  test.each([
    ['its own ID extends the closure', 2, CLOSED],
    ['another ID is ignored', 3, OPEN],
  ])('without entries and with %s', (_, id, expected) => {
    const roster = new HeldRoster();
    roster.apply(ROSTER, 100);
    roster.apply({ ...ROSTER, id, entries: null }, 200);
    expect([roster.id, read(roster, 1000)]).toEqual([2, expected]);
  });

  test('uses the digests of the released format', () => {
    expect(computeDigest('')).toBe('47DEQpj8HBSa');
  });
});

describe('a holder that follows rosters', () => {
  const createFleet = (): Fleet => new Fleet({ name: 'lead', placesMax: 100 }, 'a');
  const renewWith = (fleet: Fleet, fields: Partial<GrantedLease>): void => {
    const response = fleet.respond(fleet.request('a')) as GrantedLease;
    fleet.receive('a', { ...response, ...fields });
  };

  test('drops the counters that it excludes, and returns their unspent hits', () => {
    const fleet = createFleet();
    const quotas = { c: COUNT, [LONG_KEY]: COUNT, hourly: { ...COUNT, unit: Unit.HOUR }, r: RATE };
    for (const [key, quota] of Object.entries(quotas)) fleet.track(key, quota, 'a');
    fleet.spend('a', 'c', 10);
    fleet.renew('a');
    fleet.spend('a', 'c', 3);
    const closed = [Unit.MINUTE, Unit.SECOND].map((unit) => ({ unit, endsInMs: 900 }));
    renewWith(fleet, { roster: { ...ROSTER, closed } });
    const tracked = Object.keys(quotas).filter((key) => fleet.holder('a').find(key));
    expect(tracked).toEqual([LONG_KEY, 'hourly']);
    expect(fleet.holder('a').track('c', COUNT, fleet.now)).toBe(false);
    fleet.now += fleet.options.renewMs;
    expect(fleet.exchange('a').request.dropped).toEqual(['c', 'r']);
    expect(getCountAccount(fleet).taken).toBe(3);
  });

  test('holds a burst of new counters for the leader to choose from, for one lease', () => {
    const fleet = createFleet();
    const holder = fleet.holder('a');
    fleet.now = 500;
    fleet.renew('a');
    for (let index = 1; index < RESOURCES_MAX; index++) holder.track(`k${index}`, COUNT, 500);
    expect(fleet.request('a').wants).toHaveLength(SHARES_PER_SESSION_MAX);
    const attempts = [10_500, 10_499, 10_499].map((now, n) => holder.track(`late${n}`, COUNT, now));
    expect(attempts).toEqual([false, true, false]);
  });

  test('rotates its session without pauses, and returns its unspent hits', () => {
    const fleet = createFleet();
    const holder = fleet.holder('a');
    fleet.track('c', COUNT, 'a');
    fleet.spend('a', 'c', 10);
    fleet.renew('a');
    fleet.spend('a', 'c', 3);
    const { session } = holder;
    renewWith(fleet, { shouldRotate: true });
    expect(fleet.spend('a', 'c', 0)).toBe(SpendResult.EXPIRED);
    for (let step = 0; step < 3; step++) {
      expect(holder.nextRequestAt).toBeLessThanOrEqual(fleet.now);
      fleet.renew('a');
    }
    expect(holder.nextRequestAt).toBeGreaterThan(fleet.now);
    expect(fleet.ledger.findSession('a', 2)?.id).toBe(holder.session);
    expect([fleet.ledger.sessions.has(session), getCountAccount(fleet).taken]).toEqual([false, 3]);
    fleet.advance(100, () => fleet.spend('a', 'c', 1));
    expect(fleet.spend('a', 'c', 1)).toBe(SpendResult.SPENT);
  });

  test.each(['before', 'after'])(
    'leaves for good if it shuts down %s a request to rotate',
    (order) => {
      const fleet = createFleet();
      const response = fleet.respond(fleet.request('a')) as GrantedLease;
      if (order === 'before') fleet.holder('a').leave();
      fleet.receive('a', { ...response, shouldRotate: true });
      if (order === 'after') fleet.holder('a').leave();
      fleet.advance(1000);
      expect([fleet.holder('a').hasLeft, fleet.ledger.sessions.size]).toEqual([true, 1]);
    },
  );
});

describe('the leader asks for a rotation', () => {
  const HOUR_MS = 3_600_000;
  const LAST_MINUTE = HOUR_MS - 60_000;

  /** Session 1 has shares of 2 hourly counters that nobody wants. The ledger has `size` accounts. */
  function createRotations(size = 40) {
    const bench = new LedgerBench();
    const claims = new Claims();
    for (let index = 2; index < size; index++)
      bench.apply({
        kind: 'set-quota',
        resource: `k${index}`,
        quota: { ...COUNT, unit: Unit.HOUR },
      });
    for (const resource of ['k2', 'k3']) bench.allocate(resource, 1, 1);
    bench.allocate('r', 2, 1, 1);
    return { bench, claims, rotations: new Rotations(bench.ledger, claims) };
  }

  test.each([
    ['in the last minute of the window', 40, 2, LAST_MINUTE, true],
    ['not earlier', 40, 2, LAST_MINUTE - 1, false],
    ['not if more places are free than it would gain', 40, 3, LAST_MINUTE, false],
    ['not for less than 5% of the accounts', 41, 2, LAST_MINUTE, false],
  ])('%s', (_, size, freePlaces, time, isDue) => {
    const { rotations } = createRotations(size);
    rotations.review(freePlaces, 0, time);
    expect([rotations.take(2, 0), rotations.take(1, 0)]).toEqual([false, isDue]);
  });

  test('not for a counter that a replica wants', () => {
    const { claims, rotations } = createRotations();
    const wants = [{ resource: 'k2', quota: COUNT, perSecond: 0, left: 0, need: 0 }];
    claims.update(2, { ...new Fleet('a').request('a'), base: 0, wants });
    rotations.review(0, 0, LAST_MINUTE);
    expect(rotations.take(1, 0)).toBe(false);
  });

  test('at most every 200 ms, in rounds that are 20 s apart', () => {
    const { bench, rotations } = createRotations();
    rotations.review(0, 1000, LAST_MINUTE);
    expect([1000, 1199, 1200].map((now) => rotations.take(1, now))).toEqual([true, false, true]);
    bench.allocate('k4', 2, 1);
    const results = [20_999, 21_000].map((now) => {
      rotations.review(0, now, LAST_MINUTE);
      return rotations.take(2, now);
    });
    expect(results).toEqual([false, true]);
  });

  test('at once if a session is full', () => {
    const { bench, rotations } = createRotations(SHARES_PER_SESSION_MAX + 2);
    for (let index = 4; index <= SHARES_PER_SESSION_MAX; index++) bench.allocate(`k${index}`, 1, 1);
    expect(rotations.take(1, 0)).toBe(false);
    bench.allocate('c', 1, 1);
    expect(rotations.take(1, 0)).toBe(true);
  });
});
