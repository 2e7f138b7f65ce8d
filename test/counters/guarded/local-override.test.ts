/** Groups of a domain that is forced `local`. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { ChargePolicy } from '../../../src/limiter/counter-store.ts';
import {
  buildGroup,
  charge,
  readings,
  sendGroups,
  type TestCharge,
} from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

const NOW = 100 * 3_600_000;

function createFixture(replicas = 1) {
  const inner = new FailingStore(() => NOW);
  return { inner, guard: createGuard(inner, () => NOW, { replicas }) };
}

const createCharge = (overrides: Partial<TestCharge> = {}) =>
  charge({ key: 'k', unit: Unit.HOUR, failureMode: 'closed', ...overrides });
const localGroup = (...charges: ReturnType<typeof createCharge>[]) =>
  buildGroup(charges, { isForcedLocal: true });

test('counts local groups without the store, and marks them as degraded', async () => {
  const { inner, guard } = createFixture();
  const group = localGroup(createCharge(), createCharge({ key: 'j', failureMode: 'error' }));
  expect(readings(await sendGroups(guard, [group]))).toEqual([['0>1', '0>1']]);
  expect(group.charges.map(({ degraded }) => degraded)).toEqual(['override', 'override']);
  expect(guard.degradedCounts).toEqual(new Map([['local override', 2]]));
  expect(inner.calls).toBe(0);
  expect(guard.replay.entries).toBe(0);
});

test('counts local groups against a share of each limit', async () => {
  const { guard } = createFixture(4);
  const group = () => localGroup(createCharge({ limit: 10 }));
  expect(readings(await sendGroups(guard, [group(), group(), group()]))).toEqual([
    ['0>4'],
    ['4>8'],
    ['8>10'],
  ]);
});

test('keeps a local group all-or-nothing, whatever its failure modes', async () => {
  const { guard } = createFixture();
  const allOrNothing = (limit: number) => {
    const charges = [createCharge({ key: 'a' }), createCharge({ key: 'b', limit })];
    return buildGroup(charges, { isForcedLocal: true, policy: ChargePolicy.ALL_OR_NOTHING });
  };
  expect(readings(await sendGroups(guard, [allOrNothing(0)]))).toEqual([['0>0', '0>1']]);
  expect(readings(await sendGroups(guard, [allOrNothing(1)]))).toEqual([['0>1', '0>1']]);
});

test('sends the other groups of the batch to the store, and settles all together', async () => {
  const { inner, guard } = createFixture();
  const groups = [
    buildGroup([createCharge()]),
    localGroup(createCharge()),
    buildGroup([createCharge()]),
  ];
  const settled = await sendGroups(guard, groups);
  expect(settled).toBe(groups);
  expect(readings(settled)).toEqual([['0>1'], ['0>1'], ['1>2']]);
  expect(inner.calls).toBe(1);
  expect(groups.map(({ charges }) => charges[0]?.degraded)).toEqual([null, 'override', null]);
});

test('an unguarded store ignores isForcedLocal', async () => {
  const store = new MemoryCounterStore({ now: () => NOW });
  const group = localGroup(createCharge());
  expect(readings(await sendGroups(store, [group]))).toEqual([['0>1']]);
  expect(group.charges[0]?.degraded).toBeNull();
});
