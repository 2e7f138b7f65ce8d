/** Covers the maximum number of shares, of all sessions and of one. */
import { expect, test } from 'vitest';
import { SHARES_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { MalformedBytes } from '../../../src/quota/ledger/bytes.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { decodeLedger, encodeLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import { RateAccount } from '../../../src/quota/ledger/rate-account.ts';
import { COUNT, RATE } from './support/count-and-rate.ts';

const FULL_SESSIONS = SHARES_MAX / SHARES_PER_SESSION_MAX;

/** Each session has a share of each rate. Applying that many commands would be slow. */
function restoreLedger(sessionCount: number, rateCount: number): Ledger {
  const ids = Array.from({ length: sessionCount }, (_, index) => index + 1);
  const size = { rate: 1, burst: 1 };
  const share = { term: 1, generation: 1, held: size, target: size };
  const accounts = Array.from({ length: rateCount }, (_, index) => {
    const account = new RateAccount(RATE);
    for (const id of ids) account.shares.set(id, share);
    return [`r${index}`, account] as const;
  });
  const sessions = ids.map((id) => ({ id, instance: `i${id}`, incarnation: 1, sequence: 0 }));
  return Ledger.restore({ time: 10, generation: sessionCount, sessions, accounts });
}

test('every way to lose a share frees exactly its place', () => {
  const ledger = restoreLedger(FULL_SESSIONS, SHARES_PER_SESSION_MAX);
  const findSession = (instance: string): number => ledger.findSession(instance, 1)?.id ?? 0;
  const describeShare = (instance: string, resource: string) => {
    const session = findSession(instance);
    const generation = ledger.accounts.get(resource)?.shares.get(session)?.generation ?? 0;
    return { ts: 0, resource, session, generation, burst: 0 };
  };
  const allocate = (instance: string, resource: string): boolean =>
    ledger.apply({ kind: 'allocate', ...describeShare(instance, resource), amount: 1 }, 1).kind ===
    'shared';
  for (const name of ['x', 'y']) {
    ledger.apply({ kind: 'open-session', ts: 0, instance: name, incarnation: 1 }, 1);
    ledger.apply({ kind: 'set-quota', ts: 0, resource: name, quota: COUNT }, 1);
  }
  expect(allocate('x', 'x')).toBe(false);
  for (const resource of ['r0', 'r1']) {
    ledger.apply({ kind: 'revoke', ...describeShare('i1', resource), amount: 0 }, 1);
    ledger.apply({ kind: 'ack', ...describeShare('i1', resource) }, 1);
  }
  const fillBoth = (name: string) => [
    allocate(name, 'x'),
    allocate(name, 'x'),
    allocate(name, 'y'),
    allocate('i1', 'x'),
  ];
  expect(fillBoth('x')).toEqual([true, true, true, false]);
  ledger.apply({ kind: 'close-session', ts: 0, session: findSession('x') }, 1);
  expect(fillBoth('y')).toEqual([true, true, true, false]);
  ledger.apply({ kind: 'set-time', ts: 0 }, 1);
  expect(fillBoth('y')).toEqual([true, true, true, false]);
});

test('a snapshot is rejected if one session has too many shares', () => {
  const bytes = encodeLedger(restoreLedger(1, SHARES_PER_SESSION_MAX + 1));
  expect(() => decodeLedger(bytes)).toThrow(MalformedBytes);
});

test('a snapshot is rejected if all sessions have too many shares', { tags: 'slow' }, () => {
  const decode = (sessions: number) => () =>
    decodeLedger(encodeLedger(restoreLedger(sessions, SHARES_PER_SESSION_MAX)));
  expect(decode(FULL_SESSIONS)).not.toThrow();
  expect(decode(FULL_SESSIONS + 1)).toThrow(MalformedBytes);
});
