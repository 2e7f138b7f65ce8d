import { expect, test } from 'vitest';
import { NOOP_LISTENER } from '../../src/check/limits/test-runner.ts';
import { StepRunner, type Steps } from '../../src/limiter/steps.ts';
import { group } from '../contract/charges.ts';
import { SharedStore } from './lockouts/lockout-replica.ts';

test('two calls are sent together, and the steps continue after both replies', () => {
  const store = new SharedStore();
  store.queue = [];
  const [first, second] = [group({ key: 'a', hits: 1 }), group({ key: 'b', hits: 2 })];
  let counts: unknown = null;
  function* readBoth(): Steps {
    yield { first: [first], second: [second] };
    counts = [first, second].map(({ charges }) => charges[0]?.after);
  }
  new StepRunner(readBoth(), store, NOOP_LISTENER).run();
  expect(store.calls).toBe(2);
  store.queue.pop()?.();
  expect(counts).toBeNull();
  store.queue.pop()?.();
  expect(counts).toEqual([1, 2]);
});
