/** Concurrency limits while the store fails. */
import { describe, expect, test } from 'vitest';
import { CONCURRENCY_RETRY_MS, createConcurrencyWindow } from '../../../src/core/rules/window.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import {
  allOrNothingGroup,
  chargeSync,
  group,
  readGroup,
  sendGroup,
  type TestCharge,
} from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';

const EXPIRES_MS = 60_000;
const SLOTS = {
  key: 'slots',
  limit: 2,
  window: createConcurrencyWindow(EXPIRES_MS, 2),
  failureMode: 'local',
} as const;
const RATE = { key: 'rate', failureMode: 'local' } as const;

function createFixture(fleet = { replicas: 1, mayHaveSiblings: false }) {
  const clock = { now: 100 * 3_600_000 };
  const now = () => clock.now;
  const inner = new FailingStore(now);
  const guard = createGuard(inner, now, {
    local: { store: new MemoryCounterStore({ now }), now, ...fleet },
  });
  /** Takes a slot, and returns the charge that releases it. */
  const acquire = (): TestCharge => ({
    ...SLOTS,
    isRefund: true,
    slot: chargeSync(guard, SLOTS).slot ?? 0,
  });
  return { clock, inner, guard, acquire };
}

describe.each([
  { replicas: 2, mayHaveSiblings: false },
  { replicas: 1, mayHaveSiblings: true },
])('a replica that may not be alone (%j)', (fleet) => {
  test.each<[string, Partial<TestCharge>, TestCharge[], number, number]>([
    ['grants all slots to every request', { hits: 2 }, [], 2, 2],
    ['rejects more slots than the limit has', { hits: 3 }, [], 3, 0],
    ['grants none for a check', { hits: 0 }, [], 0, 0],
    ['grants none for a release', { isRefund: true }, [], 0, 0],
    ['grants one beside a rate limit', {}, [RATE], 1, 1],
    [
      'grants one beside an exceeded shadow limit',
      {},
      [{ ...RATE, limit: 0, isBinding: false }],
      1,
      1,
    ],
    ['grants none beside an exceeded limit', {}, [RATE, { ...RATE, key: 'zero', limit: 0 }], 0, 0],
    [
      'grants none beside a limit that fails closed',
      {},
      [{ ...RATE, failureMode: 'closed' }],
      0,
      0,
    ],
  ])('%s', async (...[, fields, others, after, appliedHits]) => {
    const { inner, guard } = createFixture(fleet);
    inner.failure = UNAVAILABLE;
    for (let request = 0; request < 2; request += 1) {
      const {
        charges: [reading, ...rest],
      } = await sendGroup(guard, allOrNothingGroup({ ...SLOTS, ...fields }, ...others));
      expect(reading).toMatchObject({
        before: 0,
        after,
        appliedHits,
        resetMs: CONCURRENCY_RETRY_MS,
      });
      expect(Math.sign(reading?.slot ?? 0)).toBe(appliedHits > 0 ? -1 : 0);
      expect(rest.filter(({ slot }) => slot !== undefined)).toEqual([]);
    }
  });
});

test.each<[string, TestCharge[], number]>([
  ['alone', [], 0],
  ['with an empty refund', [{ ...RATE, isRefund: true, hits: 0 }], 0],
  ['with a refund', [{ ...RATE, isRefund: true }], 1],
  ['with a check', [{ ...RATE, hits: 0 }], 1],
])('the release of a local slot %s calls the store only if it must', async (_, others, calls) => {
  const { inner, guard, acquire } = createFixture();
  inner.failure = UNAVAILABLE;
  const [release] = [acquire(), acquire()];
  inner.calls = 0;
  const { charges } = await sendGroup(guard, group(release, ...others));
  expect(charges[0]).toMatchObject({ before: 2, after: 1, degraded: calls ? 'unavailable' : null });
  expect([inner.calls, guard.replay.entries]).toEqual([calls, 0]);
});

test.each([
  ['is released', '', true, 0],
  ['stays taken for the retry of a request with an ID', 'r', true, 1],
  ['needs no release if the store refused it', '', false, 0],
])('the slot of a call that timed out %s', async (_, requestId, isGranted, taken) => {
  const { inner, guard } = createFixture();
  const outcome = new DeferredOutcome();
  inner.failure = { code: 'timeout', text: 'late', outcome };
  await sendGroup(guard, { ...group(RATE, SLOTS), requestId });
  inner.failure = null;
  outcome.resolve('applied', isGranted ? [chargeSync(inner.memory, SLOTS)] : []);
  expect(chargeSync(inner, { ...SLOTS, hits: 0 }).after).toBe(taken);
});

describe.each([0, EXPIRES_MS])(
  'while the release of a slot that is %i ms old awaits replay',
  (ageMs) => {
    test.each<[string, TestCharge[], string, string | null]>([
      ['the fallback grants that slot', [SLOTS, RATE], '1>2', 'refused'],
      ['the store rejects more slots', [{ ...SLOTS, hits: 2 }], '2>4', null],
      ['the store answers a check', [{ ...SLOTS, hits: 0 }], '2>2', null],
      ['the store answers a shadow limit', [{ ...SLOTS, isBinding: false }], '2>3', null],
      [
        'the store rejects a request over a rate limit',
        [SLOTS, { ...RATE, limit: 0 }],
        '2>3',
        null,
      ],
    ])('%s', async (_, charges, reading, degraded) => {
      const { clock, inner, guard, acquire } = createFixture();
      const [release] = [acquire(), acquire()];
      clock.now += ageMs;
      inner.failure = UNAVAILABLE;
      chargeSync(guard, release);
      inner.failure = null;
      const request = group(...charges);
      expect([(await readGroup(guard, request))[0], request.charges[0]?.degraded]).toEqual([
        reading,
        degraded,
      ]);
    });
  },
);

test.each([
  ['hits in their window', [RATE], { deadlineMs: 11 }, 1],
  ['hits whose window may end first', [RATE], { deadlineMs: 10 }, null],
  ['hits with a request ID', [RATE], { deadlineMs: 11, requestId: 'r' }, null],
  ['no hits', [{ ...RATE, hits: 0 }], { deadlineMs: 11 }, 0],
  ['a slot, which has no window', [{ ...SLOTS, slot: 120_000 }], {}, 1],
  ['a slot and late hits', [{ ...SLOTS, slot: 120_000 }, RATE], {}, null],
])('retries a failed rollback only if that is safe: %s', (_, charges, fields, entries) => {
  const { guard } = createFixture();
  const rollback = { ...group(...charges.map((sent) => ({ ...sent, isRefund: true }))), ...fields };
  expect([guard.retryRollback(rollback), guard.replay.entries]).toEqual([
    entries !== null,
    entries ?? 0,
  ]);
});
