/** Prepaying hot counters must reduce store calls and never exceed the limit. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  type Charge,
  type ChargeOutcome,
  ChargePolicy,
} from '../../../src/limiter/counter-store.ts';
import {
  buildGroup,
  group,
  readings,
  sendGroups,
  type TestCharge,
} from '../../contract/charges.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { PrepaidFleet, type PrepaidFleetOptions, type Replica } from './prepaid-fleet.ts';

const OPTIONS: PrepaidFleetOptions = {
  seed: 1,
  replicas: 1,
  limit: 100_000,
  hitsPerSecond: 200,
  delayMax: 0,
  lossRatio: 0,
};

/** Creates a fleet with one replica whose hot counter is already prepaid. */
async function createHotFleet(options: Partial<PrepaidFleetOptions> = {}) {
  const fleet = new PrepaidFleet({ ...OPTIONS, ...options });
  const [replica] = fleet.replicas as [Replica];
  await replica.store.start();
  sendHits(fleet, replica, 3000);
  return { fleet, replica, store: replica.store };
}

/** Charges one hit per millisecond. */
function sendHits(fleet: PrepaidFleet, replica: Replica, ms: number, key = 'hot'): void {
  for (let index = 0; index < ms; index += 1) {
    fleet.request(replica, 1, key);
    fleet.advance(1);
  }
}

describe('a hot counter', () => {
  test('is prepaid with few store calls', async () => {
    const { fleet, replica, store } = await createHotFleet();
    expect(store.keyCount).toBe(1);
    const before = fleet.calls;
    sendHits(fleet, replica, 2000);
    expect(fleet.calls - before).toBeLessThan(60);
    expect(store.counts.spentHits).toBeGreaterThan(1900);
  });

  test('is not prepaid below the promotion rate', async () => {
    const fleet = new PrepaidFleet(OPTIONS);
    const [replica] = fleet.replicas as [Replica];
    await replica.store.start();
    for (let index = 0; index < 500; index += 1) {
      fleet.request(replica);
      fleet.advance(10);
    }
    expect(replica.store.keyCount).toBe(0);
    expect(fleet.calls).toBe(500);
  });

  test('completes synchronously with a reading from the prepaid range', async () => {
    const { store, fleet, replica } = await createHotFleet();
    sendHits(fleet, replica, 200);
    const chargeGroup = group({ key: 'hot', unit: Unit.SECOND, limit: 100_000, hits: 2 });
    chargeGroup.failure = { code: 'timeout', text: 'stale' };
    let settled = 0;
    const before = fleet.calls;
    store.charge([chargeGroup], { onComplete: () => (settled += 1) });
    expect([settled, chargeGroup.failure]).toEqual([1, null]);
    expect(fleet.calls - before).toBeLessThanOrEqual(1);
    const reading = chargeGroup.charges[0] as Charge;
    expect(reading).toMatchObject({ after: reading.before + 2, appliedHits: 2 });
    expect(reading.after).toBeLessThanOrEqual(fleet.count());
    expect(reading.resetMs).toBeGreaterThan(0);
    expect(reading.resetMs).toBeLessThanOrEqual(1000 - (fleet.now % 1000));
  });

  test('is demoted after it cools down, with all hits accounted for', async () => {
    const { fleet, store } = await createHotFleet();
    fleet.advance(1000 - (fleet.now % 1000));
    sendHits(fleet, fleet.replicas[0] as Replica, 300);
    const { spentHits } = store.counts;
    fleet.advance(199);
    const held = fleet.count();
    expect(held).toBeGreaterThan(0);
    fleet.advance(3000);
    const { chargedHits, spentHits: spent, refundedHits, lostHits } = store.counts;
    expect([store.keyCount, spent]).toEqual([0, spentHits]);
    expect(chargedHits).toBe(spent + refundedHits + lostHits);
  });

  test('is refunded on close, including chunks in flight', async () => {
    const { fleet, replica, store } = await createHotFleet({ delayMax: 20 });
    fleet.advance(1000 - (fleet.now % 1000));
    sendHits(fleet, replica, 150);
    const closed = store.close();
    fleet.advance(100);
    await closed;
    const { chargedHits, spentHits, refundedHits, lostHits } = store.counts;
    expect(chargedHits).toBe(spentHits + refundedHits + lostHits);
    expect(refundedHits).toBeGreaterThan(0);
    expect(store.keyCount).toBe(0);
    fleet.request(replica);
    fleet.advance(50);
    expect(store.keyCount).toBe(0);
  });

  test('is promoted only up to keysMax', async () => {
    const fleet = new PrepaidFleet({ ...OPTIONS, hitsPerSecond: 20 });
    const [replica] = fleet.replicas as [Replica];
    await replica.store.start();
    for (let index = 0; index < 3000; index += 1) {
      for (let key = 0; key < 15; key += 1)
        if (index % (key + 1) === 0) fleet.request(replica, 1, `k${key}`);
      fleet.advance(1);
    }
    expect(replica.store.keyCount).toBe(10);
  });
});

describe('requests that bypass prepaid hits', () => {
  const cases: [string, Parameters<typeof buildGroup>[1], Partial<TestCharge>][] = [
    ['a request with an ID', { requestId: 'r' }, {}],
    ['a local-only group', { isForcedLocal: true }, {}],
    ['a refund', {}, { isRefund: true }],
    ['a zero-hit check', {}, { hits: 0 }],
    ['the same key with another unit', {}, { unit: Unit.HOUR }],
    ['a limit lowered below the current count', {}, { limit: 1 }],
    ['more hits than are prepaid', {}, { hits: 50_000 }],
  ];
  test.each(cases)('%s', async (_, groupOptions, overrides) => {
    const { fleet, store } = await createHotFleet();
    const before = fleet.calls;
    const spec = { key: 'hot', unit: Unit.SECOND, limit: 100_000, ...overrides };
    await sendGroups(store, [buildGroup(group(spec).charges, groupOptions)]);
    expect(fleet.calls).toBeGreaterThan(before);
  });

  test('a group with several charges', async () => {
    const { store } = await createHotFleet();
    const spec = { key: 'hot', unit: Unit.SECOND, limit: 100_000 };
    const policy = ChargePolicy.ALL_OR_NOTHING;
    const atomicGroup = buildGroup(group(spec, { key: 'x' }).charges, { policy });
    const [[, second = ''] = []] = readings(await sendGroups(store, [atomicGroup]));
    expect(second).toBe('0>1');
    expect(await sendGroups(store, [])).toEqual([]);
  });
});

test('keeps spending prepaid hits while the inner store is failing', async () => {
  const { fleet, replica, store } = await createHotFleet({ delayMax: 2 });
  fleet.advance(1000 - (fleet.now % 1000) + 100);
  sendHits(fleet, replica, 200);
  Object.assign(fleet.options, { lossRatio: 1 });
  const { spentHits } = store.counts;
  sendHits(fleet, replica, 100);
  expect(store.counts.spentHits).toBeGreaterThan(spentHits);
  expect(store.isHealthy).toBe(true);
  expect(store.name).toBe('far');
});

test.each([
  ['applied', true],
  ['unknown', true],
  ['not-applied', false],
] as const)('a timed-out chunk with outcome %s counts as lost: %s', async (lateOutcome, isLost) => {
  const { fleet, replica, store } = await createHotFleet();
  const { chargedHits, lostHits } = store.counts;
  const outcome = { onKnown: (listener: (result: ChargeOutcome) => void) => listener(lateOutcome) };
  let chunk = 0;
  fleet.charge = (groups, listener) => {
    for (const chargeGroup of groups) {
      if (chargeGroup.policy === ChargePolicy.ALL_OR_NOTHING)
        chunk += chargeGroup.charges[0]?.hits ?? 0;
      chargeGroup.failure = { code: 'timeout', text: 'late', outcome };
    }
    listener.onComplete(groups);
  };
  sendHits(fleet, replica, 90);
  expect(chunk).toBeGreaterThan(0);
  const lost = isLost ? chunk : 0;
  expect([store.counts.chargedHits, store.counts.lostHits]).toEqual([
    chargedHits + lost,
    lostHits + lost,
  ]);
});

describe('replicas that prepay one counter', () => {
  function runFleet(options: PrepaidFleetOptions): PrepaidFleet {
    const fleet = new PrepaidFleet(options);
    const { random } = fleet;
    for (const replica of fleet.replicas) void replica.store.start();
    while (fleet.now < 20_000) {
      // Low demand in every other window leaves prepaid hits at its end. The next window is overloaded.
      const isQuiet = fleet.window % 2 === 1 || random.isTrue(0.3);
      const requestCount = isQuiet ? Number(random.isTrue(0.1)) : random.between(0, 8);
      for (let index = 0; index < requestCount; index += 1) {
        fleet.request(random.pick(fleet.replicas), random.pick([1, 1, 1, 2, 5]));
      }
      fleet.advance(1);
      if (!random.isTrue(0.001)) continue;
      // A replica crashes with its prepaid hits and is replaced.
      const replacement = fleet.join();
      void replacement.store.start();
      fleet.replicas[random.between(0, fleet.replicas.length - 1)] = replacement;
    }
    return fleet;
  }

  for (const [index, seed] of [1, 2, 3, 4, 5, 6, 7, 8].map(deriveSeed).entries())
    test(`never exceed the limit in a window, despite delayed and lost calls (seed ${seed})`, {
      tags: index === 0 ? [] : 'slow',
    }, () => {
      const limit = [300, 500, 700, 1000][seed % 4] as number;
      const fleet = runFleet({
        seed,
        replicas: 4,
        limit,
        hitsPerSecond: 10,
        delayMax: 30,
        lossRatio: 0.1,
      });
      const sums = [...fleet.admitted.values()];
      expect(Math.max(...sums)).toBeLessThanOrEqual(limit);
      expect(Math.min(...sums.slice(0, -1))).toBeGreaterThan(0);
      expect(fleet.spentHits).toBeGreaterThan(limit);
    });

  test.each([100, 1000, 3000])(
    'allow at least 99% of a limit of %i under overload',
    { tags: 'slow' },
    (limit) => {
      const options = { ...OPTIONS, replicas: 4, limit, hitsPerSecond: 50, delayMax: 3 };
      const fleet = new PrepaidFleet(options);
      for (const replica of fleet.replicas) void replica.store.start();
      while (fleet.now < 8000) {
        for (const replica of fleet.replicas) fleet.request(replica, fleet.random.pick([1, 2]));
        fleet.advance(1);
      }
      for (let window = 0; window < 7; window += 1) {
        const sum = fleet.admitted.get(window) ?? 0;
        expect(sum, `window ${window}`).toBeLessThanOrEqual(limit);
        expect(sum, `window ${window}`).toBeGreaterThanOrEqual(limit * 0.99);
      }
      if (limit > 500) expect(fleet.spentHits).toBeGreaterThan(3 * limit);
    },
  );
});
