/** Two replicas prepay a counter in a real Redis. */
// @module-tag slow
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import type { Charge, ChargeGroup, CounterStore } from '../../../src/limiter/counter-store.ts';
import { PrepaidCounterStore } from '../../../src/quota/prepaid/prepaid-counter-store.ts';
import { group, sendCharge, sendGroups } from '../../contract/charges.ts';
import { buildStore, startFixture } from '../../counters/redis/fixture.ts';

const LIMIT = 30_000;
const HOT = { key: 'hot', unit: Unit.WEEK, limit: LIMIT } as const;
/** Concurrent requests per replica. */
const CONCURRENCY = 50;

async function connect(port: number): Promise<RedisCounterStore> {
  const { store } = buildStore(port);
  await store.start();
  return store;
}

function createPrepaidStore(inner: CounterStore): PrepaidCounterStore {
  const monotonic = (): number => performance.now();
  return new PrepaidCounterStore({ inner, monotonic, hitsPerSecond: 100, keysMax: 10 });
}

/** Charges slowly until the counter is prepaid. Returns the number allowed. */
async function promote(store: PrepaidCounterStore): Promise<number> {
  let admitted = 0;
  while (store.keyCount === 0) {
    // The other replica may have exhausted the limit by now.
    if (isAdmitted(await sendGroups(store, [group(HOT)]))) admitted += 1;
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  return admitted;
}

function isAdmitted([settled]: readonly ChargeGroup[]): boolean {
  const { after } = (settled as ChargeGroup).charges[0] as Charge;
  return settled?.failure === null && after <= LIMIT;
}

/** Charges until requests are consistently rejected. Returns the number allowed. */
async function exhaust(store: PrepaidCounterStore): Promise<number> {
  let admitted = await promote(store);
  for (let rejected = 0; rejected < 5 * CONCURRENCY;) {
    const results = await Promise.all(
      Array.from({ length: CONCURRENCY }, () => sendGroups(store, [group(HOT)])),
    );
    for (const groups of results) {
      if (isAdmitted(groups)) admitted += 1;
      else rejected += 1;
    }
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  return admitted;
}

test('two replicas allow nearly the whole limit and never more, partly from memory', async () => {
  await using fixture = await startFixture();
  const other = await connect(fixture.server.port);
  const stores = [createPrepaidStore(fixture.store), createPrepaidStore(other)];
  for (const store of stores) await store.start();
  const admitted = await Promise.all(stores.map((store) => exhaust(store)));
  const sum = admitted.reduce((all, count) => all + count, 0);
  const spent = stores.reduce((all, { counts }) => all + counts.spentHits, 0);
  expect(sum).toBeLessThanOrEqual(LIMIT);
  expect(sum).toBeGreaterThanOrEqual(LIMIT * 0.99);
  expect(spent).toBeGreaterThan(0);
  await stores[1]?.close();
  await stores[0]?.close();
});

test('closing refunds the unspent hits and leaves the exact count', async () => {
  await using fixture = await startFixture();
  const store = createPrepaidStore(fixture.store);
  await store.start();
  let requested = 0;
  while (store.counts.spentHits < 100) {
    await Promise.all(
      Array.from({ length: 20 }, () => sendGroups(store, [group({ ...HOT, limit: 1e9 })])),
    );
    requested += 20;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  const key = { ...HOT, hits: 0 };
  expect(await sendCharge(fixture.store, key)).not.toBe(`${requested}>${requested}`);
  const observer = await connect(fixture.server.port);
  await store.close();
  expect(await sendCharge(observer, key)).toBe(`${requested}>${requested}`);
  await observer.close();
});
