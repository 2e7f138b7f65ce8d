/**
 * The guarantees of sliding windows and token buckets: the most that they allow in any interval, and how much of the
 * limit is usable.
 */
import { expect, test } from 'vitest';
import { getUnitMs, Unit } from '../../src/core/rules/unit.ts';
import { ALGORITHMS, createMeteredWindow, type Meter } from '../../src/core/rules/window.ts';
import type { DurationMs, WallMs } from '../../src/core/time.ts';
import type { Check } from '../../src/core/verdict/check.ts';
import {
  type Charge,
  type ChargeGroup,
  ChargePolicy,
  type CounterStore,
} from '../../src/limiter/counter-store.ts';
import { createLockoutCharge, readRemainingMs } from '../../src/limiter/lockouts/lockout-marker.ts';
import { createDice, type Dice } from '../support/dice.ts';
import { buildGroup, charge, sendGroups } from './charges.ts';
import type { GuaranteeFixture } from './guarantees.ts';

const START = Date.parse('2027-12-31T23:00Z');

type Algorithm = (typeof ALGORITHMS)[number];

/** Receives every allowed hit, in order. */
interface BoundChecker {
  /** Returns the largest excess over the guarantee in any interval that ends now, or at most 0 if there is none. */
  record(time: WallMs, hits: number): number;
}

/** Allows the limit in any interval of the window's length. */
class AnyInterval implements BoundChecker {
  readonly #meter: Meter;
  readonly #lengthMs: DurationMs;
  readonly #recent: { readonly time: WallMs; readonly hits: number }[] = [];
  #sum = 0;

  constructor(meter: Meter, lengthMs: DurationMs) {
    this.#meter = meter;
    this.#lengthMs = lengthMs;
  }

  record(time: WallMs, hits: number): number {
    this.#recent.push({ time, hits });
    this.#sum += hits;
    let first = this.#recent[0];
    while (first !== undefined && first.time <= time - this.#lengthMs) {
      this.#sum -= first.hits;
      this.#recent.shift();
      first = this.#recent[0];
    }
    return this.#sum - this.#meter.capacity;
  }
}

/** Allows burst + rate × t in any interval t. Works in hits × window length, so that all numbers are integers. */
class BurstAndRate implements BoundChecker {
  readonly #meter: Meter;
  readonly #lengthMs: DurationMs;
  /** Allowed hits minus what the rate has allowed since START, and the minimum of that before any hit. */
  #surplus = 0;
  #minSurplus = Infinity;
  #updatedAt = START;

  constructor(meter: Meter, lengthMs: DurationMs) {
    this.#meter = meter;
    this.#lengthMs = lengthMs;
  }

  record(time: WallMs, hits: number): number {
    this.#surplus -= (time - this.#updatedAt) * this.#meter.requests;
    this.#updatedAt = time;
    this.#minSurplus = Math.min(this.#minSurplus, this.#surplus);
    this.#surplus += hits * this.#lengthMs;
    return (this.#surplus - this.#minSurplus) / this.#lengthMs - this.#meter.capacity;
  }
}

const CHECKERS = { sliding_window: AnyInterval, token_bucket: BurstAndRate };

export interface Counter {
  /** The charge of one arrival. */
  readonly hit: Charge;
  readonly checker: BoundChecker;
}

/** Creates a random limit whose window is a few seconds or minutes. */
export function createCounter(algorithm: Algorithm, index: number, random: Dice): Counter {
  const requests = 1 + random(2 ** (1 + random(10)));
  const capacity = algorithm === 'token_bucket' ? 1 + random(200) : requests;
  const meter = { algorithm, requests, capacity };
  const unit = random(2) === 0 ? Unit.SECOND : Unit.MINUTE;
  const window = createMeteredWindow(unit, 1 + random(5), meter);
  const hit = charge({ key: `${algorithm}${index}`, window, limit: capacity });
  return { hit, checker: new CHECKERS[algorithm](meter, window.lengthMs) };
}

function repeatCounter(counter: Counter, times: number): Counter[] {
  return Array.from({ length: times }, () => counter);
}

interface Outcome {
  readonly counter: Counter;
  /** The count before this arrival. */
  readonly before: number;
  readonly isAllowed: boolean;
}

/** Sends one hit per counter in a single batch, followed by `others`. */
export async function arrive(
  store: CounterStore,
  counters: readonly Counter[],
  ...others: readonly Charge[]
): Promise<Outcome[]> {
  const charges = counters.map(({ hit }) => ({ ...hit }));
  const groups = await sendGroups(
    store,
    [...charges, ...others].map((item) => buildGroup([item])),
  );
  const failure = groups.find((group) => group.failure !== null)?.failure;
  if (failure) throw new Error(failure.text);
  return charges.map(({ before, after, limit }, index) => ({
    counter: counters[index] as Counter,
    before,
    isAllowed: after <= limit.capacity,
  }));
}

const COUNTERS = 12;
/** The approximate number of batches. */
const BATCHES = 1000;

/** Ranges from a fraction of a short window to several long windows. */
function pauseMs(random: Dice): DurationMs {
  return random(50) === 0 ? random(400_000) : random(10 ** (1 + random(4)));
}

async function sendRandomly(
  { store, moveTo }: GuaranteeFixture,
  algorithm: Algorithm,
  arrivals: number,
): Promise<{ allowed: number; rejected: number }> {
  const random = createDice(21);
  const counters = Array.from({ length: COUNTERS }, (_, index) =>
    createCounter(algorithm, index, random),
  );
  const sums = { allowed: 0, rejected: 0 };
  let now = START;
  while (sums.allowed + sums.rejected < arrivals) {
    now += pauseMs(random);
    await moveTo(now);
    const batch = Array.from(
      { length: 1 + random((2 * arrivals) / BATCHES) },
      () => counters[random(COUNTERS)] as Counter,
    );
    const passed = (await arrive(store, batch)).filter(({ isAllowed }) => isAllowed);
    for (const { counter } of passed) {
      const excess = counter.checker.record(now, 1);
      if (excess > 0) throw new Error(`${counter.hit.key} allowed ${excess} too many until ${now}`);
    }
    // Rejected hits consume nothing, so counters that never received them have the same counts.
    const twins = passed.map(({ counter: { hit, checker } }) => ({
      hit: { ...hit, key: `${hit.key} twin` },
      checker,
    }));
    const twinOutcomes = await arrive(store, twins);
    expect(twinOutcomes.map(({ before }) => before)).toEqual(passed.map(({ before }) => before));
    sums.allowed += passed.length;
    sums.rejected += batch.length - passed.length;
  }
  return sums;
}

const toAllOrNothing = (charges: readonly Charge[]): ChargeGroup =>
  buildGroup(charges, { policy: ChargePolicy.ALL_OR_NOTHING });

const toZeroHitCheck = (charges: readonly Charge[]): ChargeGroup =>
  buildGroup(charges.map((original) => ({ ...original, hits: 0, requiresQuota: true })));

/** Returns the hits allowed during `lengths` window lengths of demand above the limit. */
async function sendSteadily(
  { store, moveTo }: GuaranteeFixture,
  meter: Meter,
  lengths: number,
): Promise<number> {
  const window = createMeteredWindow(Unit.MINUTE, 1, meter);
  const hit = charge({ key: 'steady', window, limit: meter.capacity });
  const counter = { hit, checker: new AnyInterval(meter, 1) };
  const intervalMs = 500;
  let allowed = 0;
  for (let elapsed = 0; elapsed < lengths * getUnitMs(Unit.MINUTE); elapsed += intervalMs) {
    await moveTo(START + elapsed);
    const outcomes = await arrive(store, repeatCounter(counter, 3));
    allowed += outcomes.filter(({ isAllowed }) => isAllowed).length;
  }
  return allowed;
}

export function meterGuarantees(getFixture: () => GuaranteeFixture, arrivals: number): void {
  test.each([
    ['sliding_window', 'the limit in any interval of its length', arrivals],
    ['token_bucket', 'its burst plus its rate', arrivals / 5],
  ] as const)(
    'a %s allows at most %s, and rejected hits consume nothing',
    async (algorithm, _, total) => {
      const { allowed, rejected } = await sendRandomly(getFixture(), algorithm, total);
      expect(Math.min(allowed, rejected)).toBeGreaterThan(total / 20);
    },
  );

  test('a sliding window allows 95% of its limit under sustained demand', async () => {
    const meter = { algorithm: 'sliding_window', requests: 100, capacity: 100 } as const;
    expect(await sendSteadily(getFixture(), meter, 10)).toBeGreaterThanOrEqual(950);
  });

  test('a token bucket allows its full rate under sustained demand', async () => {
    const meter = { algorithm: 'token_bucket', requests: 100, capacity: 2 } as const;
    expect(await sendSteadily(getFixture(), meter, 10)).toBeGreaterThanOrEqual(1000);
  });

  test.each(
    ALGORITHMS.flatMap((algorithm) => [
      [algorithm, 'alone', buildGroup] as const,
      [algorithm, 'all-or-nothing', toAllOrNothing] as const,
      [algorithm, 'after a zero-hit check', toZeroHitCheck] as const,
    ]),
  )(
    'a full %s still drains after the clock is set back: charged %s',
    async (algorithm, _, toGroup) => {
      const { store, moveTo } = getFixture();
      const meter = { algorithm, requests: 5, capacity: 5 };
      const hit = { key: 'k', window: createMeteredWindow(Unit.SECOND, 1, meter), limit: 5 };
      const passed: number[] = [];
      for (const time of [START, START - 3_600_000, START - 3_598_000]) {
        await moveTo(time);
        let count = 0;
        for (let sent = 0; sent < 10; sent += 1) {
          const group = toGroup([charge(hit)]);
          await sendGroups(store, [group]);
          const { after, limit } = group.charges[0] as Charge;
          if (after > limit.capacity) continue;
          count += 1;
          // Pays for the request that the zero-hit check allowed.
          if (toGroup === toZeroHitCheck)
            await sendGroups(store, [buildGroup([charge({ ...hit, isPayment: true })])]);
        }
        passed.push(count);
      }
      expect(passed).toEqual([5, 0, 5]);
    },
  );

  test.each([1000, 365 * 86_400_000])(
    'a lockout of %i ms starts once, is never prolonged, and can be lifted',
    async (lengthMs) => {
      const { store, moveTo } = getFixture();
      /** Returns the count before each charge, and the time that the lockout lasts after it. */
      const send = async (...markers: Check[]): Promise<number[][]> => {
        await sendGroups(
          store,
          markers.map((marker) => buildGroup([marker])),
        );
        return markers.map((marker) => [marker.before, readRemainingMs(marker)]);
      };
      const start = () => createLockoutCharge('lockout', lengthMs, 1);
      const read = () => createLockoutCharge('lockout', lengthMs, 0);
      await moveTo(START);
      expect(await send(read())).toEqual([[0, 0]]);
      expect(await send(start(), start())).toEqual([
        [0, lengthMs],
        [1, lengthMs],
      ]);
      await moveTo(START + lengthMs - 1);
      expect(await send(start(), read())).toEqual([
        [1, 1],
        [1, 1],
      ]);
      await moveTo(START + lengthMs);
      expect(await send(start())).toEqual([[0, lengthMs]]);
      await send(Object.assign(start(), { isRefund: true }));
      expect(await send(read())).toEqual([[0, 0]]);
    },
  );

  test('a sliding window has no boundary: 100 hits at the end of a minute leave none for the next', async () => {
    const { store, moveTo } = getFixture();
    const meter = { algorithm: 'sliding_window', requests: 100, capacity: 100 } as const;
    const window = createMeteredWindow(Unit.MINUTE, 1, meter);
    const hit = charge({ key: 'k', window, limit: 100 });
    const counter = { hit, checker: new AnyInterval(meter, 1) };
    const passed: number[] = [];
    for (const second of [59, 60, 118, 122]) {
      await moveTo(START + second * 1000);
      const outcomes = await arrive(store, repeatCounter(counter, 100));
      passed.push(outcomes.filter(({ isAllowed }) => isAllowed).length);
    }
    expect(passed).toEqual([100, 0, 0, 100]);
  });
}
