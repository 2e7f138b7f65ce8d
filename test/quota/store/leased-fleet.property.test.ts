/** Checks that replicas sharing a limit never exceed it and can use all of it. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { Charge } from '../../../src/limiter/counter-store.ts';
import { group, type TestCharge } from '../../contract/charges.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { LeasedFleet, type LeasedReplica } from './leased-fleet.ts';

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
  | { readonly kind: 'advance'; readonly ms: number };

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
      ms: fc.constantFrom(50, 100, 500, 3000, 20_000),
    }),
  },
);

/** Checks the allowed hits against the limits, in true time. */
class LimitChecker {
  readonly #fleet: LeasedFleet;
  readonly #byWindow = new Map<number, number>();
  #level = 0;
  #updatedAt = 0;
  admitted = 0;

  constructor(fleet: LeasedFleet) {
    this.#fleet = fleet;
  }

  count(hits: number): void {
    const { wall } = this.#fleet.moment;
    const window = wall - (wall % 60_000);
    const sum = (this.#byWindow.get(window) ?? 0) + hits;
    this.#byWindow.set(window, sum);
    this.admitted += hits;
    expect(sum, 'hits in the window').toBeLessThanOrEqual(COUNT.limit);
    expect(sum, 'net of refunds').toBeGreaterThanOrEqual(0);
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
  const state = { isSettled: false };
  const onComplete = (): void => {
    state.isSettled = true;
    const { before, after, limit } = request.charges[0] as Charge;
    if (after <= limit.capacity) onAdmitted(after - before);
  };
  const request = group({ ...spec, isLeased: true, failureMode: 'closed' });
  replica.store.charge([request], { onComplete });
  for (let turn = 0; !state.isSettled; turn += 1) {
    await new Promise(setImmediate);
    if (!state.isSettled && turn % 3 === 2) fleet.advance(50);
  }
}

describe('replicas that share limits', () => {
  testRounds(
    'never exceed a limit under any mix of charges, refunds and partitions',
    { short: 8, long: 150 },
    async (numRuns) => {
      await fc.assert(
        fc.asyncProperty(
          fc.array(arbitraryStep, { minLength: 20, maxLength: 120 }),
          async (steps) => {
            const fleet = new LeasedFleet(...NAMES);
            const checker = new LimitChecker(fleet);
            const replicas = NAMES.map((name) => fleet.replica(name));
            for (const step of steps) await runStep(step, { fleet, checker, replicas });
          },
        ),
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

async function runStep(
  step: Step,
  context: { fleet: LeasedFleet; checker: LimitChecker; replicas: readonly LeasedReplica[] },
): Promise<void> {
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
