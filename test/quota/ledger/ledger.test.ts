import { describe, expect, test } from 'vitest';
import {
  RESOURCES_MAX,
  SESSIONS_MAX,
  SHARES_PER_SESSION_MAX,
} from '../../../src/core/rules/leased/bounds.ts';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { ReportItem } from '../../../src/quota/ledger/command.ts';
import { decodeLedger, encodeLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import { COUNT, LedgerBench, RATE, type UntimedCommand } from './support/ledger-bench.ts';

function openSession(instance: string, incarnation: number): UntimedCommand {
  return { kind: 'open-session', instance, incarnation };
}

function setQuota(resource: string, quota: Quota | null): UntimedCommand {
  return { kind: 'set-quota', resource, quota };
}

function report(session: number, sequence: number, items: ReportItem[] = []): UntimedCommand {
  return { kind: 'report', session, sequence, items };
}

describe('sessions', () => {
  test.each<[string, UntimedCommand, string]>([
    ['reopening returns the same session', openSession('a', 5), 'opened 1'],
    ['a later incarnation gets a new session', openSession('a', 6), 'opened 3'],
    ['an earlier incarnation is rejected', openSession('a', 4), 'old-incarnation'],
    ['an empty name is rejected', openSession('', 4), 'bad-name'],
    ['a name with a lone surrogate is rejected', openSession('\ud800', 4), 'bad-name'],
    ['an oversized name is rejected', openSession('é'.repeat(257), 4), 'bad-name'],
    [
      'expiring an unknown session is rejected',
      { kind: 'expire-session', session: 9 },
      'no-session',
    ],
    ['set-time succeeds', { kind: 'set-time' }, 'done'],
  ])('%s', (_name, command, outcome) => {
    expect(new LedgerBench().apply(command)).toBe(outcome);
  });

  test('are found by instance and incarnation', () => {
    const { ledger } = new LedgerBench();
    expect(ledger.findSession('a', 5)?.id).toBe(1);
    expect(ledger.findSession('a', 4)).toBeNull();
  });

  test('are limited to SESSIONS_MAX', () => {
    const bench = new LedgerBench();
    for (let index = 3; index <= SESSIONS_MAX; index += 1) {
      bench.apply(openSession(`x${index}`, 1));
    }
    const more = openSession('more', 1);
    expect(bench.apply(more)).toBe('sessions-full');
    expect(bench.apply({ kind: 'close-session', session: 1 })).toBe('done');
    expect(bench.apply(more)).toMatch(/opened/);
  });
});

describe('a count quota', () => {
  test('grants at most the remaining hits', () => {
    const bench = new LedgerBench();
    expect(bench.allocate('c', 1, 60)).toBe('shared 60');
    expect(bench.allocate('c', 2, 60)).toBe('shared 40');
    expect(bench.allocate('c', 1, 1)).toBe('nothing-left');
    expect(bench.allocate('c', 1, 0)).toBe('nothing-left');
  });

  test('regains returned hits but not used hits', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 100);
    expect(bench.report(1, 30, 20)).toBe('reported 0');
    expect(bench.allocate('c', 2, 100)).toBe('shared 20');
    expect(bench.count.totals).toEqual({ granted: 120, used: 30, returned: 20, stranded: 0 });
    expect(bench.count.outstanding).toBe(70);
  });

  test('caps reported usage at the grant and returns the excess', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 10);
    expect(bench.report(1, 8, 5)).toBe('reported 3');
    expect(bench.count.totals).toMatchObject({ used: 8, returned: 2 });
  });

  test("strands an expired session's hits, which may have been spent", () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 80);
    bench.report(1, 30, 0);
    expect(bench.apply({ kind: 'expire-session', session: 1 })).toBe('done');
    expect(bench.count.totals.stranded).toBe(50);
    expect(bench.allocate('c', 2, 100)).toBe('shared 20');
  });

  test('has its full limit in the next window, despite outstanding shares', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 100);
    bench.ts = 10_999;
    expect(bench.allocate('c', 2, 1)).toBe('nothing-left');
    expect(bench.count.getRemaining(10_999)).toBe(0);
    expect(bench.count.getRemaining(11_000)).toBe(100);
    bench.ts = 11_000;
    expect(bench.allocate('c', 2, 70)).toBe('shared 70');
    // The new totals start with the outstanding hits. A late report is applied but frees nothing in the new window.
    expect(bench.count.totals).toMatchObject({ granted: 170, used: 0 });
    expect(bench.report(1, 40, 60, 10_000)).toBe('reported 0');
    expect(bench.count.totals).toEqual({ granted: 170, used: 40, returned: 60, stranded: 0 });
    expect(bench.count.getRemaining(bench.ts)).toBe(30);
  });

  test.each<UntimedCommand>([{ kind: 'expire-session', session: 1 }, setQuota('c', COUNT)])(
    'starts new totals when $kind is the first command of a window',
    (command) => {
      const bench = new LedgerBench();
      bench.allocate('c', 1, 100);
      bench.report(1, 30, 20);
      bench.ts = 11_000;
      bench.apply(command);
      expect(bench.count.totals).toMatchObject({ granted: 50, used: 0, returned: 0 });
    },
  );

  test('strands an old share when the session gets one in the next window', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 100);
    bench.ts = 11_000;
    bench.allocate('c', 1, 10);
    expect(bench.count.totals.stranded).toBe(100);
    expect(bench.report(1, 40, 60, 10_000)).toBe('reported 0');
    expect(bench.count.outstanding).toBe(10);
  });

  test('advances its window by the latest timestamp of any command', () => {
    const bench = new LedgerBench();
    bench.ts = 12_000;
    bench.apply({ kind: 'set-time' });
    bench.ts = 11_000;
    bench.allocate('c', 1, 5);
    expect(bench.count.window).toBe(12_000);
  });

  test('grants nothing after the limit is lowered until enough hits are returned', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 80);
    bench.apply(setQuota('c', { ...COUNT, limit: 50 }));
    expect(bench.count.isOvercommitted(bench.ts)).toBe(true);
    expect(bench.count.isOvercommitted(11_000)).toBe(false);
    expect(bench.allocate('c', 2, 1)).toBe('nothing-left');
    bench.report(1, 20, 60);
    expect(bench.count.isOvercommitted(bench.ts)).toBe(false);
    expect(bench.allocate('c', 2, 50)).toBe('shared 30');
  });

  test('is not overcommitted at exactly its limit', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 100);
    expect(bench.count.isOvercommitted(bench.ts)).toBe(false);
  });

  test('keeps its taken hits when time is rewound, and drops its shares', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 80);
    bench.report(1, 5, 0);
    bench.ts = 5500;
    bench.apply({ kind: 'set-time' });
    expect([...bench.ledger.sessions.values()]).toMatchObject([
      { id: 4, instance: 'a', sequence: 0 },
      { id: 5, instance: 'b' },
    ]);
    expect([bench.count.window, bench.count.shares.size]).toEqual([5000, 0]);
    expect([bench.count.getRemaining(5999), bench.count.getRemaining(6000)]).toEqual([20, 100]);
  });

  test('keeps its sessions when time is set to the current time', () => {
    const bench = new LedgerBench();
    bench.apply({ kind: 'set-time' });
    expect([...bench.ledger.sessions.keys()]).toEqual([1, 2]);
  });

  test('rejects revoke and ack commands', () => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 80);
    expect(bench.apply({ kind: 'revoke', ...bench.target('c', 1), amount: 0, burst: 0 })).toBe(
      'other-kind',
    );
    expect(bench.apply({ kind: 'ack', ...bench.target('c', 1) })).toBe('other-kind');
  });

  test('stays exact when its totals would exceed the safe integer range', () => {
    const bench = new LedgerBench();
    bench.apply(setQuota('c', { ...COUNT, limit: 2 ** 32 - 1 }));
    bench.allocate('c', 2, 7);
    const share = { ...bench.count.shares.get(2)!, granted: 2 ** 53 - 10, returned: 2 ** 53 - 17 };
    bench.count.shares.set(2, share);
    bench.count.totals = { granted: 2 ** 53 - 10, used: 0, returned: 2 ** 53 - 17, stranded: 0 };
    expect(bench.allocate('c', 2, 100)).toBe('nothing-left');
    expect(bench.allocate('c', 1, 100)).toBe('shared 100');
    expect(bench.count.totals).toEqual({ granted: 107, used: 0, returned: 0, stranded: 0 });
    expect(bench.ledger.findViolation()).toBeNull();
  });
});

describe('a rate quota', () => {
  test('raises a share up to the free rate and burst', () => {
    const bench = new LedgerBench();
    expect(bench.allocate('r', 1, 70, 8)).toBe('shared 70');
    expect(bench.allocate('r', 2, 70, 8)).toBe('shared 30');
    expect(bench.rate.shares.get(2)?.held).toEqual({ rate: 30, burst: 2 });
    expect(bench.allocate('r', 1, 50, 5)).toBe('nothing-left');
    expect(bench.rate.free).toEqual({ rate: 0, burst: 0 });
  });

  test('counts a revoked share at its old size until it is acknowledged', () => {
    const bench = new LedgerBench();
    bench.allocate('r', 1, 100, 10);
    expect(bench.revoke(1, 40, 4)).toBe('shared 40');
    expect(bench.allocate('r', 2, 60, 6)).toBe('nothing-left');
    expect(bench.allocate('r', 1, 100, 10)).toBe('revoking');
    expect(bench.revoke(1, 30, 9)).toBe('shared 30');
    expect(bench.ack(1)).toBe('done');
    expect(bench.allocate('r', 2, 90, 9)).toBe('shared 70');
    expect(bench.rate.shares.get(2)?.held).toEqual({ rate: 70, burst: 6 });
  });

  test('removes a share revoked to zero once it is acknowledged', () => {
    const bench = new LedgerBench();
    bench.allocate('r', 1, 100, 10);
    bench.revoke(1, 0, 0);
    expect(bench.ledger.getResources(1).has('r')).toBe(true);
    bench.ack(1);
    expect(bench.ledger.getResources(1).has('r')).toBe(false);
    expect(bench.rate.isIdle()).toBe(true);
  });

  test.each<[string, (bench: LedgerBench) => string, string]>([
    ['rejects a revocation that would raise the share', (b) => b.revoke(1, 60, 5), 'not-lower'],
    ['rejects a revocation for a session without a share', (b) => b.revoke(2, 1, 1), 'not-lower'],
    ['rejects an ack without a revocation', (b) => b.ack(1), 'not-revoked'],
    ['rejects an ack for a session without a share', (b) => b.ack(2), 'not-revoked'],
    [
      'rejects a stale generation',
      (b) => b.apply({ kind: 'revoke', ...b.target('r', 1), generation: 1, amount: 0, burst: 0 }),
      'stale-generation',
    ],
    ['rejects an unknown session', (b) => b.allocate('r', 9, 1, 1), 'no-session'],
    ['rejects an unknown resource', (b) => b.allocate('x', 1, 1, 1), 'no-resource'],
    [
      'ignores reported usage',
      (b) => b.apply(report(1, 1, [{ resource: 'r', window: 0, used: 3, returned: 3 }])),
      'reported 0',
    ],
  ])('%s', (_name, act, outcome) => {
    const bench = new LedgerBench();
    bench.allocate('r', 1, 50, 5);
    expect(act(bench)).toBe(outcome);
  });

  test('raises or lowers only the burst of a share', () => {
    const bench = new LedgerBench();
    bench.allocate('r', 1, 50, 5);
    bench.allocate('r', 1, 10, 8);
    expect(bench.rate.held).toEqual({ rate: 50, burst: 8 });
    bench.revoke(1, 50, 0);
    bench.ack(1);
    expect(bench.rate.held).toEqual({ rate: 50, burst: 0 });
    bench.allocate('r', 2, 5, 5);
    bench.revoke(2, 0, 5);
    bench.ack(2);
    expect(bench.rate.held).toEqual({ rate: 50, burst: 5 });
  });

  test('frees a share when its session ends', () => {
    const bench = new LedgerBench();
    bench.allocate('r', 1, 100, 10);
    bench.apply({ kind: 'close-session', session: 1 });
    expect(bench.allocate('r', 2, 100, 10)).toBe('shared 100');
  });
});

describe('quotas and reports', () => {
  test.each<[string, UntimedCommand, string]>([
    ['rejects an invalid quota', setQuota('c', { ...COUNT, limit: -1 }), 'bad-quota'],
    ['rejects a change of kind', setQuota('c', RATE), 'other-kind'],
    ['rejects a change of unit', setQuota('c', { ...COUNT, unit: Unit.DAY }), 'other-kind'],
    ['rejects an empty resource name', setQuota('', COUNT), 'bad-name'],
    ['rejects removing an unknown resource', setQuota('x', null), 'no-resource'],
    ['removes an idle count', setQuota('c', null), 'done'],
    ['removes a rate without shares', setQuota('r', null), 'done'],
    ['rejects a report from an unknown session', report(9, 1), 'no-session'],
    ['applies a first report', report(1, 1), 'reported 0'],
    ['rejects a duplicate report', report(1, 0), 'duplicate'],
    ['rejects a report after a sequence gap', report(1, 2), 'gap'],
    [
      'ignores usage of an unknown resource',
      report(1, 1, [{ resource: 'x', window: 0, used: 1, returned: 0 }]),
      'reported 0',
    ],
  ])('%s', (_name, command, outcome) => {
    expect(new LedgerBench().apply(command)).toBe(outcome);
  });

  test('keeps a resource that has hits taken in the current window', () => {
    const bench = new LedgerBench();
    const forget = setQuota('c', null);
    bench.allocate('c', 1, 10);
    expect(bench.apply(forget)).toBe('in-use');
    bench.apply({ kind: 'expire-session', session: 1 });
    expect(bench.apply(forget)).toBe('in-use');
    bench.ts = 11_000;
    expect(bench.apply(forget)).toBe('done');
  });

  test('limits the number of resources and of shares per session', () => {
    const bench = new LedgerBench();
    for (let index = 2; index < RESOURCES_MAX; index += 1) {
      bench.apply(setQuota(`x${index}`, COUNT));
    }
    expect(bench.apply(setQuota('more', COUNT))).toBe('resources-full');
    for (let index = 2; index < SHARES_PER_SESSION_MAX + 2; index += 1)
      bench.allocate(`x${index}`, 1, 1);
    expect(bench.allocate('c', 1, 1)).toBe('shares-full');
    expect(bench.allocate('c', 2, 1)).toBe('shared 1');
    expect(encodeLedger(decodeLedger(encodeLedger(bench.ledger)))).toEqual(
      encodeLedger(bench.ledger),
    );
  });
});
