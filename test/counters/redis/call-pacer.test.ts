import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { computeHoldMs } from '../../../src/core/call-pacing.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { CallHold, CallPacer } from '../../../src/counters/redis/call-pacer.ts';
import { sendCharge } from '../../contract/charges.ts';
import { startManualClockFixture } from './fixture.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A queue in front of a Redis that replies instantly, on a simulated clock. */
class Replica {
  readonly #pacer = new CallPacer(10);
  readonly #hold = new CallHold(this.#pacer, () => this.#send());
  #now = 0;
  queued = 0;
  calls = 0;

  /** Returns true if the request was held. */
  request(charges = 1, remainingMs = 10): boolean {
    this.#pacer.recordRequest(this.#now);
    this.queued += charges;
    this.#hold.update(this.queued === charges, this.queued, remainingMs);
    if (!this.#hold.isActive) this.#send();
    return this.#hold.isActive;
  }

  advance(ms: number): void {
    vi.advanceTimersByTime(Math.floor(this.#now + ms) - Math.floor(this.#now));
    this.#now += ms;
  }

  /** Returns the number of held requests. */
  run(requests: number, gapMs: number): number {
    let held = 0;
    for (let sent = 0; sent < requests; sent += 1) {
      if (this.request()) held += 1;
      this.advance(gapMs);
    }
    return held;
  }

  #send(): void {
    this.queued = 0;
    this.calls += 1;
  }
}

function createBusyReplica(): Replica {
  const replica = new Replica();
  replica.run(400, 0.25);
  return replica;
}

test.each([1000, 10, 1])('never holds requests that arrive every %d ms', (gapMs) => {
  expect(new Replica().run(500, gapMs)).toBe(0);
});

test('sends one call per millisecond at 4,000 requests/s', () => {
  const replica = createBusyReplica();
  const { calls } = replica;
  replica.run(400, 0.25);
  expect([replica.calls - calls, replica.queued]).toEqual([100, 0]);
});

test('does not hold the first request after a pause', () => {
  const replica = createBusyReplica();
  replica.advance(5);
  expect(replica.request()).toBe(false);
});

test.each([
  ['a full call', 63, 10],
  ['a close deadline', 1, 2],
])('sends the held requests immediately for %s', (_, charges, remainingMs) => {
  const replica = createBusyReplica();
  expect([replica.request(), replica.request(charges, remainingMs)]).toEqual([true, false]);
  const { calls } = replica;
  replica.advance(1);
  expect(replica.calls).toBe(calls);
});

test('stops holding the requests of a caller that waits for each response', () => {
  const replica = new Replica();
  let held = 0;
  for (let sent = 0; sent < 20_000; sent += 1) {
    if (replica.request()) held += 1;
    do replica.advance(0.25);
    while (replica.queued > 0);
  }
  expect(held).toBeGreaterThan(0);
  expect(held).toBeLessThan(200);
});

test.each([
  [1, 10, 1],
  [8, 10, 1],
  [9, 10, 2],
  [100, 10, 3],
  [100, 5000, 3],
  [100, 5, 1],
  [1, 3, 0],
])('with %d servers and a timeout of %d ms, the hold time is %d ms', (servers, timeoutMs, ms) => {
  expect(computeHoldMs(servers, timeoutMs)).toBe(ms);
});

test('a busy store sends the requests of several event loop turns in one call', async () => {
  vi.useRealTimers();
  const timeouts = { timeoutMs: 600_000, silenceMaxMs: 600_000 };
  await using fixture = await startManualClockFixture(timeouts);
  const send = () => {
    fixture.clock.now += 0.25;
    return sendCharge(fixture.store, { key: 'k', unit: Unit.YEAR });
  };
  await Promise.all(Array.from({ length: 200 }, send));
  // This request waits until the hold that the burst started has ended.
  await send();
  const { calls } = fixture.store;
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const first = send();
  await nextTurn();
  const second = send();
  await nextTurn();
  expect(fixture.store.calls).toBe(calls);
  vi.advanceTimersByTime(1);
  vi.useRealTimers();
  expect([await first, await second]).toEqual(['201>202', '202>203']);
  expect(fixture.store.calls).toBe(calls + 1);
});
