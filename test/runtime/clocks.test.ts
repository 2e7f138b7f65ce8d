import { expect, it } from 'vitest';
import { TurnClock } from '../../src/runtime/clocks.ts';

it('caches the time for one turn and reads it again in the next', async () => {
  let reads = 0;
  const clock = new TurnClock(() => {
    reads += 1;
    return reads * 10;
  });
  expect([clock.now(), clock.now(), reads]).toEqual([10, 10, 1]);
  await Promise.resolve();
  expect([clock.now(), clock.now(), reads]).toEqual([20, 20, 2]);
});
