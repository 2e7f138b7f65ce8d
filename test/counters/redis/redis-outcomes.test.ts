/** Tests how the outcome is resolved for charges that timed out or lost their connection. */
import { describe, expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { CallOutcomes } from '../../../src/counters/redis/call-outcomes.ts';
import { RedisClock } from '../../../src/counters/redis/redis-clock.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import {
  allOrNothingGroup,
  buildGroup,
  group,
  readings,
  sendCharge,
  sendGroups,
} from '../../contract/charges.ts';
import { pause } from '../../support/child.ts';
import { createGuard } from '../guarded/create-guard.ts';
import { startFakeRedis } from './fake-redis.ts';
import {
  createStore,
  listCounterKeys,
  startFixture,
  startManualClockFixture,
  waitForCalls,
  waitForHealth,
  waitForOutcome,
} from './fixture.ts';

test('reports a call that arrives after first deadline as not applied', async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 300, silenceMaxMs: 60_000 });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  fixture.server.freeze();
  const pending = sendGroups(fixture.store, [group({ key: 'k', hits: 100 })]);
  await waitForCalls(fixture.store, 2);
  fixture.clock.now = 300;
  const late = await pending;
  expect(readings(late)).toEqual([['timeout']]);
  const outcome = waitForOutcome(late);
  // The deadline must also pass on the Redis clock.
  await pause(350);
  fixture.server.thaw();
  expect(await outcome).toBe('not-applied');
  expect(fixture.store.lateCalls).toBe(1);
  expect(await fixture.redis.get('k')).toBe('1');
});

test("uses the caller's deadline if it is earlier than the store's", async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 20_000, silenceMaxMs: 60_000 });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  fixture.server.freeze();
  const shortDeadline = sendGroups(fixture.store, [{ ...group({ key: 'k' }), deadlineMs: 100 }]);
  const longDeadline = sendGroups(fixture.store, [group({ key: 'k', hits: 10 })]);
  await waitForCalls(fixture.store, 2);
  fixture.clock.now = 100;
  const timedOut = await shortDeadline;
  expect(readings(timedOut)).toEqual([['timeout']]);
  const outcome = waitForOutcome(timedOut);
  fixture.server.thaw();
  // It shared a call with a longer deadline, so it was applied, but it received no reading.
  expect(readings(await longDeadline)).toEqual([['2>12']]);
  expect(await outcome).toBe('applied');
  expect(timedOut[0]?.charges[0]?.after).toBeNaN();
});

test('releases a concurrency slot that was granted after the deadline', async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 20_000, silenceMaxMs: 60_000 });
  const guard = createGuard(fixture.store, Date.now, { monotonic: () => fixture.clock.now });
  const counter = { key: 'k', window: createConcurrencyWindow(600_000, 9), limit: 9 };
  expect(await sendCharge(guard, counter)).toBe('0>1');
  fixture.server.freeze();
  const shortDeadline = sendGroups(guard, [{ ...group(counter, counter), deadlineMs: 100 }]);
  const longDeadline = sendGroups(guard, [group(counter)]);
  await waitForCalls(fixture.store, 2);
  fixture.clock.now = 100;
  expect(readings(await shortDeadline)).toEqual([['timeout']]);
  fixture.server.thaw();
  expect(readings(await longDeadline)).toEqual([['3>4']]);
  expect(await sendCharge(guard, { ...counter, hits: 0 })).toBe('2>2');
});

test('fails a group immediately if first deadline has passed', async () => {
  await using fixture = await startFixture();
  const calls = fixture.store.calls;
  const past = buildGroup(group({ key: 'k' }).charges, { deadlineMs: performance.now() });
  expect(readings(await sendGroups(fixture.store, [past]))).toEqual([['timeout']]);
  expect(past.failure?.outcome).toBeUndefined();
  expect(past.failure?.isCallerDeadline).toBe(true);
  expect(fixture.store.calls).toBe(calls);
});

test('blames a short deadline on Redis only after Redis has been silent for the full timeout', async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 400, silenceMaxMs: 60_000 });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  const chargeWithin = async (ms: number) => {
    const deadlineMs = fixture.clock.now + ms;
    const pending = sendGroups(fixture.store, [{ ...group({ key: 'k' }), deadlineMs }]);
    await waitForCalls(fixture.store, 2);
    fixture.clock.now = deadlineMs;
    return pending;
  };
  const summarize = ([first]: readonly ChargeGroup[]) => [
    first?.failure?.code,
    first?.failure?.isCallerDeadline === true,
  ];
  fixture.server.freeze();
  expect(summarize(await chargeWithin(50))).toEqual(['timeout', true]);
  expect(summarize(await chargeWithin(300))).toEqual(['timeout', false]);
  fixture.clock.now += 100;
  expect(summarize(await chargeWithin(50))).toEqual(['timeout', false]);
  fixture.server.thaw();
});

test('resolves a call lost with first connection from the next reply', {
  tags: 'slow',
}, async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 5000, silenceMaxMs: 100 });
  let count = 0;
  for (let round = 0; round < 4; round += 1) {
    const lost = waitForHealth(fixture.store, false);
    fixture.server.freeze();
    const { calls } = fixture.store;
    const pending = sendGroups(fixture.store, [group({ key: 'k' }), group({ key: 'k', hits: 0 })]);
    await waitForCalls(fixture.store, calls + 1);
    fixture.clock.now += 100;
    const lostGroups = await pending;
    expect(readings(lostGroups)).toEqual([['unavailable'], ['unavailable']]);
    await lost;
    const recovered = waitForHealth(fixture.store, true);
    fixture.server.thaw();
    await recovered;
    const outcome = waitForOutcome(lostGroups);
    const after = await sendCharge(fixture.store, { key: 'k' });
    count += (await outcome) === 'applied' ? 2 : 1;
    expect(after).toBe(`${count - 1}>${count}`);
    // The lost call is fenced out, however late it arrives.
    expect(await fixture.redis.get('k')).toBe(String(count));
  }
});

test('reports no pending outcome for a group that was never sent', async () => {
  await using fixture = await startManualClockFixture({ timeoutMs: 5000, silenceMaxMs: 100 });
  expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
  fixture.server.freeze();
  const calls = fixture.store.calls;
  const sent = sendGroups(fixture.store, [group({ key: 'k' })]);
  await waitForCalls(fixture.store, calls + 1);
  const waiting = sendGroups(fixture.store, [group({ key: 'k' })]);
  fixture.clock.now += 100;
  const groups = [...(await sent), ...(await waiting)];
  expect(readings(groups)).toEqual([['unavailable'], ['unavailable']]);
  expect(groups.map(({ failure }) => failure?.outcome !== undefined)).toEqual([true, false]);
});

test('writes no keys for a peek that timed out', async () => {
  await using fixture = await startFixture({ timeoutMs: 50, silenceMaxMs: 60_000 });
  fixture.server.freeze();
  const late = await sendGroups(fixture.store, [group({ key: 'k', hits: 0 })]);
  expect(readings(late)).toEqual([['timeout']]);
  fixture.server.thaw();
  await expect.poll(() => sendCharge(fixture.store, { key: 'k', hits: 0 })).toBe('0>0');
  expect(await fixture.redis.keys('*')).toEqual([]);
});

test.each([
  ['if no charge was applied', group({ key: 'bad' }, { key: 'bad' }), null],
  ['if it is all or nothing', allOrNothingGroup({ key: 'bad' }, { key: 'good' }), null],
  ['only in part if other charges were applied', group({ key: 'bad' }, { key: 'good' }), ['bad']],
  ['if the other charges are peeks', group({ key: 'bad' }, { key: 'good', hits: 0 }), null],
])('lets the caller retry a group with an invalid counter, %s', async (_, request, parts) => {
  await using fixture = await startFixture();
  await fixture.redis.hset('bad', 'field', '1');
  expect(readings(await sendGroups(fixture.store, [request]))).toEqual([['refused']]);
  const { failure } = request;
  expect(failure?.outcome).toBeUndefined();
  expect(failure?.parts?.flatMap(({ charges }) => charges.map(({ key }) => key)) ?? null).toEqual(
    parts,
  );
  expect(await fixture.redis.get('good')).toBe(parts === null ? null : '1');
});

test.each([
  ['aborted', "ERR it can't run this script: 2db502cb, on @user_script:1.", 'unknown'],
  ['never started', 'ERR no such thing', undefined],
])('for a script that %s, the outcome is %s', async (_, error, expectedOutcome) => {
  await using fake = await startFakeRedis(`-${error}\r\n`);
  const { store } = createStore(fake.port);
  await store.start();
  const [first] = (await sendGroups(store, [group({ key: 'k' })])) as [ChargeGroup];
  expect(first.failure?.code).toBe('refused');
  expect(first.failure?.outcome === undefined ? undefined : await waitForOutcome([first])).toBe(
    expectedOutcome,
  );
});

test('resolves pending outcomes when the store closes', async () => {
  const fixture = await startManualClockFixture({ timeoutMs: 100, silenceMaxMs: 60_000 });
  fixture.server.freeze();
  const late = sendGroups(fixture.store, [group({ key: 'k' })]);
  await waitForCalls(fixture.store, 1);
  fixture.clock.now = 1000;
  const outcome = waitForOutcome(await late);
  await fixture.store.close();
  fixture.server.thaw();
  // The outcome depends on whether the reply arrived before the connection closed.
  expect(['applied', 'unknown']).toContain(await outcome);
  await fixture[Symbol.asyncDispose]();
});

test("stores a client's sequence in one expiring key", async () => {
  await using fixture = await startFixture();
  for (let i = 0; i < 10; i += 1) await sendCharge(fixture.store, { key: 'k' });
  const [key] = (await fixture.redis.keys('weir:sequence:*')) as [string];
  const stored = [100, 90, 80, 70, 60, 50, 40, 30].map((number) =>
    String(number).padStart(15, '0'),
  );
  expect(await fixture.redis.get(key)).toBe(stored.join(' '));
  expect(await fixture.redis.ttl(key)).toBeGreaterThan(590);
  expect(await listCounterKeys(fixture.redis)).toEqual(['k']);
});

describe('CallOutcomes', () => {
  test.each([
    ['another server', 2, 5],
    ['the same server, which evicted it', 1, 0],
  ])('counts lost hits if a suspect sequence key is missing on %s', (_, runId, lostHits) => {
    const outcomes = new CallOutcomes();
    const reply = { appliedCalls: [0], isFenced: true };
    outcomes.recordReply(3, { ...reply, number: outcomes.nextNumber(), hits: 5, runId: 1 }, 0);
    for (const bin of [3, 4]) outcomes.suspectLoss(bin, 0);
    expect(outcomes.listBinsToAudit()).toEqual([3]);
    outcomes.recordReply(3, { ...reply, number: outcomes.nextNumber(), hits: 0, runId }, 0);
    expect([outcomes.acknowledged.lostHits, outcomes.listBinsToAudit()]).toEqual([lostHits, []]);
  });

  const cases: [string, number[], readonly number[], string[]][] = [
    ['the last call was applied', [7], [7, 6, 5, 4], ['applied']],
    ['the last call was not applied', [7], [6, 5, 4, 3], ['not-applied']],
    ['no call was ever applied', [7], [0, 0, 0, 0], ['not-applied']],
    ['two calls in a row were lost', [7, 8], [8, 6, 5, 4], ['not-applied', 'applied']],
    ['a call is older than the history', [2, 9], [9, 8, 7, 6], ['unknown', 'applied']],
  ];
  test.each(cases)('resolves outcomes when %s', (_, numbers, appliedCalls, expected) => {
    const outcomes = new CallOutcomes();
    const notified: string[] = [];
    const groups = numbers.map((number, index) => {
      const late = new DeferredOutcome();
      late.onKnown((outcome) => {
        notified[index] = outcome;
      });
      outcomes.trackLostCall(0, number, [late], 0);
      return late;
    });
    const report = { appliedCalls, fencedBefore: 10, runId: 0 };
    outcomes.resolveCalls(1, report, 0);
    expect(notified).toEqual([]);
    outcomes.resolveCalls(0, report, 0);
    expect(notified).toEqual(expected);
    for (const late of groups) late.resolve('unknown');
    expect(notified).toEqual(expected);
  });

  test('notifies every listener of a group', () => {
    const late = new DeferredOutcome();
    const notified: string[] = [];
    late.onKnown((outcome) => notified.push(`first ${outcome}`));
    late.onKnown((outcome) => notified.push(`second ${outcome}`));
    late.resolve('not-applied');
    late.onKnown((outcome) => notified.push(`third ${outcome}`));
    expect(notified).toEqual(['first not-applied', 'second not-applied', 'third not-applied']);
  });

  test('does not report a call as not applied while it could still arrive', () => {
    const outcomes = new CallOutcomes();
    const notified: string[] = [];
    for (const number of [7, 8]) {
      const late = new DeferredOutcome();
      late.onKnown((outcome) => notified.push(`${number} ${outcome}`));
      outcomes.trackLostCall(0, number, [late], 0);
    }
    outcomes.resolveCalls(0, { appliedCalls: [6, 5, 4, 3], fencedBefore: 0, runId: 0 }, 0);
    expect(notified).toEqual([]);
    outcomes.resolveCalls(0, { appliedCalls: [6, 5, 4, 3], fencedBefore: 8, runId: 0 }, 0);
    expect(notified).toEqual(['7 not-applied']);
    outcomes.resolveCalls(0, { appliedCalls: [9, 8, 6, 5], fencedBefore: 9, runId: 0 }, 0);
    expect(notified).toEqual(['7 not-applied', '8 applied']);
  });

  test('gives up on the oldest call beyond eight, and on all after 10 minutes', () => {
    const outcomes = new CallOutcomes();
    const groups = [1, 2, 3, 4, 5, 6, 7, 8, 9].map((number) => {
      const late = new DeferredOutcome();
      outcomes.trackLostCall(0, number, [late], 0);
      return late;
    });
    const notified: string[] = [];
    groups[0]?.onKnown((outcome) => notified.push(outcome));
    expect(notified).toEqual(['unknown']);
    groups[8]?.onKnown((outcome) => notified.push(outcome));
    outcomes.resolveCalls(0, { appliedCalls: [0, 0, 0, 0], fencedBefore: 10, runId: 0 }, 600_000);
    expect(notified).toEqual(['unknown', 'unknown']);
  });

  test('uses a unique client ID and increasing call numbers', () => {
    const [first, second] = [new CallOutcomes(), new CallOutcomes()];
    expect(first.clientId).not.toBe(second.clientId);
    expect(first.clientId).toMatch(/^[0-9a-f]{32}$/);
    expect([first.nextNumber(), first.nextNumber()]).toEqual([1, 2]);
  });
});

describe('RedisClock', () => {
  test('is unknown before the first reply and after a reset', () => {
    const clock = new RedisClock();
    expect([clock.isKnown, clock.toRedisTime(5)]).toEqual([false, null]);
    expect(clock.measureOffset(0, 5)).toEqual({ ms: 0, uncertaintyMs: 0 });
    clock.observe(0, 10, 1000);
    expect(clock.isKnown).toBe(true);
    clock.reset();
    expect(clock.toRedisTime(5)).toBeNull();
  });

  test('never underestimates the Redis time', () => {
    const clock = new RedisClock();
    clock.observe(100, 110, 5000);
    // Redis read 5000 to 5001 at some time from 100 to 110, so at 200 it reads at most 5101.
    expect(clock.toRedisTime(200)).toBe(5101);
  });

  test('keeps the narrowest bounds until they expire', () => {
    const clock = new RedisClock();
    clock.observe(100, 101, 5000);
    clock.observe(200, 260, 5130);
    expect(clock.toRedisTime(300)).toBe(5201);
    clock.observe(20_000, 20_060, 24_950);
    expect(clock.toRedisTime(20_100)).toBe(24_951 + 100);
  });

  test.each([
    ['ahead', 9000],
    ['back', 1000],
  ])('immediately detects a clock that was set %s', (_, redisMs) => {
    const clock = new RedisClock();
    clock.observe(100, 101, 5000);
    clock.observe(200, 260, redisMs);
    expect(clock.toRedisTime(300)).toBe(redisMs + 1 + 100);
  });

  test('measures the offset from a wall clock', () => {
    const clock = new RedisClock();
    clock.observe(100, 101, 5000);
    expect(clock.measureOffset(5000, 100).ms).toBeCloseTo(0, 0);
    expect(clock.measureOffset(5000 - 3_600_000, 100).ms).toBeCloseTo(3_600_000, -1);
  });
});
