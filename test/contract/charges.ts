/** Builders for test charges, helpers that send them to a store, and a model of the expected readings. */
import { type Limit, NO_LIMIT } from '../../src/core/rules/limit.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import {
  createMeteredWindow,
  EPOCH_CALENDAR,
  type LimitWindow,
  type Meter,
} from '../../src/core/rules/window.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type CounterStore,
} from '../../src/limiter/counter-store.ts';
import { ensureTimeInWindow } from '../support/window.ts';

export type TestCharge = Partial<Omit<Charge, 'limit' | 'before' | 'after' | 'resetMs'>> &
  TestLimit & { key: string };

/** The fields of a test limit. */
export type TestLimit = Partial<Omit<Limit, 'capacity'>> & {
  /** The capacity, or a complete limit. */
  limit?: number | Limit;
  /** Shorthand for an epoch-aligned `window`. */
  unit?: Unit;
};

/**
 * Creates a charge of one hit at a weekly limit by default. Its readings start as NaN, so a missing one fails the test.
 */
export function charge(fields: TestCharge): Charge {
  const chargeFields = Object.entries(fields).filter(
    ([name]) => name !== 'unit' && !(name in NO_LIMIT),
  );
  return {
    hits: 1,
    isRefund: false,
    isBinding: true,
    degraded: null,
    before: Number.NaN,
    after: Number.NaN,
    appliedHits: Number.NaN,
    resetMs: Number.NaN,
    ...(Object.fromEntries(chargeFields) as { key: string }),
    limit: buildLimit(fields),
  };
}

/** With a real clock, call this before a test charges the default limit, whose window ends on Thursdays at 00:00 UTC. */
export const ensureTimeInWeek = (): Promise<void> => ensureTimeInWindow(7 * 86_400, 30);

/** Builds a limit from the limit fields of a test charge. The default is 10 per week. */
export function buildLimit({ limit = 10, unit = Unit.WEEK, ...fields }: TestLimit): Limit {
  const limitFields = Object.entries(fields).filter(([name]) => name in NO_LIMIT);
  const base =
    typeof limit === 'number'
      ? { ...NO_LIMIT, capacity: limit, window: EPOCH_CALENDAR.getWindow(unit) }
      : limit;
  return Object.freeze({ ...base, ...Object.fromEntries(limitFields) });
}

/** Creates a metered window that allows `limit` hits per unit, with a burst of the same size. */
export function createMeter(algorithm: Meter['algorithm'], limit: number, unit: Unit): LimitWindow {
  return createMeteredWindow(unit, 1, { algorithm, requests: limit, capacity: limit });
}

export function group(...charges: TestCharge[]): ChargeGroup {
  return buildGroup(charges.map(charge));
}

export function buildGroup(
  charges: readonly Charge[],
  fields: Partial<Omit<ChargeGroup, 'charges'>> = {},
): ChargeGroup {
  return {
    charges,
    policy: ChargePolicy.ALL,
    deadlineMs: 0,
    requestId: '',
    failure: null,
    ...fields,
  };
}

export function stopGroup(...charges: TestCharge[]): ChargeGroup {
  return { ...group(...charges), policy: ChargePolicy.STOP_WHEN_OVER };
}

export function allOrNothingGroup(...charges: TestCharge[]): ChargeGroup {
  return { ...group(...charges), policy: ChargePolicy.ALL_OR_NOTHING };
}

/** Resolves with the groups when they are settled. Throws if the store settles them twice. */
export function sendGroups(
  store: CounterStore,
  groups: ChargeGroup[],
): Promise<readonly ChargeGroup[]> {
  const { promise, resolve } = Promise.withResolvers<readonly ChargeGroup[]>();
  let settled = 0;
  store.charge(groups, {
    onComplete: (settledGroups) => {
      settled += 1;
      if (settled > 1) throw new Error('settled twice');
      resolve(settledGroups);
    },
  });
  return promise;
}

/** Sends one group, and returns it when it is settled. */
export async function sendGroup(store: CounterStore, sent: ChargeGroup): Promise<ChargeGroup> {
  return (await sendGroups(store, [sent]))[0] as ChargeGroup;
}

/** Sends one group, and returns its readings as `before>after`, or its failure code. */
export async function readGroup(store: CounterStore, sent: ChargeGroup): Promise<string[]> {
  return readings(await sendGroups(store, [sent])).flat();
}

/** Sends one charge, and returns its reading as `before>after`, or the failure code. */
export async function sendCharge(store: CounterStore, fields: TestCharge): Promise<string> {
  return readings(await sendGroups(store, [group(fields)]))[0]?.[0] as string;
}

/** Sends one charge, and returns it when it is settled. */
export async function settleCharge(store: CounterStore, fields: TestCharge): Promise<Charge> {
  return (await sendGroup(store, group(fields))).charges[0] as Charge;
}

/** Sends one charge to a store that settles synchronously, and returns that charge. */
export function chargeSync(store: CounterStore, fields: TestCharge): Charge {
  const sent = charge(fields);
  store.charge([buildGroup([sent])], { onComplete: () => {} });
  return sent;
}

export const formatReading = ({ before, after }: Charge): string => `${before}>${after}`;

/** Returns each group's readings as `before>after`, or its failure code. */
export function readings(groups: readonly ChargeGroup[]): string[][] {
  return groups.map(({ charges, failure }) =>
    failure === null ? charges.map(formatReading) : [failure.code],
  );
}

/** Models sequential calls within one window, with exact integers. */
export class Model {
  #counts: Map<string, bigint>;

  constructor(counts: ReadonlyMap<string, bigint> = new Map()) {
    this.#counts = new Map(counts);
  }

  /** Returns the expected `readings` of the groups. */
  predict(groups: readonly ChargeGroup[], atomicGroupsLast: boolean): string[][] {
    const isLast = (chargeGroup: ChargeGroup) => atomicGroupsLast && isAtomicGroup(chargeGroup);
    const order = [
      ...groups.filter((chargeGroup) => !isLast(chargeGroup)),
      ...groups.filter(isLast),
    ];
    const predictions = new Map(
      order.map((chargeGroup) => [chargeGroup, this.#predictGroup(chargeGroup)]),
    );
    return groups.map((chargeGroup) => predictions.get(chargeGroup) as string[]);
  }

  #predictGroup(chargeGroup: ChargeGroup): string[] {
    if (chargeGroup.policy === ChargePolicy.ALL_OR_NOTHING)
      return this.#predictAllOrNothing(chargeGroup);
    const wouldReject = chargeGroup.charges.map(
      ({ key, hits, isRefund, isBinding, limit }) =>
        !isRefund && isBinding && this.#sum(key, hits) > BigInt(limit.capacity),
    );
    const isStopped = isAtomicGroup(chargeGroup) && wouldReject.includes(true);
    return chargeGroup.charges.map(({ key, hits, isRefund }, index) => {
      const before = this.#counts.get(key) ?? 0n;
      const isApplied = !isStopped || isRefund || wouldReject[index];
      if (isApplied) this.#counts.set(key, this.#sum(key, isRefund ? -hits : hits));
      return `${before}>${this.#counts.get(key) ?? 0n}`;
    });
  }

  /** Applies the group to a copy, which is kept if no binding charge exceeds its limit. */
  #predictAllOrNothing({ charges }: ChargeGroup): string[] {
    const draft = new Model(this.#counts);
    const simulated = charges.map(({ key, hits, isRefund, isBinding, limit }) => {
      const before = draft.#counts.get(key) ?? 0n;
      const after = draft.#sum(key, isRefund ? -hits : hits);
      draft.#counts.set(key, after);
      return { before, after, isOver: !isRefund && isBinding && after > BigInt(limit.capacity) };
    });
    if (!simulated.some(({ isOver }) => isOver)) {
      this.#counts = draft.#counts;
      return simulated.map(({ before, after }) => `${before}>${after}`);
    }
    return charges.map(({ key, hits, isRefund }, index) => {
      const before = this.#counts.get(key) ?? 0n;
      if (isRefund) this.#counts.set(key, this.#sum(key, -hits));
      const { isOver, after } = simulated[index] as (typeof simulated)[number];
      return `${before}>${isOver ? after : (this.#counts.get(key) ?? 0n)}`;
    });
  }

  #sum(key: string, hits: number): bigint {
    const sum = (this.#counts.get(key) ?? 0n) + BigInt(hits);
    const max = 2n ** 53n - 1n;
    return sum < 0n ? 0n : sum > max ? max : sum;
  }
}

/** Redis applies dependent groups and those with an ID after the others of their batch. */
function isAtomicGroup({ policy, charges, requestId }: ChargeGroup): boolean {
  if (policy === ChargePolicy.ALL_OR_NOTHING || requestId !== '') return true;
  return policy === ChargePolicy.STOP_WHEN_OVER && charges.length > 1;
}
