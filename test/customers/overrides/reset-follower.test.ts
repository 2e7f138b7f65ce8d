/** How a process updates the counts that it remembers when the override set announces a reset. */

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Check } from '../../../src/core/verdict/check.ts';
import { changeCount } from '../../../src/counters/groups.ts';
import { GuardedCounterStore } from '../../../src/counters/guarded/guarded-counter-store.ts';
import { viewLastReadings } from '../../../src/counters/guarded/last-readings.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { applyChange } from '../../../src/customers/overrides/apply-change.ts';
import {
  LOCKOUTS_LIFTED_KEY,
  NO_OVERRIDES,
} from '../../../src/customers/overrides/override-set.ts';
import { createResetFollower } from '../../../src/customers/overrides/reset-follower.ts';
import { OverLimitCache } from '../../../src/limiter/cache/over-limit-cache.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { monotonicNow } from '../../../src/runtime/clocks.ts';
import {
  createReplica,
  describeResult,
  SharedStore,
} from '../../limiter/lockouts/lockout-replica.ts';
import { testDescriptor } from '../../support/rules.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';

const DAY_MS = 86_400_000;
const USERS = Array.from({ length: 30 }, (_, index) => `user${index}`);

beforeEach(() => {
  vi.useFakeTimers({ now: Date.UTC(2130, 0), toFake: ['Date'] });
});
afterEach(() => {
  vi.useRealTimers();
});

/** Fails the keys of one server. */
class ShardedStore extends SharedStore {
  failingKey = /^$/;
  reads = 0;

  override charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const failed = groups.filter(({ charges }) =>
      charges.some(({ key }) => this.failingKey.test(key)),
    );
    for (const group of failed) group.failure = { code: 'unavailable', text: 'down' };
    this.reads += groups.filter(({ isBackground }) => isBackground).length;
    super.charge(
      groups.filter((group) => !failed.includes(group)),
      { onComplete: () => listener.onComplete(groups) },
    );
  }
}

function createFollower(hasCache: boolean, pause = async (_ms: number) => true) {
  const shared = new ShardedStore();
  const local = { store: new MemoryCounterStore({ now: Date.now }), replicas: 1, now: Date.now };
  const store = closeAfterTest(
    new GuardedCounterStore({ inner: shared, local, monotonic: Date.now }),
  );
  const overLimitCache = hasCache ? new OverLimitCache(100_000) : null;
  const { world } = createReplica(
    shared,
    'unit: day, requests_per_unit: 3',
    'on_store_failure: local',
    { store, overLimitCache, monotonicNow },
  );
  const onLift = vi.fn();
  const follow = createResetFollower({
    store,
    overLimitCache,
    lastReadings: viewLastReadings(local.store, { mayBeForcedLocal: () => false }),
    lockouts: world.limiter.lockouts,
    onLift,
    pause,
  });
  let set = NO_OVERRIDES;
  const announce = (key: string, lengthMs = DAY_MS): void => {
    const counters = [{ key, untilMs: Date.now() + lengthMs, lengthMs }];
    set = applyChange(set, { kind: 'credit', counters }, { ruleSet: null, now: Date.now() });
  };
  return {
    shared,
    world,
    onLift,
    announce,
    poll: () => follow(set.credits),
    /** Sends 4 requests, which exceeds the limit. */
    countAllowed: (user: string) =>
      [1, 2, 3, 4].filter(() => describeResult(world.ask(`user=${user}`)) === 'OK').length,
    credit: (user: string, hits = 4): void => {
      const check = world.rules.domains
        .get('d')
        ?.matchEach(testDescriptor(`user=${user}`))[0] as Check;
      changeCount(shared, check, check.limit, -hits);
      announce(check.key);
    },
    /** The other credits expire at once, which must not hide that earlier ones were evicted. */
    evictCredits: (): void => {
      for (let index = 0; index < 100; index += 1) announce(`other${index}`, 0);
    },
  };
}

test.each([
  ['short', 'ann'],
  ['shortened', 'a'.repeat(300)],
])('a credit to a %s key rereads only that counter, once', async (_, user) => {
  const { shared, countAllowed, credit, poll } = createFollower(false);
  for (const name of [user, ...USERS]) countAllowed(name);
  credit(user, 3);
  shared.reads = 0;
  await poll();
  await poll();
  expect(shared.reads).toBe(1);
  shared.isDown = true;
  expect([user, 'user0'].map(countAllowed)).toEqual([2, 0]);
});

test('a second, identical reset is applied too', async () => {
  const { shared, countAllowed, credit, poll } = createFollower(false);
  for (let resets = 0; resets < 2; resets += 1) {
    countAllowed('ann');
    credit('ann');
    await poll();
  }
  shared.isDown = true;
  expect(countAllowed('ann')).toBe(3);
});

test.each([
  ['over-limit cache', true],
  ['local fallback', false],
])('a credit that was evicted before the next poll still reaches the %s', async (_, hasCache) => {
  const { shared, countAllowed, credit, evictCredits, announce, poll } = createFollower(hasCache);
  for (const user of USERS) countAllowed(user);
  credit('user17');
  evictCredits();
  await poll();
  shared.reads = 0;
  announce('one more');
  await poll();
  expect(shared.reads).toBe(0);
  shared.isDown = !hasCache;
  expect(USERS.filter((user) => countAllowed(user) > 0)).toEqual(['user17']);
});

test('a failed server delays only its own counters', async () => {
  const allowedAtRetry: number[][] = [];
  const { shared, countAllowed, credit, evictCredits, poll } = createFollower(true, async (ms) => {
    if (ms < 1000) return true;
    allowedAtRetry.push(['user0', 'user29'].map(countAllowed));
    shared.failingKey = /^$/;
    return true;
  });
  for (const user of USERS) countAllowed(user);
  for (const user of ['user0', 'user29']) credit(user);
  evictCredits();
  shared.failingKey = /user0/;
  await poll();
  expect([allowedAtRetry, countAllowed('user0')]).toEqual([[[0, 3]], 3]);
});

test('a mass reset reaches the cache during a long scan of the fallback', async () => {
  const allowed: number[] = [];
  let batches = 0;
  const { world, countAllowed, credit, evictCredits, poll } = createFollower(true, async () => {
    batches += 1;
    if (batches === 2) allowed.push(countAllowed('ann'));
    if (batches > 1) return true;
    credit('ann');
    evictCredits();
    await poll();
    return true;
  });
  for (const user of USERS) world.ask(`user=${user}`);
  countAllowed('ann');
  evictCredits();
  await poll();
  expect(allowed).toEqual([3]);
});

test('a reply from before the reset is not cached', async () => {
  const { shared, world, countAllowed, credit, poll } = createFollower(true);
  const [check] = world.rules.domains.get('d')?.matchEach(testDescriptor('user=ann')) ?? [];
  credit('ann');
  await poll();
  // To the cache, this looks like a charge that Redis applied before the reset.
  countAllowed('ann');
  changeCount(shared, check as Check, (check as Check).limit, -4);
  expect(countAllowed('ann')).toBe(3);
});

test('a reread does not restore an entry that was evicted meanwhile', () => {
  const cache = new OverLimitCache(100_000);
  cache.lower('ann', 6);
  expect(cache.entryCount).toBe(0);
});

test('later credits do not evict the announcement of a lift', async () => {
  const { onLift, announce, evictCredits, poll } = createFollower(false);
  announce(LOCKOUTS_LIFTED_KEY);
  evictCredits();
  await poll();
  await poll();
  expect(onLift).toHaveBeenCalledTimes(1);
  announce(LOCKOUTS_LIFTED_KEY);
  await poll();
  expect(onLift).toHaveBeenCalledTimes(2);
});
