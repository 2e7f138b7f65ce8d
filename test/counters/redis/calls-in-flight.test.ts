import { describe, expect, test } from 'vitest';
import { DEFAULT_ROUTE } from '../../../src/counters/redis/call-route.ts';
import { CallsInFlight } from '../../../src/counters/redis/calls-in-flight.ts';
import { ChargeCall } from '../../../src/counters/redis/charge-call.ts';
import type { ChargeGroup, ChargeOutcome } from '../../../src/limiter/counter-store.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import {
  type Fixture,
  startFixture,
  startManualClockFixture,
  waitForCalls,
  waitForHealth,
} from './fixture.ts';

const FAILURE = { code: 'timeout', text: '' } as const;

function createCall(): ChargeCall {
  return new ChargeCall({
    getRoute: () => DEFAULT_ROUTE,
    getKeyPlan: () => ({ format: 'exact', prefix: '', tag: '', clock: Date.now }),
    getLostFailure: () => FAILURE,
    lateFailure: FAILURE,
    shortDeadlineFailure: FAILURE,
  });
}

describe('the next call may start', () => {
  test('immediately if none is in flight', () => {
    expect(new CallsInFlight(100).nextCallAt).toBe(-Infinity);
  });

  test('a fifth of the timeout after the last one, up to four calls', () => {
    const calls = new CallsInFlight(100);
    const sent = [0, 20, 45, 65].map((sentAt) => {
      const call = createCall();
      calls.begin(call, sentAt);
      return call;
    });
    expect([calls.nextCallAt, calls.oldestSentAt]).toEqual([Infinity, 0]);
    calls.end(sent[1] as ChargeCall);
    expect([calls.nextCallAt, calls.oldestSentAt]).toEqual([85, 0]);
    calls.end(sent[0] as ChargeCall);
    expect([calls.nextCallAt, calls.oldestSentAt]).toEqual([85, 45]);
    calls.end(sent[3] as ChargeCall);
    expect([calls.nextCallAt, calls.oldestSentAt, calls.isEmpty]).toEqual([65, 45, false]);
    calls.end(sent[2] as ChargeCall);
    expect([calls.nextCallAt, calls.oldestSentAt, calls.isEmpty]).toEqual([
      -Infinity,
      Infinity,
      true,
    ]);
  });
});

/** Freezes Redis and charges the groups one by one, each after the previous call has been sent. */
async function chargeWhileFrozen({ store, server }: Fixture, groups: number, onSent = () => {}) {
  const { calls } = store;
  server.freeze();
  const pending: Promise<readonly ChargeGroup[]>[] = [];
  for (let number = 1; number <= groups; number += 1) {
    pending.push(sendGroups(store, [group({ key: 'k', hits: 10 ** number })]));
    await waitForCalls(store, calls + number);
    onSent();
  }
  return pending;
}

describe('while a reply is slow', () => {
  test('a new charge gets its own call and sees the earlier hits', { tags: 'slow' }, async () => {
    await using fixture = await startFixture({ timeoutMs: 5000, silenceMaxMs: 60_000 });
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
    const startedAt = performance.now();
    const pending = await chargeWhileFrozen(fixture, 2);
    expect(performance.now() - startedAt).toBeGreaterThan(999);
    fixture.server.thaw();
    const groups = (await Promise.all(pending)).flat();
    expect(readings(groups)).toEqual([['1>11'], ['11>111']]);
    expect(fixture.store.groupsQueued).toBe(0);
  });

  test('only one call is sent until the Redis clock is known', { tags: 'slow' }, async () => {
    await using fixture = await startFixture({ timeoutMs: 100, silenceMaxMs: 60_000 });
    fixture.server.freeze();
    const first = sendGroups(fixture.store, [group({ key: 'k' })]);
    await waitForCalls(fixture.store, 1);
    const second = sendGroups(fixture.store, [group({ key: 'k' })]);
    expect(readings([...(await first), ...(await second)])).toEqual([['timeout'], ['timeout']]);
    expect(fixture.store.calls).toBe(1);
    fixture.server.thaw();
  });

  test('at most four calls are sent, and the next reply resolves them if all are lost', {
    tags: 'slow',
  }, async () => {
    await using fixture = await startManualClockFixture({ timeoutMs: 2000, silenceMaxMs: 2500 });
    expect(await sendCharge(fixture.store, { key: 'k' })).toBe('0>1');
    const lost = waitForHealth(fixture.store, false);
    const pending = await chargeWhileFrozen(fixture, 4, () => {
      fixture.clock.now += 400;
    });
    const fifth = sendGroups(fixture.store, [group({ key: 'k' })]);
    fixture.clock.now = 2000;
    await pending[0];
    expect([fixture.store.calls, fixture.store.groupsQueued]).toEqual([5, 1]);
    fixture.clock.now = 2500;
    const groups = (await Promise.all([...pending, fifth])).flat();
    const areSent = groups.map(({ failure }) => failure?.outcome !== undefined);
    expect(areSent).toEqual([true, true, true, true, false]);
    const outcomes: ChargeOutcome[] = [];
    for (const { failure } of groups)
      failure?.outcome?.onKnown((outcome) => outcomes.push(outcome));
    await lost;
    const recovered = waitForHealth(fixture.store, true);
    fixture.server.thaw();
    await recovered;
    const reading = await sendCharge(fixture.store, { key: 'k' });
    expect(outcomes).toHaveLength(4);
    const appliedHits = outcomes.map((outcome, index) =>
      outcome === 'applied' ? 10 ** (index + 1) : 0,
    );
    const count = appliedHits.reduce((sum, hits) => sum + hits, 1);
    expect(reading).toBe(`${count}>${count + 1}`);
    expect(outcomes).not.toContain('unknown');
  });
});
