/**
 * Compares the limiter on each kind of store with a simple model, using random reads, payments, refunds and limits.
 * `ORACLE_REQUESTS` sets the number of requests.
 */
import { expect, test } from 'vitest';
import type { LimitConfig } from '../../src/core/rules/limits-file.ts';
import { Unit } from '../../src/core/rules/unit.ts';
import type { Check } from '../../src/core/verdict/check.ts';
import { exceedsLimit } from '../../src/core/verdict/evaluate.ts';
import type { RateLimitResponse } from '../../src/core/verdict/response.ts';
import { createInternalCharge, createInternalGroup } from '../../src/counters/groups.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { SplitCounterStore } from '../../src/counters/split/split-counter-store.ts';
import type { CounterStore } from '../../src/limiter/counter-store.ts';
import { sendGroups } from '../contract/charges.ts';
import { CLUSTER_MODES, startStoreInMode } from '../counters/redis/cluster/fixture.ts';
import { createTimedStore } from '../counters/redis/timed-script.ts';
import { createDice, type Dice } from '../support/dice.ts';
import { describeWithMovedClock } from '../support/programs.ts';
import { startFakeClockCluster, startFakeClockRedis } from '../support/redis/fake-clock-redis.ts';
import { connectRedis } from '../support/redis/redis-access.ts';
import { type TestDescriptor, testDescriptor, testLimit } from '../support/rules.ts';
import { deriveSeed } from '../support/seeded.ts';
import { type LimitResult, type ModelLimit, type ModelRule, Oracle } from './oracle.ts';
import { createWorld, type World } from './world.ts';

const REQUESTS = Number(process.env['ORACLE_REQUESTS'] ?? 3000);
/** Requests per rule set. */
const ROUND_REQUESTS = 100;
const START = Date.UTC(2100, 0);
const KINDS = ['fixed', 'fixed', 'sliding_window', 'token_bucket', 'concurrent'] as const;
const UNITS = [
  [Unit.MINUTE, 60_000],
  [Unit.HOUR, 3_600_000],
] as const;

function randomLimit(random: Dice, kind: ModelLimit['kind']): ModelLimit & { unit: Unit } {
  const requests = 1 + random(20);
  const [unit, lengthMs] = UNITS[random(2)] as (typeof UNITS)[number];
  const capacity = kind === 'token_bucket' ? 1 + random(20) : requests;
  const lockoutMs = kind !== 'concurrent' && random(5) === 0 ? 1000 * (1 + random(150)) : 0;
  return { kind, requests, capacity, unit, lengthMs, lockoutMs, isShadow: random(6) === 0 };
}

function randomRule(random: Dice): ModelRule & { readonly limits: readonly { unit: Unit }[] } {
  const limits = Array.from({ length: random(4) === 0 ? 1 + random(3) : 1 }, () =>
    randomLimit(random, KINDS[random(KINDS.length)] as ModelLimit['kind']),
  );
  return { limits, countsRejected: random(8) === 0 };
}

/** Converts a model rule to its limits file form. */
function toDescriptor({ limits, countsRejected }: ModelRule, key: string): TestDescriptor {
  const [limit, ...additionalLimits] = limits.map((model, index): LimitConfig => {
    const { kind, requests, capacity, lengthMs, isShadow, lockoutMs } = model;
    return testLimit({
      requestsPerUnit: requests,
      label: `l${index}`,
      ...(isShadow && { isShadow }),
      ...(lockoutMs > 0 && { blockMs: lockoutMs, displayLines: [] }),
      ...(kind === 'concurrent' && { expiresMs: lengthMs, unit: Unit.UNKNOWN }),
      ...(kind !== 'concurrent' && { unit: (model as typeof model & { unit: Unit }).unit }),
      ...(kind === 'token_bucket' && { burst: capacity }),
      ...((kind === 'token_bucket' || kind === 'sliding_window') && { algorithm: kind }),
    });
  });
  return { key, limit: limit as LimitConfig, additionalLimits, countsRejected };
}

/** Returns the result of each limit in the model's form. */
function toResults(
  answer: RateLimitResponse & { readonly checks?: readonly Check[] },
): LimitResult[] {
  return (answer.checks ?? []).map((check) => (exceedsLimit(check) ? 'over' : check.remaining));
}

async function compare(seed: number, createStore: StoreFactory) {
  const random = createDice(seed);
  const isAllOrNothing = random(4) === 0;
  const rules = Array.from({ length: 4 }, () => randomRule(random));
  const oracle = new Oracle(isAllOrNothing);
  const clock = { now: () => 0 };
  const world: World = createWorld(
    rules.map((rule, index) => ({
      ...toDescriptor(rule, `k${index}`),
      ...(isAllOrNothing && { isAllOrNothing: true as const }),
    })),
    { store: createStore(() => clock.now()) },
  );
  clock.now = () => world.clock;
  world.clock = START;
  for (let sent = 0; sent < ROUND_REQUESTS; sent += 1) {
    world.clock += random(3) === 0 ? random(40_000) : random(100);
    // Each key appears at most once. The store contract covers two charges to one counter.
    const keys = [0, 1, 2, 3].filter(() => random(3) === 0);
    const descriptors = (keys.length === 0 ? [random(4)] : keys).map((key) => ({
      key,
      rule: rules[key] as ModelRule,
      value: 'ab'[random(2)] as string,
      hits: [null, null, 0, 1, random(8), random(40)][random(6)] as number | null,
      isRefund: random(6) === 0,
    }));
    const request = descriptors.map(({ key, value, hits, isRefund }) =>
      testDescriptor(`k${key}=${value}`, {
        ...(hits !== null && { hitsAddend: hits }),
        isNegativeHits: isRefund,
      }),
    );
    const expected = oracle.decide(descriptors, world.clock);
    // oxlint-disable-next-line no-await-in-loop
    const answer = await world.askLater('', { descriptors: request });
    const context = `seed ${seed}, request ${sent}: ${JSON.stringify(descriptors)}`;
    expect(toResults(answer as RateLimitResponse), context).toEqual(expected);
  }
}

/** Distributes counters over two stores. */
function createSplitStore(clock: () => number): SplitCounterStore {
  const stores = [1, 2].map(() => new MemoryCounterStore({ now: clock }));
  const selectShard = ({ key }: { key: string }) => key.length % 2;
  return new SplitCounterStore({ name: 'split', stores, selectShard, monotonic: clock });
}

type StoreFactory = (clock: () => number) => Pick<CounterStore, 'charge'>;

async function compareAll(
  createStore: StoreFactory,
  reset: () => Promise<unknown> = async () => null,
  requests = REQUESTS,
) {
  for (let seed = 1; seed <= requests / ROUND_REQUESTS; seed += 1) {
    // oxlint-disable-next-line no-await-in-loop
    await reset();
    // oxlint-disable-next-line no-await-in-loop
    await compare(deriveSeed(seed), createStore);
  }
}

test.each<[string, StoreFactory]>([
  ['memory', (clock) => new MemoryCounterStore({ now: clock })],
  ['two stores', createSplitStore],
])('agrees with the model: %s', (_, createStore) => compareAll(createStore));

describeWithMovedClock('Redis', (faketime) => {
  test('agrees with the model in a Redis with a simulated clock', async () => {
    await using moved = await startFakeClockRedis(faketime, START);
    const redis = connectRedis(moved.server.port);
    const createStore: StoreFactory = (clock) => {
      const store = createTimedStore(redis, clock);
      return {
        charge: (groups, listener) => {
          moved.moveTo(clock());
          store.charge(groups, listener);
        },
      };
    };
    // The simulated clock makes Redis read a file several times per command.
    await compareAll(createStore, () => redis.flushall(), REQUESTS / 4);
  });

  test.each(CLUSTER_MODES)(
    'agrees with the model in a cluster with one call per %s',
    async (mode) => {
      await using moved = await startFakeClockCluster(faketime, START);
      // The store's clock advances only with the simulated one, so a stall cannot make a call or a rollback late.
      let [wall, elapsed] = [START, 0];
      const options = { monotonic: () => elapsed, timeoutMs: 60_000, silenceMaxMs: 60_000 };
      await using fixture = await startStoreInMode(moved.server, mode, options);
      const createStore: StoreFactory = (clock) => ({
        charge: (groups, listener) => {
          elapsed += Math.max(0, clock() - wall);
          wall = clock();
          moved.moveTo(wall);
          void sendGroups(fixture.cluster, [...groups]).then(async () => {
            // Rollbacks follow the response. A read of the same counters completes after them.
            const reads = groups.flatMap(({ charges }) =>
              charges.map((charge) => createInternalCharge(charge, charge.limit, 0)),
            );
            await sendGroups(fixture.cluster, [createInternalGroup(reads)]);
            listener.onComplete(groups);
          });
        },
      });
      const flush = () => Promise.all(moved.server.nodes().map((node) => node.call('FLUSHALL')));
      await compareAll(createStore, flush, REQUESTS / 10);
    },
  );
});
