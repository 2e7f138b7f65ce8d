/** Checks that replicas sharing a limit never exceed it and can use all of it. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { DECIDE_MS, LeasedFleet, type LeasedReplica, nextTurn } from './leased-fleet.ts';

const NAMES = ['lead', 'a', 'b', 'c'] as const;
const COUNT = { key: 'count', unit: Unit.MINUTE, limit: 50 } as const;
const RATE = { key: 'rate', unit: Unit.SECOND, limit: 40 } as const;
const RATE_BURST = 4;

type Step =
  | {
      readonly kind: 'charge';
      readonly index: number;
      readonly hits: number;
      readonly isRate: boolean;
    }
  | { readonly kind: 'refund'; readonly index: number; readonly hits: number }
  | { readonly kind: 'partition'; readonly index: number }
  | { readonly kind: 'advance'; readonly ms: number }
  /** The leader grants the hits, but only after the charge has timed out. */
  | { readonly kind: 'late grant'; readonly index: number; readonly hits: number }
  /** Moves to this long before the window ends, without a lease request on the way. */
  | { readonly kind: 'window end'; readonly ms: number }
  | { readonly kind: 'election'; readonly index: number }
  /** Every replica charges the count until it is rejected, so that a hit from elsewhere exceeds the limit. */
  | { readonly kind: 'exhaustion' };

const arbitraryStep: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant('charge' as const),
      index: fc.nat(3),
      hits: fc.constantFrom(1, 1, 1, 2, 7),
      isRate: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('refund' as const),
      index: fc.nat(3),
      hits: fc.constantFrom(1, 9),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('partition' as const), index: fc.nat(3) }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('advance' as const),
      ms: fc.constantFrom(50, 100, 500, 3000, 12_000),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('late grant' as const),
      index: fc.nat(3),
      hits: fc.constantFrom(2, 7),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('window end' as const),
      ms: fc.constantFrom(0, 1, 100, 2000),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('election' as const), index: fc.nat(3) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('exhaustion' as const) }) },
);

/** Checks the allowed hits against the limits, in true time. */
class LimitChecker {
  readonly #fleet: LeasedFleet;
  readonly #byWindow = new Map<number, number>();
  /** Hits that no client got. The leader's own replica cannot tell them from its clients' hits, so it may refund them. */
  readonly #lateByWindow = new Map<number, number>();
  #level = 0;
  #updatedAt = 0;
  admitted = 0;

  constructor(fleet: LeasedFleet) {
    this.#fleet = fleet;
  }

  count(hits: number): void {
    const window = this.#window;
    const sum = (this.#byWindow.get(window) ?? 0) + hits;
    this.#byWindow.set(window, sum);
    this.admitted += hits;
    expect(sum, 'hits in the window').toBeLessThanOrEqual(COUNT.limit);
    const late = this.#lateByWindow.get(window) ?? 0;
    expect(sum + late, 'net of refunds').toBeGreaterThanOrEqual(0);
  }

  countLate(hits: number): void {
    this.#lateByWindow.set(this.#window, (this.#lateByWindow.get(this.#window) ?? 0) + hits);
  }

  get #window(): number {
    return Math.floor(this.#fleet.moment.wall / 60_000);
  }

  rate(hits: number): void {
    const { now } = this.#fleet;
    this.#level = Math.max(0, this.#level - ((now - this.#updatedAt) * RATE.limit) / 1000) + hits;
    this.#updatedAt = now;
    expect(this.#level, 'burst size').toBeLessThanOrEqual(RATE_BURST + 1);
  }
}

/**
 * Charges and advances time until the charge completes. If it is allowed, calls `onAdmitted` with the counter's change.
 */
async function chargeAndWait(
  fleet: LeasedFleet,
  replica: LeasedReplica,
  spec: TestCharge,
  onAdmitted: (hits: number) => void,
): Promise<void> {
  const results: Charge[] = [];
  const request = group({ ...spec, isLeased: true, failureMode: 'closed' });
  replica.store.charge([request], { onComplete: () => results.push(...request.charges) });
  if (results.length === 0) await nextTurn();
  const { now } = fleet;
  if (results.length === 0) fleet.now += DECIDE_MS;
  if (results.length !== 1) throw new Error(`a charge at ${now} had ${results.length} results`);
  const { before, after, limit } = results[0] as Charge;
  if (after <= limit.capacity) onAdmitted(after - before);
}

describe('replicas that share limits', () => {
  testRounds(
    'never exceed a limit under any mix of charges, refunds, partitions, late grants and elections',
    { short: 8, long: 100 },
    async (numRuns) => {
      await fc.assert(
        fc.property(fc.array(arbitraryStep, { minLength: 40, maxLength: 120 }), async (steps) => {
          const fleet = new LeasedFleet(...NAMES);
          const checker = new LimitChecker(fleet);
          const replicas = NAMES.map((name) => fleet.replica(name));
          for (const step of steps) await runStep(step, { fleet, checker, replicas });
        }),
        { numRuns },
      );
    },
  );

  test('allow the whole limit when all of them have demand', async () => {
    const fleet = new LeasedFleet(...NAMES);
    const checker = new LimitChecker(fleet);
    const replicas = NAMES.map((name) => fleet.replica(name));
    fleet.now = 60_000 - (fleet.moment.wall % 60_000);
    for (let index = 0; index < 400; index += 1) {
      fleet.advance(50);
      const replica = replicas[index % NAMES.length] as LeasedReplica;
      await chargeAndWait(fleet, replica, COUNT, (hits) => checker.count(hits));
    }
    expect(checker.admitted).toBe(COUNT.limit);
  });
});

interface Context {
  readonly fleet: LeasedFleet;
  readonly checker: LimitChecker;
  readonly replicas: readonly LeasedReplica[];
}

async function grantLate(
  { index, hits }: { readonly index: number; readonly hits: number },
  { fleet, checker, replicas }: Context,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  fleet.decideOverride = async () => {
    const decision = fleet.spendAtLeader(fleet.queries.at(-1)!);
    checker.countLate(decision.admitted);
    await promise;
    return decision;
  };
  const replica = replicas[index] as LeasedReplica;
  await chargeAndWait(fleet, replica, { ...COUNT, hits }, (applied) => checker.count(applied));
  fleet.decideOverride = null;
  resolve();
  await nextTurn();
}

async function exhaust({ fleet, checker, replicas }: Context): Promise<void> {
  for (const replica of replicas) {
    for (let before = -1; before !== checker.admitted;) {
      before = checker.admitted;
      await chargeAndWait(fleet, replica, COUNT, (hits) => checker.count(hits));
    }
  }
}

async function runStep(step: Step, context: Context): Promise<void> {
  const { fleet, checker, replicas } = context;
  switch (step.kind) {
    case 'advance':
      fleet.advance(step.ms);
      return;
    case 'partition': {
      const name = NAMES[step.index] as string;
      if (!fleet.cutOff.delete(name) && name !== fleet.own) fleet.cutOff.add(name);
      return;
    }
    case 'window end':
      fleet.now += (120_000 - step.ms - (fleet.moment.wall % 60_000)) % 60_000;
      return;
    case 'election':
      fleet.cutOff.delete(NAMES[step.index] as string);
      fleet.elect(NAMES[step.index] as string);
      return;
    case 'late grant':
      return await grantLate(step, context);
    case 'exhaustion':
      return await exhaust(context);
    case 'refund': {
      const refund = { ...COUNT, hits: step.hits, isRefund: true };
      const replica = replicas[step.index] as LeasedReplica;
      await chargeAndWait(fleet, replica, refund, (hits) => checker.count(hits));
      return;
    }
    case 'charge': {
      const { hits, isRate } = step;
      const spec = { ...(isRate ? RATE : COUNT), hits };
      const replica = replicas[step.index] as LeasedReplica;
      await chargeAndWait(fleet, replica, spec, (applied) =>
        isRate ? checker.rate(applied) : checker.count(applied),
      );
    }
  }
}
