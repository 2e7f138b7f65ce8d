/** What the leader proposes and responds for single requests and ticks. */
import { describe, expect, test } from 'vitest';
import { REPORT_ITEMS_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Command } from '../../../src/quota/ledger/command.ts';
import type { GrantedLease, LeaseRequest, Want } from '../../../src/quota/ledger/message.ts';
import { COUNT, createFleet, getRateAccount, RATE } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

const LAST_HIT = { quota: { ...COUNT, limit: 1 }, perSecond: 1 };

const listKinds = (commands: readonly Command[]): string[] => commands.map(({ kind }) => kind);

/** Builds a full request that has only this want. */
function buildRequest(fleet: Fleet, name: string, want: Partial<Want>): LeaseRequest {
  const wants = [{ resource: 'c', quota: COUNT, perSecond: 0, left: 0, need: 0, ...want }];
  return { ...fleet.request(name), base: 0, wants };
}

const ask = (fleet: Fleet, name: string, want: Partial<Want>) =>
  (fleet.respond(buildRequest(fleet, name, want)) as GrantedLease).grants[0];

describe('a top-up of a count', () => {
  test.each<[string, Partial<Want>, number]>([
    ['covers one renewal interval with headroom', { perSecond: 8 }, 30],
    ['fills a share that is half spent', { perSecond: 8, left: 15 }, 15],
    ['waits until then', { perSecond: 8, left: 16 }, 0],
    ['needs demand', {}, 0],
    ['covers a waiting request', { left: 100, need: 700 }, 600],
    ['covers a waiting request for all the remaining hits', { need: 1000 }, 1000],
    ['ignores a request for more', { need: 1001 }, 0],
  ])('%s', (_, want, granted) => {
    const fleet = new Fleet('lead', 'a');
    expect(ask(fleet, 'a', want)).toMatchObject({ granted, free: 1000 - granted });
    const proposed = fleet.outcomes.filter(({ command }) => command.kind === 'allocate');
    expect(proposed).toHaveLength(granted > 0 ? 1 : 0);
  });

  test('leaves the last hits to the leader, which decides until it has spent them', () => {
    const fleet = new Fleet('lead', 'a', 'b');
    const quota = { ...COUNT, limit: 3 };
    const want = { quota, perSecond: 0.1, need: 1 };
    expect(ask(fleet, 'a', want)).toMatchObject({ granted: 1, beyond: 'request-more' });
    expect(ask(fleet, 'b', want)).toMatchObject({ granted: 1, beyond: 'leader' });
    expect(ask(fleet, 'a', want)).toMatchObject({ granted: 1, beyond: 'leader' });
    expect(ask(fleet, 'lead', { quota })).toMatchObject({ granted: 0, beyond: 'request-more' });
    expect(ask(fleet, 'lead', want)).toMatchObject({ granted: 1, beyond: 'over' });
    expect(ask(fleet, 'a', want)).toMatchObject({ free: 0, beyond: 'leader' });
    const items = [{ resource: 'c', window: fleet.moment.wall, used: 1, returned: 0 }];
    fleet.respond({ ...fleet.request('lead'), report: { sequence: 1, items } });
    expect(ask(fleet, 'a', want)).toMatchObject({ beyond: 'over' });
  });

  test("does not refer to the leader's hits of an earlier window", () => {
    const fleet = new Fleet('lead', 'a');
    ask(fleet, 'lead', { need: 5 });
    fleet.now += 60_000;
    expect(ask(fleet, 'a', { need: 1000 })).toMatchObject({ granted: 1000, beyond: 'over' });
    expect(ask(fleet, 'lead', {})).toMatchObject({ granted: 0, isRevoked: false });
  });

  test("stays in the ledger's window if the leader's clock is behind", () => {
    const fleet = new Fleet('lead', 'a');
    const { wall } = fleet.moment;
    ask(fleet, 'lead', { need: 1000 });
    fleet.apply([{ kind: 'set-time', ts: wall + 60_000 }]);
    expect(ask(fleet, 'a', { need: 5 })).toMatchObject({ window: wall + 60_000, granted: 5 });
  });

  test("goes to the leader's newest session after a restart", () => {
    const fleet = new Fleet('lead', 'a', 'b');
    for (const name of ['a', 'b']) ask(fleet, name, { ...LAST_HIT, left: 1 });
    fleet.join('lead', 2);
    fleet.join('a', 3);
    expect(ask(fleet, 'lead', LAST_HIT)).toMatchObject({ granted: 1 });
  });

  test('goes to another holder if the leader has no room, and proposes nothing for the leader', () => {
    const fleet = new Fleet('lead', 'a', 'b');
    const keys = Array.from({ length: SHARES_PER_SESSION_MAX }, (_, index) => `k${index}`);
    const wants = keys.map((resource) => ({
      resource,
      quota: COUNT,
      perSecond: 0,
      left: 0,
      need: 1,
    }));
    fleet.respond({ ...fleet.request('lead'), base: 0, wants });
    expect(fleet.grantor.receive(buildRequest(fleet, 'lead', LAST_HIT), fleet.moment)).toEqual([]);
    ask(fleet, 'b', { ...LAST_HIT, left: 1 });
    expect(ask(fleet, 'a', LAST_HIT)).toMatchObject({ granted: 1, beyond: 'over' });
  });

  test.each(['leaves', 'expires'])('no longer waits for a holder that %s', (how) => {
    const fleet = new Fleet('lead', 'a', 'b');
    ask(fleet, 'b', { ...LAST_HIT, left: 1 });
    fleet.now = 11_200;
    fleet.renew('a');
    // The proposal to end the session is still on its way.
    if (how === 'expires') fleet.grantor.tick(fleet.moment);
    else fleet.grantor.receive({ ...fleet.request('b'), isLeaving: true }, fleet.moment);
    expect(ask(fleet, 'a', LAST_HIT)).toMatchObject({ granted: 1 });
  });

  test('ends before its window, even on a slow clock', () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.now = 55_000;
    fleet.spend('a', 'c', 1);
    expect(fleet.renew('a')).toMatchObject([{ endsInMs: 5000 }]);
    const isSpendable = [59_499, 59_500].map((now) => {
      fleet.now = now;
      return fleet.findSpendableShare('a', 'c') !== null;
    });
    expect(isSpendable).toEqual([true, false]);
  });
});

describe('a request', () => {
  test.each<[string, Partial<LeaseRequest>]>([
    ["another replica's session", { instance: 'b' }],
    ["another run's session", { incarnation: 2 }],
    ['an unknown session', { session: 99, isLeaving: false }],
    ['no session while leaving', { session: 0, instance: 'new' }],
  ])('with %s changes nothing', (_, fields) => {
    const fleet = new Fleet('a', 'b');
    const request = { ...fleet.request('a'), isLeaving: true, ...fields };
    expect(fleet.grantor.receive(request, fleet.moment)).toEqual([]);
  });

  test('gets nothing once its session is being closed', () => {
    const fleet = new Fleet('a');
    const leaving = { ...fleet.request('a'), isLeaving: true };
    expect(listKinds(fleet.grantor.receive(leaving, fleet.moment))).toEqual(['close-session']);
    const late = buildRequest(fleet, 'a', { need: 1 });
    expect(fleet.grantor.receive(late, fleet.moment)).toEqual([]);
  });

  test('cannot open or use the marker of a closed unit', () => {
    expect(ask(new Fleet('a'), 'a', { resource: '(closed:day)', need: 1 })).toBeUndefined();
  });

  test('with an invalid quota proposes nothing, unless the counter exists', () => {
    const fleet = new Fleet('a');
    const invalid = { quota: { ...COUNT, limit: -1 }, need: 1 };
    expect(fleet.grantor.receive(buildRequest(fleet, 'a', invalid), fleet.moment)).toEqual([]);
    ask(fleet, 'a', {});
    const commands = fleet.grantor.receive(buildRequest(fleet, 'a', invalid), fleet.moment);
    expect(listKinds(commands)).toEqual(['allocate']);
  });

  test('that is repeated proposes its report only once', () => {
    const fleet = new Fleet('a');
    const request = { ...fleet.request('a'), report: { sequence: 1, items: [] } };
    fleet.respond(request);
    expect(fleet.grantor.receive(request, fleet.moment)).toEqual([]);
  });

  test('cannot put more usage into one command than voters can decode', () => {
    const fleet = new Fleet('a');
    ask(fleet, 'a', {});
    const item = { resource: 'c', window: 0, used: 1, returned: 0 };
    const report = { sequence: 1, items: Array.from({ length: REPORT_ITEMS_MAX + 1 }, () => item) };
    const commands = fleet.grantor.receive({ ...fleet.request('a'), report }, fleet.moment);
    expect(commands).toMatchObject([{ items: { length: REPORT_ITEMS_MAX } }]);
  });

  test('with changes for an earlier leader is not applied', () => {
    const fleet = createFleet('c', COUNT, 'a');
    fleet.renew('a');
    const full = fleet.holder('a').toFullRequest(fleet.request('a'));
    fleet.elect('a');
    fleet.respond(full);
    const partial = { ...fleet.request('a'), dropped: ['c'] };
    expect(fleet.respond(partial)).toMatchObject({
      serial: 0,
      isPartial: false,
      grants: [{ resource: 'c' }],
    });
  });

  test('changes shares at once only if its demand exceeds its own', () => {
    const fleet = new Fleet('a', 'b');
    const want = { resource: 'r', quota: RATE };
    ask(fleet, 'a', { ...want, perSecond: 1 });
    const rate = getRateAccount(fleet).held.rate;
    const plan = (perSecond: number) =>
      listKinds(
        fleet.grantor.receive(buildRequest(fleet, 'a', { ...want, perSecond }), fleet.moment),
      );
    expect([plan(rate), plan(rate + 1)]).toEqual([[], ['allocate']]);
  });

  test('acknowledges to a new leader what the previous one lowered', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.renew('a');
    fleet.set('r', { ...RATE, limit: 50 });
    fleet.tick();
    fleet.renew('a');
    fleet.elect('a');
    fleet.renew('a');
    expect(getRateAccount(fleet).held.rate).toBe(50);
  });
});

describe('a tick', () => {
  test('completes an unacknowledged revocation when the lease that preceded it has expired', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.renew('a');
    const deadline = Math.ceil(fleet.grantor.getLeaseDeadline(fleet.holder('a').session, 0));
    fleet.set('r', { ...RATE, limit: 50 });
    for (let ticks = 0; ticks < 2; ticks++) fleet.tick();
    fleet.now = 5000;
    fleet.respond(fleet.request('a'));
    const held = [deadline - 1, deadline].map((now) => {
      fleet.now = now;
      fleet.tick();
      return getRateAccount(fleet).held.rate;
    });
    expect(held).toEqual([100, 50]);
  });

  test('rewinds a ledger that has been ahead for a whole lease, without interruption', () => {
    const fleet = new Fleet('a');
    const rewindsAt = (now: number, aheadMs: number): boolean => {
      Object.assign(fleet, { now, aheadMs });
      return listKinds(fleet.grantor.tick(fleet.moment)).includes('set-time');
    };
    const behind = (now: number): boolean => rewindsAt(now, -now - 1);
    const results = [
      behind(1000),
      rewindsAt(2000, -2000),
      behind(3000),
      behind(12_999),
      behind(13_000),
    ];
    expect(results).toEqual([false, false, false, false, true]);
  });

  test('removes 16 idle counters every 250 ms, but none that a silent replica may want', () => {
    const fleet = new Fleet('a', 'b');
    for (let index = 0; index < 40; index++) fleet.set(`idle${index}`, COUNT);
    fleet.elect('a');
    fleet.exchange('a');
    fleet.exchange('a');
    for (let ticks = 0; ticks < 2; ticks++) expect(fleet.tick()).toEqual([]);
    fleet.exchange('b');
    fleet.exchange('b');
    const removed = [249, 250, 251, 500].map((now) => {
      fleet.now = now;
      return fleet.tick().length;
    });
    expect(removed).toEqual([0, 16, 0, 16]);
  });

  test('proposes no removal of a counter with hits in its window', () => {
    const fleet = new Fleet('a', 'b');
    ask(fleet, 'b', { need: 5 });
    fleet.respond({ ...fleet.request('b'), isLeaving: true });
    expect(fleet.tick()).toEqual([]);
  });

  test('follows a change of demand at once, and a lowered share until it is granted again', () => {
    const fleet = createFleet('r', RATE, 'a', 'b');
    fleet.advance(3000, () => fleet.spendEach('a', 'r', 20));
    fleet.now += 250;
    fleet.tick();
    ask(fleet, 'b', { resource: 'r', quota: RATE, perSecond: 400 });
    expect(listKinds(fleet.tick())).toEqual(['revoke']);
    expect(fleet.tick()).toEqual([]);
    fleet.renew('a');
    fleet.renew('a');
    expect(listKinds(fleet.tick())).toEqual(['allocate']);
  });

  test('plans a bounded number of rates, and the others later', () => {
    const fleet = new Fleet('a');
    const keys = Array.from({ length: 400 }, (_, index) => `r${index}`);
    for (const key of keys) fleet.set(key, RATE);
    const wants = keys.map((resource) => ({
      resource,
      quota: RATE,
      perSecond: 1,
      left: 0,
      need: 0,
    }));
    // The proposals for this request are lost.
    fleet.grantor.receive({ ...fleet.request('a'), base: 0, wants }, fleet.moment);
    expect([fleet.tick().length, fleet.tick().length]).toEqual([290, 110]);
  });

  test('keeps the marker and the named counters of a closed unit', () => {
    const fleet = new Fleet({ name: 'a', placesMax: 2 });
    fleet.named = new Map([['site', COUNT]]);
    for (const key of ['x', 'y']) fleet.track(key, COUNT, 'a');
    fleet.renew('a');
    fleet.advance(1000);
    expect([...fleet.ledger.accounts.keys()]).toEqual(['x', 'site', '(closed:minute)']);
  });

  test('asks for a rotation when abandoned counters take the places', () => {
    const fleet = new Fleet({ name: 'a', placesMax: 1 });
    ask(fleet, 'a', { need: 1 });
    const abandon = () => fleet.respond({ ...fleet.request('a'), base: 0 });
    expect(abandon()).toMatchObject({ shouldRotate: false });
    for (let ticks = 0; ticks < 2; ticks++) fleet.tick();
    expect(abandon()).toMatchObject({ shouldRotate: true });
  });

  test('frees places early only when three quarters of them are taken', () => {
    const removeAfter = (count: number): number => {
      const fleet = new Fleet({ name: 'a', placesMax: 40 });
      fleet.renew('a');
      fleet.tick();
      for (let index = 0; index < count; index++) fleet.set(`idle${index}`, COUNT);
      return fleet.tick().length;
    };
    expect([removeAfter(29), removeAfter(30)]).toEqual([0, 30]);
  });
});

describe('a response', () => {
  test.each([
    [100, 10_000],
    [101, 0],
    [-101, 0],
  ])('after a clock step of %i ms grants %i ms', (stepMs, grantedMs) => {
    const fleet = new Fleet('a');
    fleet.now = 1000;
    fleet.aheadMs = stepMs;
    expect(fleet.respond(fleet.request('a'), 1000)).toMatchObject({ grantedMs });
  });

  test.each<[string, (fleet: Fleet) => unknown]>([
    ['tick', (fleet) => fleet.tick()],
    ['request', (fleet) => fleet.grantor.receive(fleet.request('a'), fleet.moment)],
    ['response', (fleet) => fleet.grantor.respond(fleet.request('a'), fleet.moment, 0)],
  ])('grants no lease time after a clock step that only an earlier %s saw', (_, observe) => {
    const fleet = new Fleet('a');
    fleet.now = 1000;
    fleet.aheadMs = 5000;
    observe(fleet);
    fleet.aheadMs = 0;
    expect(fleet.respond(fleet.request('a'), 999)).toMatchObject({ grantedMs: 0 });
  });

  test('without lease time does not postpone the end of the session', () => {
    const fleet = new Fleet('a');
    fleet.now = 11_050;
    fleet.respond(fleet.request('a'), null);
    fleet.now = 11_101;
    expect(listKinds(fleet.tick())).toEqual(['expire-session']);
  });

  test.each([
    [1, 0],
    [2, 400],
    [100, 500],
  ])('with a new rate share asks one of %i replicas to poll after %i ms, once', (count, pollMs) => {
    const fleet = new Fleet('a', ...Array.from({ length: count - 1 }, (_, index) => `b${index}`));
    fleet.track('r', RATE, 'a');
    expect(fleet.exchange('a').response).toMatchObject({ pollMs });
    expect(fleet.holder('a').nextRequestAt).toBe(pollMs || fleet.options.renewMs);
    expect(fleet.exchange('a').response).toMatchObject({ pollMs: 0 });
  });

  test('has the entries of a roster only if the holder lacks them from this leader', () => {
    const fleet = new Fleet({ name: 'a', placesMax: 1 });
    const readEntries = () => (fleet.exchange('a').response as GrantedLease).roster?.entries;
    for (const key of ['x', 'y']) fleet.track(key, { ...COUNT, unit: Unit.HOUR }, 'a');
    expect([readEntries(), readEntries()]).toMatchObject([[{ carried: null }], null]);
    fleet.elect('a');
    expect(readEntries()).toHaveLength(1);
  });

  test('has no roster unless every replica follows rosters', () => {
    const fleet = new Fleet({ name: 'a', placesMax: 1 }, 'b');
    const { rosterId: _, ...old } = fleet.request('b');
    expect(fleet.respond(old)).not.toHaveProperty('roster');
    expect(fleet.exchange('a').response).not.toHaveProperty('roster');
    expect(new Fleet('a').request('a')).not.toHaveProperty('rosterId');
  });
});
