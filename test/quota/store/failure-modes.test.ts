/** Covers the readings of failure mode `local`, and its effect on the other charges of a request. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ChargePolicy } from '../../../src/limiter/counter-store.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import {
  buildGroup,
  charge,
  chargeSync,
  readings,
  type TestCharge,
} from '../../contract/charges.ts';
import { chargeOne, isOver, perMinute } from './leased-charges.ts';
import { DECIDE_MS, LeasedFleet } from './leased-fleet.ts';

const { ALL, STOP_WHEN_OVER, ALL_OR_NOTHING } = ChargePolicy;

/** Each of the four replicas may allow 25 hits. */
const local = (hits: number, key = 'a'): TestCharge =>
  perMinute({ key, hits, limit: 100, failureMode: 'local' });
const closed = (overrides: Partial<TestCharge> = {}): TestCharge =>
  perMinute({ key: 'z', failureMode: 'closed', ...overrides });

function createPartitioned() {
  const fleet = new LeasedFleet('lead', 'b');
  fleet.now = 15_000;
  fleet.cutOff.add('b');
  const b = fleet.replica('b', { replicas: 4 });
  /** Ends the partition, and returns the hits that the replica then takes from its shares. */
  const collectDebts = (): number => {
    fleet.cutOff.delete('b');
    fleet.advance(500);
    return b.store.localHits.paid;
  };
  return { fleet, b, collectDebts };
}

test('a local reading assumes that the other replicas have as much traffic', async () => {
  const { b } = createPartitioned();
  const results = [];
  for (const hits of [5, 10, 11, 10, 1, 100]) results.push(await chargeOne(b, local(hits)));
  expect(results.map(({ before, after, appliedHits }) => [before, after, appliedHits])).toEqual([
    [15, 20, 5],
    [50, 60, 10],
    [100, 111, 0],
    [90, 100, 10],
    [100, 101, 0],
    [100, 200, 0],
  ]);
  for (const result of results)
    expect(result).toMatchObject({ resetMs: 45_000, degraded: 'lease', isGuess: true });
});

test('a charge that exceeds a lowered limit is rejected for certain', async () => {
  const { fleet, b } = createPartitioned();
  const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 1 });
  const send = (limit: number) =>
    b.charge(buildGroup([charge({ ...local(5), limit })], { requestId: 'r' }));
  const original = send(100);
  expect((await send(4))[0]?.charges).toMatchObject([{ after: 9, isGuess: false }]);
  respond();
  fleet.now += DECIDE_MS;
  await original;
});

describe('a local charge', () => {
  test.each<[string, ChargePolicy, TestCharge, number]>([
    ['beside a rejection is counted under ALL', ALL, closed(), 5],
    ['beside a rejection is not counted under ALL_OR_NOTHING', ALL_OR_NOTHING, closed(), 0],
    ['beside a rejection is not counted under STOP_WHEN_OVER', STOP_WHEN_OVER, closed(), 0],
    ['beside a shadow rejection is counted', ALL_OR_NOTHING, closed({ isBinding: false }), 5],
    ['beside one that fails open is counted', ALL_OR_NOTHING, closed({ failureMode: 'open' }), 5],
    ['beside a local rejection is counted under ALL', ALL, local(20, 'used'), 5],
    ['beside a local rejection is not counted otherwise', ALL_OR_NOTHING, local(20, 'used'), 0],
    [
      'beside an error is counted under STOP_WHEN_OVER',
      STOP_WHEN_OVER,
      closed({ failureMode: 'error' }),
      5,
    ],
  ])('%s', async (_, policy, other, counted) => {
    const { b } = createPartitioned();
    await chargeOne(b, local(20, 'used'));
    const [result] = await b.charge(buildGroup([charge(local(5)), charge(other)], { policy }));
    expect(result?.charges[0]).toMatchObject({ appliedHits: counted, degraded: 'lease' });
    const counts = ['a', 'used'].map((key) => chargeSync(b.memory, local(0, key)).after);
    expect(counts).toEqual([counted, 20]);
  });

  test('is not reported as over its limit because another charge rejects the request', async () => {
    const { b } = createPartitioned();
    await chargeOne(b, local(25));
    const charges = [local(1), closed(), closed({ key: 'y', failureMode: 'open' })].map(charge);
    const [result] = await b.charge(buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(result?.charges.map(isOver)).toEqual([false, true, false]);
  });

  test.each([
    ['allowed', 5, '55>60', 15],
    ['rejected', 20, '100>120', 10],
  ])('that was %s changes no count when it is retried', async (_, hits, reading, total) => {
    const { b, collectDebts } = createPartitioned();
    await chargeOne(b, local(10));
    for (let attempt = 0; attempt < 2; attempt++) {
      const result = await b.charge(buildGroup([charge(local(hits))], { requestId: 'r' }));
      expect(readings(result)).toEqual([[reading]]);
    }
    expect(chargeSync(b.memory, local(0)).after).toBe(total);
    expect(collectDebts()).toBe(total);
  });
});

test('a rejection by the failure mode rolls back the charges in the store', async () => {
  const { b } = createPartitioned();
  const plain = { key: 'x', unit: Unit.MINUTE };
  for (const policy of [STOP_WHEN_OVER, ALL_OR_NOTHING])
    await b.charge(buildGroup([charge(plain), charge(closed())], { policy }));
  expect(chargeSync(b.memory, { ...plain, hits: 0 }).after).toBe(0);
});

test('failure mode error fails only its own charge, and others still get their readings', async () => {
  const { b } = createPartitioned();
  const charges = [closed(), closed({ key: 'e', failureMode: 'error' }), local(1)].map(charge);
  const [result] = await b.charge(buildGroup(charges));
  expect(result?.failure?.parts).toMatchObject([
    { charges: [{ key: 'e' }], failure: { code: 'lease' } },
  ]);
});

test.each<[string, TestCharge, number]>([
  ['open', closed({ failureMode: 'open', hits: 3 }), 6],
  ['local', local(3), 6],
  ['closed', closed({ hits: 3 }), 0],
  ['error', closed({ failureMode: 'error', hits: 3, appliedHits: 0 }), 0],
])(
  'after two requests under failure mode %s, the share pays for what was allowed',
  async (_, spec, paid) => {
    const { b, collectDebts } = createPartitioned();
    for (let sent = 0; sent < 2; sent++) await b.charge(buildGroup([charge(spec)]));
    expect(collectDebts()).toBe(paid);
    expect(chargeSync(b.memory, { ...spec, hits: 0 }).after).toBe(0);
  },
);
