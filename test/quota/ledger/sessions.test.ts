/** Covers how grantor and holder handle each other's start, unavailability and shutdown. */

import { describe, expect, test } from 'vitest';
import {
  NAME_BYTES_MAX,
  REPORT_ITEMS_MAX,
  SHARES_PER_SESSION_MAX,
} from '../../../src/core/rules/leased/bounds.ts';
import { decodeCommand, encodeCommand } from '../../../src/quota/ledger/command-codec.ts';
import type { LeaderMoment } from '../../../src/quota/ledger/grantor.ts';
import type { HeldCount } from '../../../src/quota/ledger/held-count.ts';
import type { HeldRate } from '../../../src/quota/ledger/held-rate.ts';
import { Holder } from '../../../src/quota/ledger/holder.ts';
import type { CountGrant, GrantedLease } from '../../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import {
  COUNT,
  createCountFleet,
  createFleet,
  getCountAccount,
  getRateAccount,
  getShareSize,
  RATE,
} from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';

const { SPENT, INSUFFICIENT, EXPIRED } = SpendResult;

const createMoment = (at: number, wall: number): LeaderMoment => ({ at, wall, time: wall });

describe('sessions', () => {
  test('are closed after a leaving holder has reported all usage', () => {
    const fleet = createCountFleet();
    fleet.advance(3000, () => fleet.spendEach('b', 'c', 4));
    fleet.spendEach('b', 'c', 2);
    fleet.holder('b').leave();
    expect(fleet.spend('b', 'c', 1)).toBe(EXPIRED);
    fleet.advance(2000);
    expect(fleet.holder('b').hasLeft).toBe(true);
    expect(fleet.holder('b').nextRequestAt).toBe(Infinity);
    expect(fleet.ledger.sessions.size).toBe(1);
    expect(getCountAccount(fleet).totals.stranded).toBe(0);
  });

  test('renew early after a response without lease time', () => {
    const fleet = createCountFleet();
    const response = fleet.respond(fleet.request('a'), null);
    fleet.receive('a', response);
    expect(fleet.holder('a').nextRequestAt - fleet.now).toBe(QUOTA_DEFAULTS.urgentMs);
  });

  test('cannot produce undecodable commands with oversized requests', () => {
    const fleet = createCountFleet();
    const request = fleet.request('a');
    const long = 'x'.repeat(NAME_BYTES_MAX + 1);
    const item = (resource: string) => ({ resource, window: 0, used: 1, returned: 0 });
    const withReport = (...items: ReturnType<typeof item>[]) => ({
      report: { sequence: 99, items },
    });
    const many = Array.from({ length: REPORT_ITEMS_MAX + 1 }, () => item('c'));
    const want = { resource: long, quota: COUNT, perSecond: 1, left: 0, need: 1 };
    const overrides = [
      { session: 0, instance: long },
      { wants: [want] },
      withReport(...many),
      withReport(item(long)),
    ];
    const kinds = overrides.map((entry) =>
      fleet.grantor.receive({ ...request, ...entry }, fleet.moment).map((command) => {
        expect(decodeCommand(encodeCommand(command))).toEqual(command);
        return command.kind;
      }),
    );
    expect(kinds.map((entry) => entry.includes('report'))).toEqual([false, false, true, true]);
  });

  test('need no closing if they were never opened', () => {
    const holder = new Holder(QUOTA_DEFAULTS, 'x', 1);
    holder.leave();
    expect(holder.hasLeft).toBe(true);
  });

  test('are reopened without their shares after they expire', () => {
    const fleet = createCountFleet();
    fleet.advance(3000, () => fleet.spendEach('b', 'c', 4));
    const b = fleet.holder('b');
    for (const absentMs of [12_000, 15_000]) {
      const previous = b.session;
      fleet.holders.delete('b');
      fleet.advance(absentMs);
      fleet.holders.set('b', b);
      fleet.renew('b');
      expect(b.session).toBe(0);
      expect(fleet.spend('b', 'c', 1)).toBe(EXPIRED);
      fleet.advance(1000, () => fleet.spendEach('b', 'c', 4));
      expect(b.session).toBeGreaterThan(previous);
      expect(fleet.spend('b', 'c', 1)).toBe(SPENT);
    }
  });

  test('are not opened for an earlier incarnation', () => {
    const fleet = new Fleet('a', 'b');
    fleet.join('b', 3);
    const old = fleet.join('b', 2);
    expect(old.session).toBe(0);
    expect(old.nextRequestAt).toBe(fleet.now + QUOTA_DEFAULTS.renewMs);
    const rejection = fleet.respond(fleet.request('b'));
    expect(rejection).toMatchObject({ kind: 'refused', reason: 'not-opened' });
  });

  test('are not extended while they are being ended', () => {
    const fleet = new Fleet('a', 'b');
    fleet.now = 11_200;
    const commands = fleet.grantor.tick(fleet.moment);
    expect(commands.map(({ kind }) => kind)).toEqual(['expire-session', 'expire-session']);
    expect(fleet.respond(fleet.request('b'))).toMatchObject({ kind: 'refused', reason: 'ending' });
    expect(fleet.grantor.tick(fleet.moment)).toEqual([]);
    fleet.now += 250;
    expect(fleet.grantor.tick(fleet.moment).map(({ kind }) => kind)).toContain('expire-session');
  });

  test('are not expired by a new leader until all earlier leases have ended', () => {
    const fleet = new Fleet('a', 'b');
    fleet.now = 5000;
    fleet.term = 2;
    fleet.lead('b');
    const session = fleet.holder('a').session;
    const until = fleet.grantor.getLeaseDeadline(session, fleet.now);
    expect(until).toBe(5000 + 10_000 * 1.1 + 100);
    fleet.now = until - 1;
    expect(fleet.grantor.tick(fleet.moment)).toEqual([]);
    fleet.now = until;
    expect(fleet.grantor.tick(fleet.moment)).toHaveLength(2);
  });

  test('get the ungranted remainder from a new leader without waiting', () => {
    const fleet = createFleet('r', RATE, 'a', 'b');
    fleet.advance(5000, () => fleet.spendEach('a', 'r', 2));
    const { rate } = getRateAccount(fleet).shares.get(fleet.holder('a').session)!.held;
    expect(rate).toBeLessThan(100);
    fleet.holders.delete('a');
    fleet.term = 2;
    fleet.lead('b');
    fleet.spendEach('b', 'r', 100);
    fleet.advance(3000, () => fleet.spendEach('b', 'r', 10));
    expect(getShareSize(fleet, 'b')!.rate).toBe(100 - rate);
  });
});

describe('a leader', () => {
  test.each<[string, number | null, number]>([
    ['with a fresh heartbeat round', 20_000, 10_000],
    ['with an older heartbeat round', 18_000, 10_000 - Math.ceil(2000 / 0.9)],
    ['with a heartbeat round as old as the TTL', 10_000, 0],
    ['without a confirmed round', null, 0],
  ])('%s (confirmed at %s, now 20000) grants %i ms', (_name, confirmedAt, grantedMs) => {
    const fleet = new Fleet('a');
    fleet.advance(20_000);
    expect(fleet.respond(fleet.request('a'), confirmedAt)).toMatchObject({ grantedMs });
  });

  test('grants no lease time after a suspend until a later round is confirmed', () => {
    const fleet = new Fleet('a');
    fleet.advance(1000);
    const { at, wall } = fleet.moment;
    const awake = createMoment(at, wall + 5000);
    const request = fleet.request('a');
    fleet.grantor.receive(request, awake);
    expect(fleet.grantor.respond(request, awake, at - 50)).toMatchObject({ grantedMs: 0 });
    expect(fleet.grantor.respond(request, awake, at)).toMatchObject({ grantedMs: 0 });
    const later = createMoment(at + 1, awake.wall + 1);
    expect(fleet.grantor.respond(request, later, at + 1)).toMatchObject({ grantedMs: 10_000 });
  });

  test.each([
    ['before its first request', 5000],
    ['before its creation', 0],
  ])('that was suspended %s distrusts earlier rounds', (_name, sleptMs) => {
    const fleet = new Fleet('a');
    fleet.advance(1000);
    const request = fleet.request('a');
    fleet.term = 2;
    fleet.lead('a');
    const { at, wall } = fleet.moment;
    const awake = createMoment(at + 3, wall + 3 + sleptMs);
    expect(fleet.grantor.respond(request, awake, at)).toMatchObject({ grantedMs: 0 });
    const round = sleptMs === 0 ? at + 1 : at + 4;
    const later = createMoment(at + 5, wall + 5 + sleptMs);
    expect(fleet.grantor.respond(request, later, round)).toMatchObject({ kind: 'granted' });
    const { grantedMs } = fleet.grantor.respond(request, later, round) as GrantedLease;
    expect(grantedMs).toBeGreaterThan(9000);
  });

  test('applies a repeated report once and rejects one for an unknown session', () => {
    const fleet = createCountFleet();
    fleet.advance(1000, () => fleet.spendEach('a', 'c', 4));
    fleet.spend('a', 'c', 1);
    fleet.now += QUOTA_DEFAULTS.renewMs;
    const request = fleet.request('a');
    expect(request.report?.items).toHaveLength(1);
    fleet.respond(request);
    const { used } = getCountAccount(fleet).totals;
    fleet.respond(request);
    expect(getCountAccount(fleet).totals.used).toBe(used);
    expect(fleet.respond({ ...request, session: 99 })).toMatchObject({ reason: 'no-session' });
  });

  test('ignores invalid quotas and removes unclaimed ones', () => {
    const fleet = createFleet('bad', { ...COUNT, limit: -1 }, 'a');
    fleet.spend('a', 'bad', 1);
    fleet.advance(1000);
    expect(fleet.ledger.accounts.size).toBe(0);
    for (let index = 0; index < 40; index += 1) fleet.set(`idle${index}`, RATE);
    fleet.advance(300);
    expect(fleet.ledger.accounts.size).toBeGreaterThanOrEqual(8);
    fleet.advance(1000);
    expect(fleet.ledger.accounts.size).toBe(0);
  });

  test.each([-1, 7, Number.NaN])('clamps a health score of %d', (health) => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.advance(3000, () => {
      fleet.spendEach('a', 'r', 10);
      fleet.respond({ ...fleet.request('a'), health });
    });
    expect(getRateAccount(fleet).held.rate).toBe(100);
  });
});

describe('a holder', () => {
  test('tracks at most SHARES_PER_SESSION_MAX resources', () => {
    const holder = new Holder(QUOTA_DEFAULTS, 'x', 1);
    for (let index = 0; index < SHARES_PER_SESSION_MAX; index += 1) {
      expect(holder.track(`r${index}`, RATE, 0)).toBe(true);
    }
    expect(holder.track('more', RATE, 0)).toBe(false);
    expect(holder.track('r0', RATE, 0)).toBe(true);
  });

  test('throws for invalid options', () => {
    expect(() => new Holder({ ...QUOTA_DEFAULTS, ttlMs: 0 }, 'x', 1)).toThrow(RangeError);
  });

  test('spends until its lease expires while partitioned, then returns EXPIRED', () => {
    const fleet = createCountFleet(1_000_000);
    fleet.advance(3000, () => fleet.spendEach('b', 'c', 2));
    const until = fleet.holder('b').leasedUntil;
    fleet.now = Math.ceil(until) - 1;
    expect(fleet.spend('b', 'c', 1)).toBe(SPENT);
    fleet.now += 1;
    expect(fleet.spend('b', 'c', 1)).toBe(EXPIRED);
    expect(fleet.findSpendableShare('b', 'c')).toBeNull();
    fleet.renew('b');
    expect(fleet.spend('b', 'c', 1)).toBe(SPENT);
  });

  test('retries after retryMs and accepts responses only to recent requests', () => {
    const fleet = new Fleet('a');
    const holder = fleet.holder('a');
    const first = fleet.request('a');
    expect(holder.nextRequestAt).toBe(500);
    for (let index = 0; index < 8; index += 1) fleet.request('a');
    expect(fleet.receive('a', fleet.respond(first))).toBe('stale');
  });

  test('ignores duplicate and out-of-order responses', () => {
    const fleet = createCountFleet();
    const [early, late] = [fleet.request('a'), fleet.request('a')];
    const responses = [fleet.respond(early), fleet.respond(late)];
    expect(fleet.receive('a', responses[1]!)).toBe('accepted');
    expect(fleet.receive('a', responses[1]!)).toBe('stale');
    expect(fleet.receive('a', responses[0]!)).toBe('stale');
    const next = fleet.respond(fleet.request('a'));
    const lower = { ...next, version: { term: 0, generation: 99 } };
    expect(fleet.receive('a', lower)).toBe('stale');
    expect(fleet.receive('a', { ...next, version: { term: 1, generation: 0 } })).toBe('stale');
    const other = { ...next, session: 77 } as typeof next;
    expect(fleet.receive('a', other)).toBe('stale');
    expect(fleet.receive('a', next)).toBe('accepted');
  });

  test('accepts the responses to its last 8 requests, in order', () => {
    const fleet = new Fleet('a');
    const responses = Array.from({ length: 8 }, () => fleet.respond(fleet.request('a')));
    const outcomes = responses.map((response) => fleet.receive('a', response));
    expect(new Set(outcomes)).toEqual(new Set(['accepted']));
  });

  test('accepts a later term with an earlier generation', () => {
    const fleet = new Fleet('a');
    const response = fleet.respond(fleet.request('a'));
    expect(fleet.receive('a', { ...response, version: { term: 2, generation: 0 } })).toBe(
      'accepted',
    );
  });

  test('starts over once a ledger has lacked its reports for longer than any lease', () => {
    const fleet = createCountFleet();
    fleet.advance(3000, () => fleet.spend('a', 'c', 1));
    fleet.renew('a');
    const outcomes = [11_099, 2].map((ms) => {
      fleet.now += ms;
      const response = fleet.respond(fleet.request('a')) as GrantedLease;
      return fleet.receive('a', { ...response, sequence: 0 });
    });
    expect(outcomes).toEqual(['stale', 'session-lost']);
    expect(fleet.request('a')).toMatchObject({
      session: 0,
      incarnation: 2,
      seen: { term: 0, generation: 0 },
    });
  });

  test('drops its lease, its usage and its open requests with its session', () => {
    const fleet = createCountFleet();
    fleet.advance(3000, () => fleet.spend('a', 'c', 1));
    const rejected = fleet.request('a');
    const late = fleet.respond(fleet.request('a'));
    fleet.apply([{ kind: 'expire-session', ts: 0, session: fleet.holder('a').session }]);
    expect(fleet.receive('a', fleet.respond(rejected))).toBe('session-lost');
    expect([fleet.receive('a', late), fleet.spend('a', 'c', 1)]).toEqual(['stale', EXPIRED]);
    expect(fleet.request('a').report).toBeNull();
  });

  test('has no spendable share of an unknown counter, or once it is leaving', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.renew('a');
    expect(fleet.findSpendableShare('a', 'unknown')).toBeNull();
    fleet.holder('a').leave();
    expect(fleet.findSpendableShare('a', 'r')).toBeNull();
  });

  test('that leaves with a backlog sends the next report as soon as the last one is applied', () => {
    const fleet = new Fleet('a');
    for (let index = 0; index < 3 * REPORT_ITEMS_MAX; index++) {
      fleet.track(`c${index}`, COUNT, 'a');
      fleet.spend('a', `c${index}`, 1);
    }
    fleet.renew('a');
    const holder = fleet.holder('a');
    holder.leave();
    fleet.receive('a', fleet.grantor.respond(fleet.request('a'), fleet.moment, Infinity));
    expect(holder.nextRequestAt).toBe(QUOTA_DEFAULTS.urgentMs);
    fleet.renew('a');
    expect(holder.nextRequestAt).toBeLessThanOrEqual(fleet.now);
  });

  test('sends its first request at once, and reports no drops in a full request', () => {
    const holder = new Holder(QUOTA_DEFAULTS, 'x', 1);
    expect([holder.nextRequestAt <= 0, holder.needsEarlyRequest]).toEqual([true, false]);
    expect(holder.request(0, 0, 1)).toMatchObject({
      seen: { term: 0, generation: 0 },
      dropped: [],
    });
  });

  test('keeps its session when a rejection refers to another session', () => {
    const fleet = new Fleet('a');
    const holder = new Holder(QUOTA_DEFAULTS, 'b', 1);
    fleet.holders.set('b', holder);
    const [first, second] = [fleet.request('b'), fleet.request('b')];
    fleet.respond(first);
    expect(fleet.receive('b', fleet.respond(first))).toBe('accepted');
    const rejection = {
      kind: 'refused',
      id: second.id,
      version: holder.seen,
      reason: 'no-session',
    } as const;
    expect(fleet.receive('b', rejection)).toBe('stale');
    expect(holder.session).toBeGreaterThan(0);
  });

  test('ignores a grant for an earlier window', () => {
    const fleet = createCountFleet();
    fleet.advance(1000, () => fleet.spendEach('a', 'c', 4));
    const share = fleet.findSpendableShare('a', 'c') as HeldCount;
    const [grant] = fleet.renew('a') as CountGrant[];
    const { window, left } = share;
    share.applyGrant({ ...grant!, window: window - 60_000, granted: 999 }, fleet.now, 60_000);
    expect(share.window).toBe(window);
    expect(share.left).toBe(left);
  });

  test('accrues no tokens without a valid lease', () => {
    const fleet = createFleet('r', RATE, 'a');
    fleet.advance(3000, () => fleet.spendEach('a', 'r', 10));
    fleet.now += 9950;
    fleet.renew('a');
    expect(fleet.spend('a', 'r', 1)).toBe(INSUFFICIENT);
    const share = fleet.findSpendableShare('a', 'r') as HeldRate;
    expect(share.left).toBe(0);
    expect(share.computeWaitMs(1)).toBeLessThanOrEqual(11);
  });
});
