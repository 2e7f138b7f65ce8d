/** Refunds that two replicas receive during an outage. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import { FAILURE_MODES } from '../../../src/core/verdict/failure-mode.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { IGNORE_RESULT } from '../../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { Rollback, RollbackSender } from '../../../src/counters/split/rollback.ts';
import { buildGroup, charge, createMeter, type TestCharge } from '../../contract/charges.ts';
import { fc } from '../../support/seeded.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';

const DAY_MS = 86_400_000;
const WINDOWS = {
  'fixed window': EPOCH_CALENDAR.getWindow(Unit.DAY),
  'sliding window': createMeter('sliding_window', 1000, Unit.DAY),
  'token bucket': createMeter('token_bucket', 1000, Unit.DAY),
};
const now = () => Date.now();

beforeEach(() => {
  vi.useFakeTimers({ now: 100 * DAY_MS });
});
afterEach(() => {
  vi.useRealTimers();
});

function createPair(fields: Partial<TestCharge>) {
  const memory = new MemoryCounterStore({ now });
  const createReplica = () => {
    const inner = Object.assign(new FailingStore(now), { memory });
    const guard = createGuard(inner, now, { replicas: 2, monotonic: now });
    /** Negative hits are a refund. */
    const send = (hits: number, retriesRefunds = true, requestId = '') => {
      const amount = { hits: Math.abs(hits), isRefund: hits < 0 };
      const sent = charge({ key: 'k', limit: 1000, failureMode: 'local', ...amount, ...fields });
      guard.charge([{ ...buildGroup([sent]), retriesRefunds, requestId }], IGNORE_RESULT);
      return sent;
    };
    return { inner, guard, send };
  };
  const [a, b] = [createReplica(), createReplica()];
  return {
    a,
    b,
    fail: () => {
      a.inner.failure = b.inner.failure = UNAVAILABLE;
    },
    /** Returns the count once both replicas have replayed. */
    recover: () => {
      a.inner.failure = b.inner.failure = null;
      vi.advanceTimersByTime(5000);
      expect(a.guard.replay.entries + b.guard.replay.entries).toBe(0);
      return a.send(0).after;
    },
  };
}

describe.each(Object.entries(WINDOWS))('a refund to a %s', (_, window) => {
  test.each(FAILURE_MODES)('is replayed in the failure mode %s', (failureMode) => {
    const { a, b, fail, recover } = createPair({ window, failureMode });
    a.send(400);
    fail();
    b.send(-350);
    expect(recover()).toBe(50);
  });

  test.each(['during', 'after'])('%s the outage waits for the hits of a slower replica', (when) => {
    const { a, b, fail, recover } = createPair({ window });
    fail();
    a.send(400);
    b.send(1);
    if (when === 'after') b.inner.failure = null;
    b.send(-350);
    b.inner.failure = null;
    vi.advanceTimersByTime(2000);
    expect(recover()).toBe(51);
  });

  test.each([
    ['applied', 400],
    ['unknown', 400],
    ['not-applied', 50],
  ] as const)('that timed out and was %s leaves %i', (result, count) => {
    const { a, recover } = createPair({ window });
    a.send(400);
    const outcome = new DeferredOutcome();
    a.inner.failure = { ...UNAVAILABLE, outcome };
    a.send(-350);
    outcome.resolve(result);
    expect(recover()).toBe(count);
  });

  test('waits at a replica that was idle during the outage', () => {
    const { a, b, recover } = createPair({ window });
    for (const { inner } of [a, b]) inner.setFailure(UNAVAILABLE);
    a.send(400);
    b.inner.setFailure(null);
    b.send(-350);
    expect(recover()).toBe(50);
  });

  test('of hits that failed open erases no other hits', () => {
    const { a, fail, recover } = createPair({ window, failureMode: 'open' });
    a.send(500);
    fail();
    a.send(400);
    vi.advanceTimersByTime(10_000);
    a.send(-350);
    expect(recover()).toBe(500);
  });

  test('that never finds its hits is dropped', () => {
    const { a, fail, recover } = createPair({ window });
    fail();
    a.send(-350);
    expect(recover()).toBe(0);
    a.send(-350);
    a.send(7);
    expect(recover()).toBe(7);
  });

  test('does not outlive its window', () => {
    const { a, b, recover } = createPair({ window });
    a.send(400);
    a.inner.failure = UNAVAILABLE;
    a.send(-350);
    vi.setSystemTime(now() + 2 * DAY_MS);
    b.send(400);
    expect(recover()).toBe(400);
  });

  test.each([
    ['local', 300],
    ['open', 400],
    ['closed', 400],
    ['error', 400],
  ] as const)(
    'with an idempotency key counts at most once in the mode %s',
    (failureMode, count) => {
      const { a, fail, recover } = createPair({ window, failureMode });
      a.send(400);
      fail();
      for (let attempt = 0; attempt < 3; attempt++) a.send(-100, true, 'id');
      expect(recover()).toBe(count);
    },
  );

  test('by an operator is not replayed', () => {
    const { a, fail, recover } = createPair({ window, failureMode: 'error' });
    a.send(400);
    fail();
    a.send(-350, false);
    expect(recover()).toBe(400);
  });

  test('that rolls back a rejected request is replayed', () => {
    const { a, fail, recover } = createPair({ window });
    const rollback = new Rollback(buildGroup([a.send(400)]));
    const sender = Object.assign(new RollbackSender(), { retry: a.guard.retryRollback });
    fail();
    sender.send([rollback], { startedAt: now(), now: now() }, () => a.inner);
    expect([recover(), sender.lostHits]).toEqual([0, 0]);
  });

  test('counts exactly, wherever the calls go and whenever the outage starts', async () => {
    const request = fc.tuple(fc.nat(20), fc.nat(20), fc.boolean(), fc.boolean());
    const property = fc.property(
      fc.array(request, { maxLength: 10 }),
      fc.nat(20),
      (requests, failAt) => {
        const { a, b, fail, recover } = createPair({ window });
        const calls = requests.flatMap(([used, unused, chargesA, refundsA]) => [
          () => (chargesA ? a : b).send(used + unused),
          () => (refundsA ? a : b).send(-unused),
        ]);
        for (const call of [...calls.slice(0, failAt), fail, ...calls.slice(failAt)]) call();
        expect(recover()).toBe(requests.reduce((sum, [used]) => sum + used, 0));
      },
    );
    await fc.assert(property);
  });
});

test.each(['local', 'closed'] as const)(
  'refunds of requests that the mode %s rejected restore no quota',
  (failureMode) => {
    const { a, fail, recover } = createPair({ window: WINDOWS['fixed window'], failureMode });
    a.send(1000);
    fail();
    for (const hits of [300, -300, 300, -300]) a.send(hits);
    expect(recover()).toBe(1000);
  },
);
