/** Groups that span several stores, when one store rejects its part or fails. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { DeferredOutcome } from '../../../src/counters/deferred-outcome.ts';
import { SplitCounterStore } from '../../../src/counters/split/split-counter-store.ts';
import {
  type ChargeGroup,
  type ChargeOutcome,
  ChargePolicy,
  type StoreFailure,
} from '../../../src/limiter/counter-store.ts';
import {
  buildGroup,
  charge,
  formatReading,
  readings,
  sendCharge,
  sendGroup,
  sendGroups,
  type TestCharge,
} from '../../contract/charges.ts';
import { createGuard } from '../guarded/create-guard.ts';
import { FailingStore, UNAVAILABLE } from '../guarded/failing-store.ts';

const HOUR_MS = 3_600_000;
const TIMEOUT: StoreFailure = { code: 'timeout', text: 'slow' };

/** Two stores. The first letter of a key selects its store: `a1`, `b1`. */
class Fixture {
  wall = 100 * HOUR_MS;
  clock = 0;
  readonly a = new FailingStore(() => this.wall);
  readonly b = new FailingStore(() => this.wall);
  readonly split = new SplitCounterStore({
    name: 'split',
    stores: [this.a, this.b],
    selectShard: ({ key }) => (key.startsWith('a') ? 0 : 1),
    monotonic: () => this.clock,
  });
  readonly guard = createGuard(this.split, () => this.wall, { monotonic: () => this.clock });

  /** Reads the counts directly from the stores. */
  async counts(...keys: string[]): Promise<string[]> {
    const peek = (key: string) =>
      sendCharge(key.startsWith('a') ? this.a.memory : this.b.memory, { key, hits: 0 });
    return (await Promise.all(keys.map(peek))).map((reading) => reading.split('>')[0] as string);
  }

  send(fields: GroupFields, ...charges: TestCharge[]): Promise<ChargeGroup> {
    return sendGroup(this.split, groupWith(fields, ...charges));
  }
}

type GroupFields = Partial<Omit<ChargeGroup, 'charges'>>;

function groupWith(fields: GroupFields, ...charges: TestCharge[]): ChargeGroup {
  return buildGroup(charges.map(charge), fields);
}

const LOCAL_A = { key: 'a1', failureMode: 'local' } as const;
const LOCAL_B = { key: 'b1', failureMode: 'local' } as const;
const ALL: GroupFields = {};
const STOP: GroupFields = { policy: ChargePolicy.STOP_WHEN_OVER };
const ALL_OR_NOTHING: GroupFields = { policy: ChargePolicy.ALL_OR_NOTHING };

/** Returns `before>after` for every charge, even if the group failed. */
function formatReadings({ charges }: ChargeGroup): string[] {
  return charges.map(formatReading);
}

function createFixtureWithoutB(): Fixture {
  const fixture = new Fixture();
  fixture.b.setFailure(UNAVAILABLE);
  return fixture;
}

function listFailedKeys({ failure }: ChargeGroup): string[][] | undefined {
  return failure?.parts?.map(({ charges }) => charges.map(({ key }) => key));
}

describe('a batch over two stores', () => {
  test('is sent as one call to each store that it uses', async () => {
    const fixture = new Fixture();
    const groups = [
      groupWith(ALL, { key: 'a1' }, { key: 'b1' }),
      groupWith(ALL, { key: 'a1' }),
      groupWith(ALL, { key: 'b2' }, { key: 'a2' }, { key: 'b1' }),
    ];
    expect(readings(await sendGroups(fixture.split, groups))).toEqual([
      ['0>1', '0>1'],
      ['1>2'],
      ['0>1', '0>1', '1>2'],
    ]);
    expect([fixture.a.calls, fixture.b.calls]).toEqual([1, 1]);
    await fixture.send(ALL, { key: 'a1' });
    expect([fixture.a.calls, fixture.b.calls]).toEqual([2, 1]);
  });
});

describe('dependent charges', () => {
  test.each([
    ['roll back with STOP_WHEN_OVER', STOP, ['5>5', '10>11'], ['5', '11']],
    ['roll back with ALL_OR_NOTHING', ALL_OR_NOTHING, ['5>5', '10>11'], ['5', '10']],
    ['stay applied with ALL', ALL, ['5>6', '10>11'], ['6', '11']],
  ])('%s if one is exceeded', async (_, fields, expected, counts) => {
    const fixture = new Fixture();
    await fixture.send(ALL, { key: 'a1', hits: 5 }, { key: 'b1', hits: 10 });
    const settled = await fixture.send(fields, { key: 'a1' }, { key: 'b1' });
    expect(formatReadings(settled)).toEqual(expected);
    expect(settled.failure).toBeNull();
    expect(await fixture.counts('a1', 'b1')).toEqual(counts);
    expect(fixture.split.rollbacks.refundedHits).toBe(fields === ALL ? 0 : 1);
  });

  test('keep the refunds of a rejected group', async () => {
    const fixture = new Fixture();
    await fixture.send(ALL, { key: 'a1', hits: 5 }, { key: 'b1', hits: 10 });
    const refund = { key: 'a1', isRefund: true };
    const request = await fixture.send(ALL_OR_NOTHING, refund, { key: 'a1' }, { key: 'b1' });
    expect(formatReadings(request)).toEqual(['5>4', '4>4', '10>11']);
    expect(await fixture.counts('a1', 'b1')).toEqual(['4', '10']);
  });

  test('roll back only the hits that fit below COUNT_MAX', async () => {
    const fixture = new Fixture();
    const max = Number.MAX_SAFE_INTEGER;
    await fixture.send(ALL, { key: 'a1', hits: max - 1 }, { key: 'b1', hits: 10 });
    const free = { key: 'a1', hits: 5, isBinding: false };
    const request = await fixture.send(ALL_OR_NOTHING, free, { key: 'b1' });
    expect(formatReadings(request)).toEqual([`${max - 1}>${max - 1}`, '10>11']);
    expect(await fixture.counts('a1')).toEqual([String(max - 1)]);
  });
});

describe('a failure of one of two stores', () => {
  test('does not block replay to the other', async () => {
    const fixture = new Fixture();
    for (const store of [fixture.a, fixture.b]) store.setFailure(UNAVAILABLE);
    const request = groupWith(ALL, LOCAL_A, LOCAL_B);
    await sendGroups(fixture.guard, [request]);
    fixture.a.setFailure(null);
    fixture.guard.replay.schedule();
    await expect.poll(() => fixture.guard.replay.replayedHits).toBe(1);
    expect(await fixture.counts('a1', 'b1')).toEqual(['1', '0']);
    expect(fixture.guard.replay.entries).toBe(1);
  });

  test('fails only the charges of that store', async () => {
    const fixture = createFixtureWithoutB();
    const request = await fixture.send(ALL, { key: 'b1' }, { key: 'a1' }, { key: 'b2' });
    expect(request.failure).toMatchObject(UNAVAILABLE);
    expect(listFailedKeys(request)).toEqual([['b1', 'b2']]);
    expect(formatReadings(request)[1]).toBe('0>1');
  });

  test('has its own reason if both stores fail', async () => {
    const fixture = new Fixture();
    fixture.a.setFailure(TIMEOUT);
    fixture.b.setFailure(UNAVAILABLE);
    const { failure } = await fixture.send(ALL, { key: 'a1' }, { key: 'b1' });
    expect(failure).toMatchObject(TIMEOUT);
    expect(failure?.parts?.map((part) => part.failure?.code)).toEqual(['timeout', 'unavailable']);
  });

  test('rolls back an all-or-nothing group', async () => {
    const fixture = createFixtureWithoutB();
    const request = await fixture.send(ALL_OR_NOTHING, { key: 'a1', hits: 2 }, { key: 'b1' });
    expect(request.failure?.parts?.flatMap(({ charges }) => charges)).toHaveLength(2);
    expect(await fixture.counts('a1')).toEqual(['0']);
  });

  test('does not hide a rejection by the other store', async () => {
    const fixture = createFixtureWithoutB();
    const request = await fixture.send(ALL_OR_NOTHING, { key: 'a1', limit: 0 }, { key: 'b1' });
    expect(listFailedKeys(request)).toEqual([['b1']]);
    expect(formatReadings(request)[0]).toBe('0>1');
    expect(await fixture.counts('a1')).toEqual(['0']);
  });

  test('is neither counted locally nor replayed if the other store rejects the group', async () => {
    const fixture = createFixtureWithoutB();
    const group = groupWith(ALL_OR_NOTHING, { ...LOCAL_A, limit: 0 }, LOCAL_B);
    const [request] = await sendGroups(fixture.guard, [group]);
    expect(request?.failure).toBeNull();
    expect(formatReadings(request as ChargeGroup)).toEqual(['0>1', '0>0']);
    expect(fixture.guard.replay.entries).toBe(0);
  });

  test('is handled by failure modes, without charging the other store twice', async () => {
    const fixture = createFixtureWithoutB();
    const groups = [
      groupWith(ALL, LOCAL_A, LOCAL_B),
      groupWith(STOP, LOCAL_A, LOCAL_B),
      groupWith(ALL_OR_NOTHING, LOCAL_A, LOCAL_B),
    ];
    const settled = await sendGroups(fixture.guard, groups);
    expect(settled.map(({ failure }) => failure)).toEqual([null, null, null]);
    const degraded = settled.map(({ charges }) => charges.map((item) => item.degraded !== null));
    expect(degraded).toEqual([
      [false, true],
      [false, true],
      [true, true],
    ]);
    fixture.b.setFailure(null);
    await sendCharge(fixture.guard, { key: 'a9' });
    await expect.poll(() => fixture.guard.replay.entries).toBe(0);
    expect(await fixture.counts('a1', 'b1')).toEqual(['3', '3']);
    expect(fixture.guard.replay.replayedHits).toBe(4);
  });

  test('fails only the charges in mode error', async () => {
    const fixture = createFixtureWithoutB();
    const modes = [{ failureMode: 'open' }, { failureMode: 'error' }] as const;
    const request = groupWith(ALL, { key: 'a1' }, { key: 'b1', ...modes[0] }, { key: 'b2' });
    const [settled] = await sendGroups(fixture.guard, [request]);
    expect(settled?.failure).toMatchObject(UNAVAILABLE);
    expect(formatReadings(request).slice(0, 2)).toEqual(['0>1', '0>0']);
    expect([...fixture.guard.degradedCounts.keys()].sort()).toEqual([
      'error unavailable',
      'open unavailable',
    ]);
  });

  const outcomes: [ChargeOutcome, string, string][] = [
    ['applied', '0', 'confirmedHits'],
    ['unknown', '0', 'unknownHits'],
    ['not-applied', '1', 'replayedHits'],
  ];
  test.each(outcomes)('is replayed according to its own outcome: %s', async (outcome, b1, name) => {
    const fixture = new Fixture();
    fixture.b.setFailure({ ...TIMEOUT, outcome: { onKnown: (listener) => listener(outcome) } });
    await sendGroups(fixture.guard, [groupWith(ALL_OR_NOTHING, LOCAL_A, LOCAL_B)]);
    fixture.b.setFailure(null);
    await sendCharge(fixture.guard, { key: 'a9' });
    await expect.poll(() => fixture.guard.replay.entries).toBe(0);
    expect(await fixture.counts('a1', 'b1')).toEqual(['1', b1]);
    expect(fixture.guard.replay[name as 'replayedHits']).toBe(outcome === 'not-applied' ? 2 : 1);
  });
});

describe('a rollback', () => {
  test('lets a retry with the same ID be charged again', async () => {
    const fixture = new Fixture();
    const retry = () =>
      groupWith({ ...ALL_OR_NOTHING, requestId: 'r' }, { key: 'a1' }, { key: 'b1' });
    fixture.b.setFailure(UNAVAILABLE);
    await sendGroup(fixture.split, retry());
    expect(await fixture.counts('a1')).toEqual(['0']);
    fixture.b.setFailure(null);
    expect(formatReadings(await sendGroup(fixture.split, retry()))).toEqual(['0>1', '0>1']);
    expect(formatReadings(await sendGroup(fixture.split, retry()))).toEqual(['0>1', '0>1']);
    expect(await fixture.counts('a1', 'b1')).toEqual(['1', '1']);
  });

  test('refunds only once when a rejected request is retried', async () => {
    const fixture = new Fixture();
    await sendCharge(fixture.split, { key: 'a1', hits: 5 });
    const retry = () =>
      groupWith({ ...ALL_OR_NOTHING, requestId: 'r' }, { key: 'a1' }, { key: 'b1', limit: 0 });
    for (let round = 0; round < 3; round += 1) {
      expect(formatReadings(await sendGroup(fixture.split, retry()))).toEqual(['5>5', '0>1']);
      expect(await fixture.counts('a1', 'b1')).toEqual(['5', '0']);
    }
  });

  test('is counted as lost if its store fails', async () => {
    const fixture = createFixtureWithoutB();
    const { charge: chargeInner } = fixture.a;
    fixture.a.charge = (groups, listener) => {
      chargeInner.call(fixture.a, groups, listener);
      fixture.a.setFailure(UNAVAILABLE);
    };
    const request = groupWith(ALL_OR_NOTHING, { key: 'a1', hits: 3 }, { key: 'b1' });
    await sendGroup(fixture.split, request);
    expect(fixture.split.rollbacks).toMatchObject({ refundedHits: 0, lostHits: 3 });
    expect(await fixture.counts('a1')).toEqual(['3']);
  });

  test.each<[string, ChargeOutcome | 'failed' | null]>([
    ['succeeds', null],
    ['fails', 'failed'],
    ['times out and is not applied', 'not-applied'],
    ['times out and is applied', 'applied'],
    ['has an unknown outcome', 'unknown'],
  ])('leaves an allowed request counted once if it %s', async (_, result) => {
    const fixture = createFixtureWithoutB();
    fixture.a.failsFor = ({ charges }) => charges.some(({ isRefund }) => isRefund);
    const outcome = new DeferredOutcome();
    fixture.a.failure = result && (result === 'failed' ? UNAVAILABLE : { ...TIMEOUT, outcome });
    const local = { hits: 3, failureMode: 'local' } as const;
    const request = groupWith(ALL_OR_NOTHING, { key: 'a1', ...local }, { key: 'b1', ...local });
    expect(readings(await sendGroups(fixture.guard, [request]))).toEqual([['0>3', '0>3']]);
    if (result === 'applied')
      await sendCharge(fixture.a.memory, { key: 'a1', hits: 3, isRefund: true });
    if (result !== null && result !== 'failed') outcome.resolve(result);
    fixture.b.setFailure(null);
    fixture.guard.replay.schedule();
    await expect.poll(() => fixture.guard.replay.entries).toBe(0);
    expect(await fixture.counts('a1', 'b1')).toEqual(['3', '3']);
  });

  const times: [string, number, number][] = [
    ['is sent in time', 100, 3],
    ['is dropped if the window may have ended', 500, 0],
    ['is dropped after the window', 1500, 0],
  ];
  test.each(times)('%s', async (_, tookMs, refundedHits) => {
    const fixture = new Fixture();
    const { charge: chargeInner } = fixture.b;
    fixture.b.charge = (groups, listener) => {
      fixture.clock += tookMs;
      chargeInner.call(fixture.b, groups, listener);
    };
    await fixture.send(
      ALL_OR_NOTHING,
      { key: 'a1', unit: Unit.SECOND, hits: 3 },
      { key: 'b1', limit: 0 },
    );
    const lostHits = 3 - refundedHits;
    expect(fixture.split.rollbacks).toMatchObject({ refundedHits, lostHits });
  });
});

describe('a split store', () => {
  test('is healthy while all stores are, and reports changes', () => {
    const fixture = new Fixture();
    const healthEvents: boolean[] = [];
    fixture.split.onHealth((isHealthy) => healthEvents.push(isHealthy));
    expect(fixture.split.isHealthy).toBe(true);
    fixture.a.setFailure(UNAVAILABLE);
    fixture.b.setFailure(UNAVAILABLE);
    fixture.a.setFailure(null);
    expect(fixture.split.isHealthy).toBe(false);
    fixture.b.setFailure(null);
    expect(healthEvents).toEqual([false, true]);
  });

  test('waits for all stores to start, and reports a failure', async () => {
    const fixture = new Fixture();
    await fixture.split.start();
    fixture.b.start = () => Promise.reject(new Error('no b'));
    await expect(fixture.split.start()).rejects.toThrow('no b');
    await fixture.split.close();
  });
});
