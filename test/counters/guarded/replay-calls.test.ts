/** The calls that a replay sends to the store: their size, their pace and their end. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { IGNORE_RESULT } from '../../../src/counters/groups.ts';
import type { GuardedStoreOptions } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { chargeSync, createMeter, group, type TestCharge } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { UNAVAILABLE } from './failing-store.ts';
import { HeldStore } from './held-store.ts';

const POLL_MS = 500;
const now = () => Date.now();

beforeEach(() => void vi.useFakeTimers({ now: 100 * 3_600_000 }));
afterEach(() => void vi.useRealTimers());

function createFixture(options: Partial<GuardedStoreOptions> = {}) {
  const inner = new HeldStore(now);
  const guard = createGuard(inner, now, { monotonic: now, ...options });
  const send = (key: string, fields: Partial<TestCharge> = {}): void =>
    guard.charge(
      [{ ...group({ key, failureMode: 'local', ...fields }), retriesRefunds: true }],
      IGNORE_RESULT,
    );
  /** Fails one request for each of `count` clients. */
  const miss = (count: number, failure = UNAVAILABLE): void => {
    inner.failure = failure;
    for (let client = 0; client < count; client += 1) send(`k${client}`);
  };
  /** Returns the sizes of the calls that the store gets in that time. */
  const wait = (ms: number): number[] => {
    inner.received.length = 0;
    vi.advanceTimersByTime(ms);
    return inner.received.map(({ length }) => length);
  };
  return { inner, guard, send, miss, wait };
}

test('replays 100 counters at a time, as soon as a request succeeds', () => {
  const { inner, send, miss, wait } = createFixture();
  miss(201);
  expect(wait(10)).toEqual([]);
  inner.failure = null;
  send('other');
  inner.hold();
  send('other');
  expect(wait(POLL_MS)).toEqual([100]);
  inner.release();
  expect([wait(10), vi.getTimerCount()]).toEqual([[100, 1], 0]);
});

test('replays a large ledger in larger calls, of at most 500 counters', () => {
  const { inner, miss, wait } = createFixture();
  miss(30_000);
  inner.failure = null;
  const sizes = wait(2 * POLL_MS);
  expect([sizes[0], Math.max(...sizes), sizes.at(-2)]).toEqual([500, 500, 100]);
  expect(sizes.length).toBeLessThan(150);
});

test('replays to a distant Redis in the largest calls after a second', () => {
  const { inner, miss, wait } = createFixture();
  const replaySlowly = (calls: number): number[] => {
    inner.failure = null;
    inner.hold();
    const sizes = wait(POLL_MS + 1);
    for (let call = 1; call < calls; call += 1) {
      vi.advanceTimersByTime(400);
      inner.release();
      inner.hold();
      sizes.push(...wait(1));
    }
    inner.release();
    return [...sizes, ...wait(POLL_MS)];
  };
  miss(1300);
  expect(replaySlowly(5)).toEqual([100, 100, 100, 500, 500]);
  miss(200);
  expect(replaySlowly(1)).toEqual([100, 100]);
});

test.each([
  ['token_bucket', [100, 20]],
  ['sliding_window', [25, 25, 25, 25, 20]],
] as const)('replays 120 counters of a %s in calls of %j', (algorithm, sizes) => {
  const { inner, send, wait } = createFixture();
  const window = createMeter(algorithm, 10, Unit.HOUR);
  inner.failure = UNAVAILABLE;
  for (let client = 0; client < 120; client += 1) send(`k${client}`, { window, limit: 10 });
  inner.failure = null;
  expect(wait(2 * POLL_MS)).toEqual(sizes);
});

test.each([
  ['unavailable', ['k0', 'k1'], true, 100],
  ['unavailable', ['k0'], false, POLL_MS],
  ['refused', ['k0'], true, 100],
  ['refused', ['k0', 'k1'], true, 1000],
] as const)(
  'after %s for %j, with traffic: %s, pauses for %i ms',
  (code, keys, hasTraffic, pauseMs) => {
    const { inner, send, miss, wait } = createFixture();
    miss(2, { code, text: 'failed' });
    inner.failsFor = ({ charges }) => keys.some((key) => key === charges[0]?.key);
    expect(wait(POLL_MS + 5)).toEqual([2]);
    if (hasTraffic) send('other');
    expect([wait(pauseMs - 10), wait(10)]).toEqual([[], [keys.length]]);
  },
);

test('replays a second outage after all hits of the first have expired', () => {
  const { inner, guard, miss, wait } = createFixture();
  miss(2);
  vi.setSystemTime(now() + 7 * 86_400_000);
  expect([wait(2 * POLL_MS), guard.replay.lostHits]).toEqual([[], 2]);
  miss(1);
  inner.failure = null;
  expect(wait(2 * POLL_MS)).toEqual([1]);
});

test('asks about 500 unanswered counters at a time, in turn, and replays them once it knows', () => {
  const { inner, miss, wait } = createFixture();
  const outcome = new DeferredOutcome();
  miss(501, { ...UNAVAILABLE, outcome });
  inner.hold();
  expect(wait(3 * POLL_MS)).toEqual([500]);
  inner.release();
  expect([wait(POLL_MS), inner.received[0]?.[0]?.charges[0]?.key]).toEqual([[500], 'k500']);
  inner.failure = null;
  outcome.resolve('not-applied');
  expect(wait(10)).toEqual([100, 100, 100, 100, 100, 1]);
});

test.each([
  ['number', { pendingCountersMax: 2 }, 1],
  ['size', {}, 4 * 2 ** 20],
])('limits the %s of the refunds that wait for their hits', (_, options, keyLength) => {
  const { guard, send } = createFixture(options);
  const { replay } = guard;
  replay.recordStall(1000);
  for (const letter of 'abc') send(letter.repeat(keyLength), { hits: 3, isRefund: true });
  expect([replay.entries, replay.lostHits, replay.missingHits]).toEqual([2, 3, 3]);
});

test('uncounted hits absorb no refund of a later outage', () => {
  const { inner, send, wait } = createFixture();
  inner.failure = UNAVAILABLE;
  send('k', { failureMode: 'open' });
  inner.setFailure(null);
  wait(3000);
  send('k', { hits: 5 });
  inner.failure = UNAVAILABLE;
  send('k', { isRefund: true });
  inner.failure = null;
  wait(2 * POLL_MS);
  expect(chargeSync(inner, { key: 'k', hits: 0 }).after).toBe(4);
});

test.each([0, 2])(
  'closes for good with %i unreplayed counters, even if a call fails later',
  async (count) => {
    const reported: number[] = [];
    const { inner, guard, send, miss } = createFixture({
      onUnreplayed: (counters) => reported.push(counters),
    });
    await guard.start();
    expect(vi.getTimerCount(), 'the sweeps of both stores').toBe(2);
    miss(count);
    inner.hold();
    send('late');
    await guard.close();
    inner.release();
    expect([reported, vi.getTimerCount()]).toEqual([count > 0 ? [count] : [], 0]);
  },
);

test.each([0, 1])(
  'a flush awaits a call in flight and %i missed hits, until its timeout',
  async (count) => {
    vi.useRealTimers();
    // Without the poller, only the flush can start the replay.
    vi.useFakeTimers({ now: 0, toFake: ['Date', 'setInterval', 'clearInterval'] });
    const { inner, guard, send, miss } = createFixture();
    miss(count);
    inner.hold();
    send('late');
    const replayed = guard.flush(3_600_000).then(() => guard.replay.replayedHits);
    for (const timeoutMs of [-1, 20.5]) await guard.flush(timeoutMs);
    inner.release();
    inner.failure = null;
    expect(await replayed).toBe(count + 1);
  },
);
