import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../support/waiting.ts';
import { DECADE, startUsageReplica } from './fixture.ts';

test('a page of usage lets requests run whenever its time slice is over', {
  tags: 'slow',
}, async () => {
  const replica = await startUsageReplica(`  - { key: customer, rate_limit: { ${DECADE} } }`);
  const customers = await replica.addCustomers(120);
  // Every reading of the clock ends a slice.
  const readClock = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = vi
    .spyOn(performance, 'now')
    .mockImplementation(() => readClock() + (skippedMs += 2));
  const yields = vi.spyOn(globalThis, 'setImmediate');
  onTestFinished(async () => {
    const endMs = performance.now();
    yields.mockRestore();
    clock.mockRestore();
    // Later tests share the pacer, whose last slice ends in the skipped time.
    await until(readClock, (now) => now > endMs);
  });
  const { usages } = await replica.listPage({});
  expect(usages.map(({ descriptor }) => descriptor).toSorted()).toEqual(customers);
  // Each customer has a key to parse and a row to build.
  expect(yields.mock.calls.length).toBeGreaterThanOrEqual(2 * customers.length);
});
