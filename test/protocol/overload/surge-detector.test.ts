import { expect, test } from 'vitest';
import { OverloadController } from '../../../src/protocol/overload/overload-controller.ts';

/** Each phase is a rate in calls/s and a length in seconds. Returns the times of the surges, in ms. */
function listSurges(phases: readonly (readonly [rate: number, seconds: number])[]): number[] {
  const surges: number[] = [];
  let nowMs = 0;
  const overload = new OverloadController({
    isEnabled: false,
    onSurge: () => void surges.push(Math.round(nowMs)),
  });
  for (const [rate, seconds] of phases) {
    for (let call = 0; call < rate * seconds; call += 1) {
      nowMs += 1000 / rate;
      overload.poll(nowMs);
      overload.counters.streamsOpened += 1;
    }
  }
  return surges;
}

test('a light load is no surge', () => {
  expect(listSurges([[900, 30]])).toEqual([]);
});

test('a surge is reported within 40 ms, and only once however long it lasts', () => {
  const surges = listSurges([
    [10, 5],
    [2000, 30],
  ]);
  expect(surges).toHaveLength(1);
  expect(surges[0]).toBeGreaterThan(5000);
  expect(surges[0]).toBeLessThan(5040);
});

test.each([
  [9, 1],
  [11, 2],
])('two bursts that are %i s apart are %i surges', (lullSeconds, count) => {
  const burst = [5000, 0.1] as const;
  expect(listSurges([burst, [10, lullSeconds], burst])).toHaveLength(count);
});
