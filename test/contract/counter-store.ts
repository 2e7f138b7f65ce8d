/** The contract of CounterStore, which each adapter's tests run. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { UNIT_NAMES, UNIT_SECONDS, Unit } from '../../src/core/rules/unit.ts';
import { Calendar, createRetentionWindow, LimitWindow } from '../../src/core/rules/window.ts';
import type { WallMs } from '../../src/core/time.ts';
import {
  type ChargeGroup,
  ChargePolicy,
  COUNT_MAX,
  type CounterStore,
} from '../../src/limiter/counter-store.ts';
import { fc } from '../support/seeded.ts';
import { appliedHitsContract } from './applied-hits.ts';
import {
  allOrNothingGroup,
  buildGroup,
  charge,
  ensureTimeInWeek,
  group,
  Model,
  readGroup,
  readings,
  sendCharge,
  sendGroup,
  sendGroups,
  settleCharge,
  stopGroup,
} from './charges.ts';
import { dependentGroupsContract } from './dependent-groups.ts';
import { HOSTILE_KEYS } from './hostile-keys.ts';
import { inFlightContract } from './in-flight.ts';

export interface ContractFixture {
  readonly store: CounterStore;
  /** The clock that determines the store's windows. */
  now(): Promise<WallMs>;
  /** Resolves when that clock has reached `time`. */
  reach(time: WallMs): Promise<void>;
  /** Whether atomic groups are applied after the others of their batch. */
  readonly atomicGroupsLast: boolean;
  /** Counters are sharded. Dependent groups are then not atomic, and match the model only when sent one at a time. */
  readonly isSplit?: boolean;
  close(): Promise<void>;
}

const CALENDAR = new Calendar({ months: true, weekStart: 'Monday', yearStart: 'April' });
const CALENDAR_WINDOWS = [
  ...[Unit.WEEK, Unit.MONTH, Unit.YEAR].map((unit) => CALENDAR.getWindow(unit)),
  ...[Unit.DAY, Unit.WEEK, Unit.MONTH, Unit.YEAR].map((unit) =>
    CALENDAR.getLocalWindow(unit, { timeZone: 'Australia/Lord_Howe' }),
  ),
  CALENDAR.getLocalWindow(Unit.MONTH, { timeZone: 'Europe/Berlin' }, 31),
  CALENDAR.getLocalWindow(Unit.YEAR, {}, 229),
];
const SECOND = CALENDAR.getWindow(Unit.SECOND);
/** Two-second windows that are offset by 500 ms, so a store cannot compute them from the epoch. */
const SHIFTED = new LimitWindow(Unit.SECOND, 1, {
  keySuffix: 'shifted',
  lengthMs: 2000,
  hasVariableLength: true,
  findStart: (now) => Math.floor((now - 500) / 2000) * 2000 + 500,
  computeEnd: (start) => start + 2000,
});

const HITS = [0, 1, 2, 7, 1000, COUNT_MAX - 1, COUNT_MAX];
const LIMITS = [0, 1, 8, 1000, COUNT_MAX];
/** The policies that callers use. */
const POLICIES = [ChargePolicy.ALL, ChargePolicy.STOP_WHEN_OVER, ChargePolicy.ALL_OR_NOTHING];
/** Kept low, because each run makes several calls to a real Redis. */
const PROPERTY_RUNS = 75;

/** Starts an in-process store, whose clock moves only when a test waits for it. */
export async function startOnSimulatedClock(
  create: (now: () => WallMs) => CounterStore,
): Promise<ContractFixture> {
  let now: WallMs = Date.UTC(2026, 10, 5, 12, 30, 15, 250);
  const store = create(() => now);
  await store.start();
  return {
    store,
    now: async () => now,
    reach: async (time) => {
      now = Math.max(now, time);
    },
    atomicGroupsLast: false,
    close: () => store.close(),
  };
}

export function counterStoreContract(
  name: string,
  createFixture: () => Promise<ContractFixture>,
): void {
  describe(`${name} as a counter store`, () => {
    let fixture: ContractFixture;
    let store: CounterStore;
    let keyCount = 0;
    /** Returns a key that no other test uses. */
    const uniqueKey = (rest = '') => `${(keyCount += 1)}:${rest}`;
    beforeAll(async () => {
      fixture = await createFixture();
      store = fixture.store;
    });
    afterAll(() => fixture.close());
    beforeEach(ensureTimeInWeek);

    /**
     * Runs `send` on a new key, after `prepare`. If the clock shows that the window ended during `send`, the readings
     * say nothing about one window, so the run starts over.
     */
    const runInOneWindow = async <T>(
      window: LimitWindow,
      send: (key: string) => Promise<T>,
      prepare?: (key: string) => Promise<void>,
    ) => {
      for (;;) {
        const key = uniqueKey();
        await prepare?.(key);
        const end = window.findEnd(await fixture.now());
        const result = await send(key);
        if ((await fixture.now()) < end) return { key, end, result };
      }
    };
    const reachNextSecond = async () => fixture.reach(SECOND.findEnd(await fixture.now()));

    test('counts from 0 and reports the count before and after', async () => {
      const key = uniqueKey();
      expect(await sendCharge(store, { key })).toBe('0>1');
      expect(await sendCharge(store, { key, hits: 5 })).toBe('1>6');
    });

    test.each(
      UNIT_SECONDS.slice(1).map((seconds, index) => [UNIT_NAMES[index + 1], seconds, index + 1]),
    )('reports when a %s window ends', async (_, seconds, unit) => {
      const earliest = await fixture.now();
      const { resetMs } = await settleCharge(store, { key: uniqueKey(), unit: unit as Unit });
      const latest = await fixture.now();
      const length = seconds * 1000;
      expect(resetMs).toBeGreaterThanOrEqual(1);
      expect(resetMs).toBeLessThanOrEqual(length);
      const slack = latest - earliest;
      const expected = length - (earliest % length);
      // The charge was applied between the two clock readings, and a window may have ended in between.
      expect((expected - resetMs + length) % length).toBeLessThanOrEqual(slack);
    });

    test('keeps a count exactly until its window ends', async () => {
      const unit = Unit.SECOND;
      const { key, end, result } = await runInOneWindow(SECOND, async (newKey) => [
        await sendCharge(store, { key: newKey, unit, hits: 3 }),
        await sendCharge(store, { key: newKey, unit }),
      ]);
      expect(result).toEqual(['0>3', '3>4']);
      await fixture.reach(end);
      expect(await sendCharge(store, { key, unit, hits: 0 })).toBe('0>0');
      expect(await sendCharge(store, { key, unit })).toBe('0>1');
    });

    test.each(CALENDAR_WINDOWS.map((window) => [window.id, window] as const))(
      'reports when a calendar window ends: %s',
      async (_id, window) => {
        const earliest = await fixture.now();
        const { resetMs } = await settleCharge(store, { key: uniqueKey(), window });
        const latest = await fixture.now();
        expect(resetMs).toBeGreaterThanOrEqual(window.findEnd(earliest) - latest);
        expect(resetMs).toBeLessThanOrEqual(window.findEnd(latest) - earliest);
      },
    );

    test('keeps a usage counter for keep_periods after its period', async () => {
      const earliest = await fixture.now();
      const day = CALENDAR.getLocalWindow(Unit.DAY, {});
      const yesterday = day.findStart(day.findStart(earliest) - 1);
      const input = {
        key: uniqueKey(),
        window: createRetentionWindow(day, yesterday, 3),
        isPayment: true,
      };
      expect(await sendCharge(store, { ...input, hits: 20 })).toBe('0>20');
      const groups = await sendGroups(store, [group(input)]);
      expect(readings(groups)).toEqual([['20>21']]);
      const expiresAt = yesterday + 4 * day.lengthMs;
      const resetMs = groups[0]?.charges[0]?.resetMs as number;
      expect(resetMs).toBeLessThanOrEqual(expiresAt - earliest);
      expect(resetMs).toBeGreaterThanOrEqual(expiresAt - (await fixture.now()));
    });

    test('ends an offset window at its own boundary', async () => {
      const { key, end, result } = await runInOneWindow(SHIFTED, async (newKey) => {
        const counter = { key: newKey, window: SHIFTED };
        const atomic = allOrNothingGroup({ ...counter, hits: 2 }, { key: `${newKey}o` });
        return [
          await sendCharge(store, { ...counter, hits: 3 }),
          await sendCharge(store, counter),
          readings(await sendGroups(store, [atomic])),
        ];
      });
      expect(result).toEqual(['0>3', '3>4', [['4>6', '0>1']]]);
      const input = { key, window: SHIFTED };
      await fixture.reach(end);
      expect(await sendCharge(store, { ...input, hits: 0 })).toBe('0>0');
      expect(await sendCharge(store, input)).toBe('0>1');
    });

    test('ends the window of each unit independently', async () => {
      const key = uniqueKey();
      const both = () => group({ key: `${key}s`, unit: Unit.SECOND }, { key: `${key}h` });
      await sendGroup(store, both());
      await reachNextSecond();
      expect(await readGroup(store, both())).toEqual(['0>1', '1>2']);
    });

    test('applies the charges of a batch in order', async () => {
      const [a, b] = [uniqueKey('a'), uniqueKey('b')];
      const groups = await sendGroups(store, [
        group({ key: a, hits: 2 }, { key: b }),
        group({ key: a, hits: 3 }),
        group({ key: b, hits: 4 }, { key: a }, { key: a }),
      ]);
      expect(readings(groups)).toEqual([['0>2', '0>1'], ['2>5'], ['1>5', '5>6', '6>7']]);
    });

    test('refunds hits, but never below 0', async () => {
      const key = uniqueKey();
      await sendCharge(store, { key, hits: 5 });
      expect(await sendCharge(store, { key, hits: 2, isRefund: true })).toBe('5>3');
      expect(await sendCharge(store, { key, hits: 9, isRefund: true })).toBe('3>0');
      expect(await sendCharge(store, { key, hits: 9, isRefund: true })).toBe('0>0');
      expect(await sendCharge(store, { key })).toBe('0>1');
    });

    test('keeps the order of charges, refunds and reads of one counter in a batch', async () => {
      const key = uniqueKey();
      const groups = await sendGroups(store, [
        group({ key, hits: 0 }),
        group({ key, hits: 4 }),
        group({ key, hits: 0 }),
        group({ key, hits: 6, isRefund: true }, { key, hits: 0 }, { key, hits: 2 }),
        group({ key, hits: 1, isRefund: true }),
      ]);
      expect(readings(groups)).toEqual([['0>0'], ['0>4'], ['4>4'], ['4>0', '0>0', '0>2'], ['2>1']]);
    });

    test('reads a counter without changing it', async () => {
      const key = uniqueKey();
      expect(await sendCharge(store, { key, hits: 0 })).toBe('0>0');
      await sendCharge(store, { key, hits: 7 });
      expect(await sendCharge(store, { key, hits: 0 })).toBe('7>7');
      expect(await sendCharge(store, { key, hits: 0 })).toBe('7>7');
    });

    test('saturates counts at COUNT_MAX', async () => {
      const key = uniqueKey();
      expect(await sendCharge(store, { key, hits: COUNT_MAX })).toBe(`0>${COUNT_MAX}`);
      expect(await sendCharge(store, { key, hits: COUNT_MAX })).toBe(`${COUNT_MAX}>${COUNT_MAX}`);
      expect(await sendCharge(store, { key })).toBe(`${COUNT_MAX}>${COUNT_MAX}`);
      const fields = { key, hits: 1, isRefund: true };
      expect(await sendCharge(store, fields)).toBe(`${COUNT_MAX}>${COUNT_MAX - 1}`);
      const groups = await sendGroups(store, [
        group({ key }),
        group({ key, hits: 8 }),
        group({ key }),
      ]);
      const max = `${COUNT_MAX}>${COUNT_MAX}`;
      expect(readings(groups)).toEqual([[`${COUNT_MAX - 1}>${COUNT_MAX}`], [max], [max]]);
    });

    appliedHitsContract(() => store, uniqueKey);
    dependentGroupsContract(() => store, uniqueKey);
    inFlightContract(() => store, uniqueKey);

    test('does not roll a request back in the next window', async () => {
      const unit = Unit.SECOND;
      const chargeInEarlierWindow = async (key: string) => {
        const { charges } = group({ key, unit, hits: 3 });
        await sendGroups(store, [buildGroup(charges, { requestId: `${key}id` })]);
        await reachNextSecond();
      };
      const chargeAndRollBack = async (key: string) => {
        const { charges } = group({ key, unit, hits: 3, isRefund: true });
        const rollback = buildGroup(charges, {
          requestId: `${key}id`,
          policy: ChargePolicy.ROLLBACK,
        });
        return [
          await sendCharge(store, { key, unit, hits: 2 }),
          readings(await sendGroups(store, [rollback])),
        ];
      };
      const { result } = await runInOneWindow(SECOND, chargeAndRollBack, chargeInEarlierWindow);
      expect(result).toEqual(['0>2', [['2>2']]]);
    });

    test.each(Object.entries(HOSTILE_KEYS))('counts under an unusual key: %s', async (_, rest) => {
      const key = uniqueKey(rest);
      expect(await sendCharge(store, { key })).toBe('0>1');
      expect(await sendCharge(store, { key })).toBe('1>2');
      expect(await readGroup(store, stopGroup({ key }, { key: `${key}!` }))).toEqual([
        '2>3',
        '0>1',
      ]);
    });

    test('keeps a separate counter for each key', async () => {
      const prefix = uniqueKey();
      const rests = [...Object.values(HOSTILE_KEYS), 'A', 'a', 'a ', ' a', 'á', 'a\u0301', 'a\0'];
      const charges = rests.map((rest, index) => ({ key: prefix + rest, hits: index + 1 }));
      await sendGroups(store, [group(...charges)]);
      const peeks = charges.map(({ key }) => ({ key, hits: 0 }));
      const expected = charges.map(({ hits }) => `${hits}>${hits}`);
      expect(await readGroup(store, group(...peeks))).toEqual(expected);
    });

    test('settles once with the array that it was given, even if that is empty', async () => {
      for (const groups of [[], [group()], [group(), group({ key: uniqueKey() })]]) {
        expect(await sendGroups(store, groups)).toBe(groups);
        expect(groups.map(({ failure }) => failure)).toEqual(groups.map(() => null));
      }
    });

    test('clears an earlier failure on success', async () => {
      const input: ChargeGroup = group({ key: uniqueKey() });
      input.failure = { code: 'timeout', text: 'before' };
      await sendGroups(store, [input]);
      expect(input.failure).toBeNull();
    });

    test('fails a group with a charge that has no unit, and serves the others', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      const none = { key: b, unit: Unit.UNKNOWN };
      const groups = await sendGroups(store, [group({ key: a }), group(none), group({ key: a })]);
      expect(readings(groups)).toEqual([['0>1'], ['refused'], ['1>2']]);
      const beyond = { key: b, unit: 8 as Unit };
      const dependent = await sendGroups(store, [stopGroup({ key: a }, beyond), group({ key: a })]);
      expect(readings(dependent)).toEqual([['refused'], ['2>3']]);
    });

    test('returns the same readings for a batch as for sequential calls', async () => {
      const someCharge = fc.record({
        key: fc.constantFrom('p', 'q', 'r'),
        hits: fc.oneof({ weight: 3, arbitrary: fc.constant(1) }, fc.constantFrom(...HITS)),
        limit: fc.constantFrom(...LIMITS),
        isRefund: fc.boolean(),
        isBinding: fc.boolean(),
      });
      const someGroup = fc.record({
        charges: fc.array(someCharge, { maxLength: 4 }),
        policy: fc.constantFrom(...POLICIES),
      });
      const batches = fc.array(fc.array(someGroup, { maxLength: 8 }), { maxLength: 4 });
      await fc.assert(
        fc.property(batches, async (input) => {
          const prefix = uniqueKey();
          const model = new Model();
          for (const batch of input) {
            const groups = batch.map(({ charges, policy }) =>
              buildGroup(
                charges.map((fields) => charge({ ...fields, key: prefix + fields.key })),
                { policy },
              ),
            );
            for (const sent of fixture.isSplit === true ? splitIfDependent(groups) : [groups]) {
              const expected = model.predict(sent, fixture.atomicGroupsLast);
              expect(readings(await sendGroups(store, sent))).toEqual(expected);
            }
          }
        }),
        { numRuns: PROPERTY_RUNS },
      );
    });
  });
}

/** Splits a batch into single groups if any of them is dependent. */
function splitIfDependent(groups: ChargeGroup[]): ChargeGroup[][] {
  const isPlain = groups.every(({ policy }) => policy === ChargePolicy.ALL);
  return isPlain ? [groups] : groups.map((fields) => [fields]);
}
