/** Covers groups that mix leased and unleased charges, and groups with a request ID. */
import { describe, expect, test } from 'vitest';
import { toLeasedQuota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type CounterStore,
} from '../../../src/limiter/counter-store.ts';
import { SpendResult } from '../../../src/quota/ledger/spend-result.ts';
import { buildGroup, charge, type TestCharge } from '../../contract/charges.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { createLessee, LeasedFleet, type LeasedReplica } from './leased-fleet.ts';

const { ALL, STOP_WHEN_OVER, ALL_OR_NOTHING } = ChargePolicy;
const unit = Unit.HOUR;

const leased = (key: string, limit: number, overrides: Partial<TestCharge> = {}): Charge =>
  charge({ key, limit, unit, isLeased: true, ...overrides });
const plain = (key: string, limit: number, overrides: Partial<TestCharge> = {}): Charge =>
  charge({ key, limit, unit, ...overrides });
const isOver = ({ isRefund, after, limit }: Charge): boolean => !isRefund && after > limit.capacity;

/** Creates a standalone replica whose shares hold each entire limit. */
function createWithFullShares(limits: Readonly<Record<string, number>>): {
  fleet: LeasedFleet;
  replica: LeasedReplica;
} {
  const fleet = new LeasedFleet('lead');
  for (const [key, limit] of Object.entries(limits)) {
    fleet.track(key, toLeasedQuota(limit, unit), 'lead');
    fleet.spend('lead', key, limit);
  }
  fleet.renew('lead');
  return { fleet, replica: fleet.replica('lead') };
}

async function decide(replica: LeasedReplica, request: ChargeGroup): Promise<ChargeGroup> {
  return (await replica.charge(request))[0] as ChargeGroup;
}

async function peek(replica: LeasedReplica, target: Charge): Promise<number> {
  const { charges } = await decide(replica, buildGroup([{ ...target, hits: 0, isRefund: false }]));
  return charges[0]?.after ?? Number.NaN;
}

describe('a group with a leased charge over its limit', () => {
  test.each([
    ['charges the other limits under ALL', ALL, 1, 1],
    ['charges no other limit under STOP_WHEN_OVER', STOP_WHEN_OVER, 0, 0],
    ['charges no other limit under ALL_OR_NOTHING', ALL_OR_NOTHING, 0, 0],
  ])('%s', async (_, policy, plainCount, leasedCount) => {
    const { replica } = createWithFullShares({ a: 5, b: 5 });
    await decide(replica, buildGroup([leased('a', 5, { hits: 5 })]));
    const charges = [plain('x', 5), leased('a', 5), leased('b', 5)];
    const result = await decide(replica, buildGroup(charges, { policy }));
    expect(result.failure).toBe(null);
    expect(result.charges.map(isOver)).toEqual([false, true, false]);
    expect(await peek(replica, plain('x', 5))).toBe(plainCount);
    expect(await peek(replica, leased('b', 5))).toBe(leasedCount);
    expect(result.charges.map(({ before, after }) => after - before)).toEqual([
      plainCount,
      1,
      leasedCount,
    ]);
  });

  test('is still charged under ALL_OR_NOTHING if that charge is not binding', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    await decide(replica, buildGroup([leased('a', 5, { hits: 5 })]));
    const charges = [plain('x', 5), leased('a', 5, { isBinding: false })];
    const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(result.charges.map(isOver)).toEqual([false, true]);
    expect(await peek(replica, plain('x', 5))).toBe(1);
  });
});

describe('a group with an unleased charge over its limit', () => {
  test.each([
    ['spends the share under ALL', ALL, 3],
    ['refunds the share under STOP_WHEN_OVER', STOP_WHEN_OVER, 0],
    ['refunds the share under ALL_OR_NOTHING', ALL_OR_NOTHING, 0],
  ])('%s', async (_, policy, leasedCount) => {
    const { replica } = createWithFullShares({ a: 5 });
    const charges = [leased('a', 5, { hits: 3 }), plain('x', 0)];
    const result = await decide(replica, buildGroup(charges, { policy }));
    expect(result.charges.map(isOver)).toEqual([false, true]);
    expect(await peek(replica, leased('a', 5))).toBe(leasedCount);
    expect(result.charges[0]?.after).toBe(leasedCount);
  });

  test('refunds nothing into a window that began in the meantime', { tags: 'slow' }, async () => {
    const {
      fleet,
      replica: { memory },
    } = createWithFullShares({ a: 5 });
    const inner = new DeferredStore(memory);
    const replica = fleet.replica('lead', { inner });
    const charges = [leased('a', 5, { hits: 3 }), plain('x', 0)];
    const pending = decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    const { wall } = fleet.moment;
    fleet.advance(3_600_000 - (wall % 3_600_000) + 100);
    await decide(replica, buildGroup([leased('a', 5, { hits: 2 })]));
    fleet.renew('lead');
    inner.release();
    await pending;
    expect(await peek(replica, leased('a', 5))).toBe(2);
  });
});

test('applies a refund even if the group is rejected', async () => {
  const { replica } = createWithFullShares({ a: 5, b: 5 });
  await decide(replica, buildGroup([leased('a', 5, { hits: 5 }), leased('b', 5, { hits: 4 })]));
  const charges = [leased('a', 5), leased('b', 5, { hits: 3, isRefund: true })];
  const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
  expect(result.charges.map(isOver)).toEqual([true, false]);
  expect(await peek(replica, leased('b', 5))).toBe(1);
});

describe('a group with a charge that the leader does not decide', () => {
  const createWithoutLeader = () => {
    const { fleet } = createWithFullShares({ a: 5 });
    fleet.decideOverride = async () => null;
    return { fleet, replica: fleet.replica('lead') };
  };

  test('applies the failure mode only to that charge under ALL', async () => {
    const { replica } = createWithoutLeader();
    const charges = [leased('a', 5), leased('z', 5, { failureMode: 'closed' }), plain('x', 5)];
    const result = await decide(replica, buildGroup(charges));
    expect(result.failure).toBe(null);
    expect(result.charges.map(({ degraded }) => degraded)).toEqual([null, 'lease', null]);
    expect(result.charges.map(isOver)).toEqual([false, true, false]);
  });

  test('charges nothing under ALL_OR_NOTHING if the failure mode rejects it', async () => {
    const { replica } = createWithoutLeader();
    const charges = [leased('a', 5), leased('z', 5, { failureMode: 'closed' }), plain('x', 5)];
    const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(result.charges.map(isOver)).toEqual([false, true, false]);
    expect(await peek(replica, leased('a', 5))).toBe(0);
    expect(await peek(replica, plain('x', 5))).toBe(0);
  });

  test.each([
    ['fails only that charge under ALL', ALL, 1],
    ['fails the whole group under ALL_OR_NOTHING', ALL_OR_NOTHING, 0],
  ])('%s if the failure mode is error', async (_, policy, count) => {
    const { replica } = createWithoutLeader();
    const charges = [leased('a', 5), leased('z', 5, { failureMode: 'error' })];
    const result = await decide(replica, buildGroup(charges, { policy }));
    expect(result.failure?.code).toBe('lease');
    const failed = result.failure?.parts?.flatMap((part) => part.charges) ?? result.charges;
    expect(failed.length).toBe(policy === ALL ? 1 : 2);
    expect(await peek(replica, leased('a', 5))).toBe(count);
  });

  test('is rejected without a leader query if another charge is over its limit', async () => {
    const { fleet, replica } = createWithoutLeader();
    await decide(replica, buildGroup([leased('a', 5, { hits: 5 })]));
    const charges = [leased('z', 5, { failureMode: 'error' }), leased('a', 5)];
    const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(result.failure).toBe(null);
    expect(result.charges.map(isOver)).toEqual([false, true]);
    expect(fleet.queries).toHaveLength(0);
  });
});

describe('a request with an ID', () => {
  const once = (hits = 1) => buildGroup([leased('a', 5, { hits })], { requestId: 'r' });

  test('is charged once, and a retry gets the same reading', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    const [first, second] = [await decide(replica, once(3)), await decide(replica, once(3))];
    expect(second.charges[0]).toMatchObject({ before: 0, after: 3 });
    expect(second.charges[0]?.resetMs).toBe(first.charges[0]?.resetMs);
    expect(await peek(replica, leased('a', 5))).toBe(3);
  });

  test('is rejected again on retry, even if quota is now available', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    await decide(replica, buildGroup([leased('a', 5, { hits: 5 })]));
    expect((await decide(replica, once())).charges.map(isOver)).toEqual([true]);
    await decide(replica, buildGroup([leased('a', 5, { hits: 5, isRefund: true })]));
    expect((await decide(replica, once())).charges.map(isOver)).toEqual([true]);
  });

  test('is charged once in both the share and the store', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    const both = () => buildGroup([leased('a', 5), plain('x', 5)], { requestId: 'r' });
    await decide(replica, both());
    await decide(replica, both());
    expect(await peek(replica, leased('a', 5))).toBe(1);
    expect(await peek(replica, plain('x', 5))).toBe(1);
  });

  test('is rejected again and spends nothing if another charge rejected it', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    await decide(replica, buildGroup([plain('x', 5, { hits: 5 })]));
    const both = () =>
      buildGroup([leased('a', 5), plain('x', 5)], { requestId: 'r', policy: ALL_OR_NOTHING });
    expect((await decide(replica, both())).charges.map(isOver)).toEqual([false, true]);
    await decide(replica, buildGroup([plain('x', 5, { hits: 5, isRefund: true })]));
    expect((await decide(replica, both())).charges.map(isOver)).toEqual([false, true]);
    expect(await peek(replica, leased('a', 5))).toBe(0);
  });

  test('is decided locally without a debt while the original is waiting', async () => {
    const { fleet, b } = createLessee();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 1 });
    const local = (): ChargeGroup =>
      buildGroup([leased('a', 5, { failureMode: 'local' })], { requestId: 'r' });
    const first = decide(b, local());
    const second = await decide(b, local());
    expect(second.charges.map(({ degraded }) => degraded)).toEqual(['lease']);
    respond();
    expect((await first).charges.map(({ degraded }) => degraded)).toEqual([null]);
    fleet.now += 60 * 60_000;
    fleet.renew('b');
    expect(b.store.localHits).toEqual({ paid: 0, lost: 0 });
  });

  test('is neither charged nor queued while the original is waiting', async () => {
    const { fleet, b } = createLessee();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 1 });
    const first = decide(b, once());
    const second = await decide(b, once());
    expect(second.failure?.code).toBe('lease');
    respond();
    expect((await first).failure).toBe(null);
    expect((await decide(b, once())).failure).toBe(null);
    expect(fleet.queries).toHaveLength(1);
  });

  test('is decided again if a failure mode decided the original', async () => {
    const { fleet, b } = createLessee();
    fleet.decideOverride = async () => null;
    expect((await decide(b, once())).failure?.code).toBe('lease');
    fleet.now += 300;
    fleet.decideOverride = null;
    expect((await decide(b, once())).failure).toBe(null);
  });
});

/** Holds charges until `release` is called. */
class DeferredStore implements CounterStore {
  readonly name = 'deferred';
  readonly isHealthy = true;
  readonly #inner: MemoryCounterStore;
  #held: (() => void)[] | null = [];

  constructor(inner: MemoryCounterStore) {
    this.#inner = inner;
  }
  async start(): Promise<void> {}
  async close(): Promise<void> {}
  onHealth(): void {}
  charge(...call: Parameters<CounterStore['charge']>): void {
    if (this.#held === null) this.#inner.charge(...call);
    else this.#held.push(() => this.#inner.charge(...call));
  }
  release(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const pass of held) pass();
  }
}

const LIMITS = { p: 6, q: 3, x: 5, y: 2 } as const;
type Key = keyof typeof LIMITS;
type Counts = Record<Key, number>;

/** A reference model: a single store that charges leased limits with all hits or none. */
class SingleStoreModel {
  counts: Counts = { p: 0, q: 0, x: 0, y: 0 };

  /**
   * Returns whether the group is rejected. A rejected dependent group applies only its refunds and, under
   * STOP_WHEN_OVER, its unleased charges that exceed a binding limit.
   */
  decide(charges: readonly Charge[], policy: ChargePolicy): boolean {
    const isDependent =
      policy === ALL_OR_NOTHING || (policy === STOP_WHEN_OVER && charges.length > 1);
    const before = { ...this.counts };
    const over = new Set(charges.filter((item) => this.#isOver(item, before, policy)));
    const all = { ...this.counts };
    this.counts = before;
    const binding = [...over].filter((item) => item.isBinding);
    if (!isDependent || binding.length === 0) {
      this.counts = all;
      return over.size > 0;
    }
    for (const item of charges) {
      const isApplied =
        item.isRefund ||
        (policy === STOP_WHEN_OVER && !item.limit.isLeased && binding.includes(item));
      if (isApplied) this.#apply(item);
    }
    return true;
  }

  /** Also applies the charge as if it were alone. */
  #isOver(item: Charge, before: Counts, policy: ChargePolicy): boolean {
    const key = item.key as Key;
    const found = this.counts[key];
    if (item.isRefund) this.#apply(item);
    else if (item.limit.isLeased) {
      if (item.hits === 0 || found + item.hits <= item.limit.capacity) this.#apply(item);
      else return true;
    } else {
      this.#apply(item);
      const base = policy === STOP_WHEN_OVER ? before[key] + item.hits : this.counts[key];
      return base > item.limit.capacity;
    }
    return false;
  }

  #apply({ key, hits, isRefund }: Charge): void {
    const item = key as Key;
    this.counts[item] = Math.max(0, this.counts[item] + (isRefund ? -hits : hits));
  }
}

const ROUNDS = { short: 30, long: 300 };

testRounds(
  'any sequence of groups leaves the counts of a single store',
  ROUNDS,
  async (numRuns) => {
    const arbitraryCharge = fc.record({
      key: fc.constantFrom<Key>('p', 'q', 'x', 'y'),
      hits: fc.integer({ min: 0, max: 4 }),
      isRefund: fc.integer({ min: 0, max: 4 }).map((roll) => roll === 0),
      isBinding: fc.boolean(),
    });
    const arbitraryGroup = fc.oneof(
      fc.record({
        charges: fc.array(arbitraryCharge, { minLength: 1, maxLength: 4 }),
        policy: fc.constant(ALL),
      }),
      fc.record({
        charges: fc.uniqueArray(arbitraryCharge, {
          minLength: 1,
          maxLength: 4,
          selector: ({ key }) => key,
        }),
        policy: fc.constantFrom(STOP_WHEN_OVER, ALL_OR_NOTHING),
      }),
    );
    await fc.assert(
      fc.asyncProperty(fc.array(arbitraryGroup, { minLength: 1, maxLength: 8 }), async (groups) => {
        const { replica } = createWithFullShares({ p: LIMITS.p, q: LIMITS.q });
        const model = new SingleStoreModel();
        for (const { charges, policy } of groups) {
          const built = charges.map((spec) => {
            const isLeased = spec.key === 'p' || spec.key === 'q';
            return charge({ ...spec, unit, limit: LIMITS[spec.key], isLeased });
          });
          const isRejected = model.decide(built, policy);
          const result = await decide(replica, buildGroup(built, { policy }));
          expect(result.failure).toBe(null);
          expect(result.charges.some(isOver)).toBe(isRejected);
          for (const key of ['p', 'q'] as const) {
            expect(await peek(replica, leased(key, LIMITS[key]))).toBe(model.counts[key]);
          }
          for (const key of ['x', 'y'] as const) {
            expect(await peek(replica, plain(key, LIMITS[key]))).toBe(model.counts[key]);
          }
        }
      }),
      { numRuns },
    );
  },
);
