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
import { buildGroup, charge, readings, type TestCharge } from '../../contract/charges.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { createLessee, LeasedFleet, type LeasedReplica, nextTurn } from './leased-fleet.ts';
import { type Key, LIMITS, SingleStoreModel } from './single-store-model.ts';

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

  test('refunds nothing into a window that began in the meantime', async () => {
    const {
      fleet,
      replica: { memory },
    } = createWithFullShares({ a: 5 });
    const inner = new DeferredStore(memory);
    const replica = fleet.replica('lead', { inner });
    // An idle replica would discard the share, and with it any wrong refund.
    fleet.now = 3_599_000 - (fleet.moment.wall % 3_600_000);
    fleet.spend('lead', 'a', 3);
    fleet.renew('lead');
    const charges = [leased('a', 5, { hits: 3 }), plain('x', 0)];
    const pending = decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(replica.store.counts.results.share).toBe(1);
    fleet.advance(1100);
    await decide(replica, buildGroup([leased('a', 5, { hits: 2 })]));
    fleet.renew('lead');
    inner.release();
    await pending;
    expect(await peek(replica, leased('a', 5))).toBe(2);
  });
});

describe('a group with a lockout in the store', () => {
  const guarded = (hits = 1): Charge => plain('x', 5, { hits, lockoutMs: 60_000 });

  /** Records the hits that reach the counter with the lockout, even if they are rolled back later. */
  function createObserved() {
    const { fleet, replica: unobserved } = createWithFullShares({ a: 5 });
    const inner = new DeferredStore(unobserved.memory);
    inner.release();
    return { inner, replica: fleet.replica('lead', { inner }) };
  }

  test.each([
    ['charges the store if the share allows the request', 5, [false, false], [1]],
    ['never charges the store if the share rejects the request', 6, [false, true], [0]],
  ])('%s', async (_, hits, verdicts, stored) => {
    const { inner, replica } = createObserved();
    const charges = [guarded(), leased('a', 5, { hits })];
    const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(result.charges.map(isOver)).toEqual(verdicts);
    expect(inner.received.map((received) => received.hits)).toEqual(stored);
  });

  test('is decided without the store if the lockout is leased too', async () => {
    const { inner, replica } = createObserved();
    const charges = [leased('a', 5, { lockoutMs: 60_000 })];
    await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING, requestId: 'r' }));
    expect(inner.calls).toEqual([]);
  });

  test('refunds the share if the store rejects the request', async () => {
    const { replica } = createObserved();
    const charges = [leased('a', 5), guarded(6)];
    await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
    expect(await peek(replica, leased('a', 5))).toBe(0);
  });

  test("reaches the store after the call's payments", async () => {
    const { inner, replica } = createObserved();
    await replica.charge(
      buildGroup([leased('a', 5), guarded()], { policy: ALL_OR_NOTHING }),
      buildGroup([plain('paid', 5, { isPayment: true })]),
    );
    expect(inner.received.map(({ key }) => key)).toEqual(['paid', 'x']);
  });
});

test('every group of a call is decided by its own counters', async () => {
  const { replica } = createWithFullShares({ a: 5 });
  const groups = [[plain('x', 5)], [leased('a', 5, { hits: 2 })], [], [leased('a', 5)]];
  const result = await replica.charge(...groups.map((charges) => buildGroup(charges)));
  expect(readings(result)).toEqual([['0>1'], ['0>2'], [], ['2>3']]);
  expect(replica.store.counts.results).toMatchObject({ share: 2, untracked: 0 });
  expect(replica.memory.keyCount).toBe(1);
});

test('a group without leased charges reaches the store as it is, so that the store can mark it', async () => {
  const { replica } = createWithFullShares({ a: 5 });
  const send = () =>
    replica.charge(buildGroup([leased('a', 5)]), buildGroup([plain('x', 5)], { requestId: 'r' }));
  await send();
  expect((await send())[1]?.isRepeat).toBe(true);
});

test('refunds a share that arrived while the charge was waiting', async () => {
  const { fleet, b } = createLessee();
  fleet.awaitsGrants = true;
  const charges = [leased('a', 5, { hits: 2 }), plain('x', 0)];
  const pending = decide(b, buildGroup(charges, { policy: ALL_OR_NOTHING }));
  await nextTurn();
  fleet.renew('b');
  await pending;
  expect(await peek(b, leased('a', 5))).toBe(0);
});

test("refunds a rate's tokens if another limit rejects the request", async () => {
  const { replica } = createWithFullShares({});
  const rate = (hits: number): Charge => leased('r', 100, { hits, unit: Unit.SECOND });
  await decide(replica, buildGroup([rate(1)]));
  await decide(replica, buildGroup([rate(4), plain('x', 0)], { policy: ALL_OR_NOTHING }));
  expect((await decide(replica, buildGroup([rate(0)]))).charges[0]?.left).toBe(9);
});

test('applies a refund even if the group is rejected', async () => {
  const { replica } = createWithFullShares({ a: 5, b: 5 });
  await decide(replica, buildGroup([leased('a', 5, { hits: 5 }), leased('b', 5, { hits: 4 })]));
  const charges = [leased('a', 5), leased('b', 5, { hits: 3, isRefund: true })];
  const result = await decide(replica, buildGroup(charges, { policy: ALL_OR_NOTHING }));
  expect(result.charges.map(isOver)).toEqual([true, false]);
  expect(result.charges[1]).toMatchObject({ before: 4, after: 1, appliedHits: -3 });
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

  test('is charged when it is retried after another limit has stopped rejecting it', async () => {
    const { replica } = createWithFullShares({ a: 5 });
    const send = (limit: number) =>
      decide(
        replica,
        buildGroup([leased('a', 5), plain(`x${limit}`, limit)], {
          requestId: 'r',
          policy: ALL_OR_NOTHING,
        }),
      );
    await send(0);
    await send(1);
    expect(await peek(replica, leased('a', 5))).toBe(1);
  });

  test('is decided again if a failure mode decided one of its charges', async () => {
    const { fleet, replica } = createWithFullShares({ a: 5 });
    const both = () =>
      buildGroup([leased('a', 5), leased('z', 5, { failureMode: 'closed' })], { requestId: 'r' });
    fleet.decideOverride = async () => null;
    expect((await decide(replica, both())).charges.map(isOver)).toEqual([false, true]);
    fleet.renew('lead');
    expect((await decide(replica, both())).charges.map(isOver)).toEqual([false, false]);
  });

  test('is never charged by its duplicates while the original is waiting', async () => {
    const { fleet, b } = createLessee();
    const respond = fleet.delayDecision({ result: SpendResult.SPENT, admitted: 1 });
    const first = decide(b, once());
    for (let retry = 0; retry < 2; retry++) await decide(b, once());
    expect(b.store.waitingCount).toBe(1);
    respond();
    await first;
  });

  test("reports no bucket's tokens on a retry, because they are those of another time", async () => {
    const { replica } = createWithFullShares({});
    const send = () =>
      decide(replica, buildGroup([leased('r', 100, { unit: Unit.SECOND })], { requestId: 'r' }));
    expect([(await send()).charges[0]?.left, (await send()).charges[0]?.left]).toEqual([9, -1]);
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
  readonly calls: (readonly ChargeGroup[])[] = [];
  readonly #inner: MemoryCounterStore;
  #held: (() => void)[] | null = [];

  constructor(inner: MemoryCounterStore) {
    this.#inner = inner;
  }
  get received(): Charge[] {
    return this.calls.flat().flatMap(({ charges }) => charges);
  }
  async start(): Promise<void> {}
  async close(): Promise<void> {}
  onHealth(): void {}
  charge(...call: Parameters<CounterStore['charge']>): void {
    this.calls.push(call[0]);
    if (this.#held === null) this.#inner.charge(...call);
    else this.#held.push(() => this.#inner.charge(...call));
  }
  release(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const pass of held) pass();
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
      fc.property(fc.array(arbitraryGroup, { minLength: 1, maxLength: 8 }), async (groups) => {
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
