/** How the circuit breakers distinguish a healthy store from a failing one, and from local delays. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { IGNORE_RESULT } from '../../../src/counters/groups.ts';
import type {
  CircuitBreakerStore,
  CircuitBreakerStoreOptions,
} from '../../../src/counters/guarded/circuit-breaker-store.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { chargeSync, group, sendGroups } from '../../contract/charges.ts';
import { createBreakerStore } from './create-guard.ts';
import { FailingStore, UNAVAILABLE } from './failing-store.ts';
import { HeldStore } from './held-store.ts';

const HEALTH_CHECK_INTERVAL_MS = 250;
const SLOW_MS = 10;

/** Serves reads and fails writes, like a Redis that was demoted to a replica. */
class ReadOnlyStore extends FailingStore {
  readonly keys: string[] = [];

  override charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    const isWrite = groups.some(({ charges }) => charges.some(({ hits }) => hits > 0));
    this.keys.push(...groups.flatMap(({ charges }) => charges.map(({ key }) => key)));
    if (isWrite) super.charge(groups, listener);
    else this.memory.charge(groups, listener);
  }

  override get isHealthy(): boolean {
    return true;
  }
}

let clock = 0;

function createStore(
  inner: FailingStore,
  options: Partial<CircuitBreakerStoreOptions> = {},
): CircuitBreakerStore {
  const breaker = { slowMs: SLOW_MS };
  const breakers = { check: breaker, refund: breaker, peek: breaker };
  return createBreakerStore(inner, { monotonic: () => clock, breakers, ...options });
}

async function tripBreaker(store: CircuitBreakerStore, inner: FailingStore): Promise<void> {
  inner.failure = { code: 'unavailable', text: 'READONLY' };
  for (let failures = 0; failures < 5; failures += 1) {
    await sendGroups(store, [group({ key: 'k' })]);
    clock += 1;
  }
}

beforeEach(() => {
  clock = 0;
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
});
afterEach(() => {
  vi.useRealTimers();
});

test('treats a read-only store as unhealthy', async () => {
  const inner = new ReadOnlyStore(() => 0);
  const store = createStore(inner);
  await tripBreaker(store, inner);
  vi.advanceTimersByTime(HEALTH_CHECK_INTERVAL_MS);
  expect(store.getBreakerState('check')).toMatchObject({ kind: 'open', reason: 'failures-in-row' });
  inner.failure = null;
  vi.advanceTimersByTime(HEALTH_CHECK_INTERVAL_MS);
  expect(store.getBreakerState('check').kind).toBe('ramping');
});

test('prefixes the health check key, so that ACLs allow it', async () => {
  const inner = new ReadOnlyStore(() => 0);
  const store = createStore(inner, { keyPrefix: 'shop:' });
  await tripBreaker(store, inner);
  inner.keys.length = 0;
  vi.advanceTimersByTime(HEALTH_CHECK_INTERVAL_MS);
  expect(inner.keys).toEqual(['shop:weir:health']);
});

test.each([
  ['slow replies reopen a ramping breaker', false, 'open'],
  ['replies delayed by a local stall do not reopen it', true, 'ramping'],
] as const)('%s', async (_name, isLocalStall, expected) => {
  const inner = new FailingStore(() => 0);
  let wasStalled = false;
  const store = createStore(inner, { wasStalledSince: () => wasStalled });
  await tripBreaker(store, inner);
  clock += 1000;
  inner.setFailure(null);
  for (let probes = 0; probes < 3; probes += 1) await sendGroups(store, [group({ key: 'k' })]);
  expect(store.getBreakerState('check').kind).toBe('ramping');
  wasStalled = isLocalStall;
  inner.charge = (groups, listener) => {
    clock += SLOW_MS + 1;
    inner.memory.charge(groups, listener);
  };
  for (let calls = 0; calls < 20; calls += 1) await sendGroups(store, [group({ key: 'k' })]);
  expect(store.getBreakerState('check').kind).toBe(expected);
});

test('sends one health check at a time to a slow store', async () => {
  const inner = new FailingStore(() => 0);
  const store = createStore(inner);
  await tripBreaker(store, inner);
  inner.setFailure(null);
  let calls = 0;
  inner.charge = () => {
    calls += 1;
  };
  vi.advanceTimersByTime(10 * HEALTH_CHECK_INTERVAL_MS);
  expect(calls).toBe(1);
});

test.each<[string, Partial<CircuitBreakerStoreOptions>, string, string]>([
  ['one server fails part of', {}, 'ab', 'open'],
  ['several servers fail part of', { isMultiServer: true }, 'ab', 'closed'],
  ['several servers fail', { isMultiServer: true, isAnyServing: () => false }, 'a', 'open'],
  [
    'one server works but others fail',
    { isMultiServer: true, isAnyServing: () => true },
    'a',
    'closed',
  ],
])('if %s each call', (_, options, keys, state) => {
  const inner = new FailingStore(() => 0);
  const store = createStore(inner, options);
  inner.failure = UNAVAILABLE;
  inner.failsFor = ({ charges }) => charges[0]?.key === 'a';
  for (clock = 0; clock < 5; clock += 1)
    store.charge(
      Array.from(keys, (key) => group({ key })),
      IGNORE_RESULT,
    );
  expect(store.getBreakerState('check').kind).toBe(state);
});

test.each([1, 16])(
  'recovers twice without traffic, by health checks of %i keys',
  async (keyCount) => {
    const inner = new HeldStore(() => 0);
    Object.defineProperty(inner, 'isHealthy', { value: true });
    let [starts, isServing] = [0, false];
    const store = createStore(inner, {
      ...(keyCount > 1 && { isMultiServer: true }),
      onCallStart: () => (starts += 1),
      isAnyServing: () => isServing,
      // A stall excuses only calls that failed or were slow.
      wasStalledSince: () => isServing,
    });
    const poll = (elapsedMs: number): [state: string, calls: number] => {
      clock += elapsedMs;
      inner.received.length = 0;
      vi.advanceTimersByTime(HEALTH_CHECK_INTERVAL_MS);
      return [store.getBreakerState('check').kind, inner.received.length];
    };
    for (const outages of [1, 2]) {
      [isServing, inner.failsFor] = [false, () => true];
      await tripBreaker(store, inner);
      expect(poll(1000), 'a failed probe').toEqual(['open', 1]);
      const checks = inner.received.flat();
      expect(new Set(checks.map(({ charges }) => charges[0]?.key)).size).toBe(keyCount);
      expect(checks[0]?.deadlineMs).toBe(0);

      [isServing, inner.failsFor] = [true, ({ charges }) => charges[0]?.key !== 'weir:health'];
      expect(poll(1), 'a health check and three probes').toEqual(['ramping', 4]);
      expect([poll(1000)[0], vi.getTimerCount()]).toEqual(['closed', 0]);
      expect(store.openCounts).toEqual({ check: outages, refund: 0, peek: 0 });
    }
    expect(starts).toBe(inner.calls);
  },
);

test('sends only background calls to a disconnected store whose breaker is open', async () => {
  const inner = new FailingStore(() => 0);
  const store = createStore(inner);
  await tripBreaker(store, inner);
  inner.setFailure(UNAVAILABLE);
  inner.calls = 0;
  vi.advanceTimersByTime(HEALTH_CHECK_INTERVAL_MS);
  chargeSync(store, { key: 'k' });
  expect(inner.calls).toBe(0);
  await sendGroups(store, [{ ...group({ key: 'k' }), isBackground: true }]);
  expect(inner.calls).toBe(1);
});

test('starts no health checks once it is closed', async () => {
  const inner = new FailingStore(() => 0);
  const store = createStore(inner);
  await tripBreaker(store, inner);
  await store.close();
  inner.setFailure(null);
  expect(vi.getTimerCount()).toBe(0);
});
