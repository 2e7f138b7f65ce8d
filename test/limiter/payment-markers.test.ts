import { expect, test } from 'vitest';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { PaymentMarkers } from '../../src/limiter/inference/payment-markers.ts';

const RULE = { descriptorPath: 'tokens' };
const CALLER = { request: { domain: 'pay' }, deadlineMs: 0 };

test('a zero-hit check restores a marker within 5 s after the store has lost it', () => {
  let now = 0;
  const createStore = () => new MemoryCounterStore({ now: () => now });
  let store = createStore();
  const createReplica = () =>
    new PaymentMarkers({
      store: { charge: (groups, listener) => store.charge(groups, listener) },
      monotonicNow: () => now,
      sharedKeyPrefix: '',
    });
  const checker = createReplica();
  const sendZeroHitCheck = (): void => {
    if (!checker.set('pay', RULE)) return;
    const write = checker.createWrite(CALLER, [RULE]);
    store.charge([write], { onComplete: () => checker.complete(write) });
  };
  const isKnownToNewReplica = (): boolean => {
    const replica = createReplica();
    replica.read(CALLER, [RULE], () => {});
    return replica.has('pay', RULE);
  };

  sendZeroHitCheck();
  expect(isKnownToNewReplica()).toBe(true);
  store = createStore();
  sendZeroHitCheck();
  expect(isKnownToNewReplica()).toBe(false);
  now += 5000;
  sendZeroHitCheck();
  expect(isKnownToNewReplica()).toBe(true);
});
