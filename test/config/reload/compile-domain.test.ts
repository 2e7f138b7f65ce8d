import { expect, test, vi } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import type { DescriptorConfig } from '../../../src/core/rules/limits-file.ts';
import * as pacer from '../../../src/runtime/pacer.ts';
import { countTurns } from '../../support/runner/turn-counter.ts';
import { buildLimitsFile } from '../build-limits-file.ts';
import { compileOptions } from '../support.ts';

const RULES = 40;
/** The simulated cost of one rule, so that a few rules fill a turn. */
const RULE_MS = 1;

function busyWait(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

test('yields to the event loop within a slice', async () => {
  const keys = Array.from({ length: RULES }, (_, i) => `k=v${i}`);
  const slice = parseLimits('f', buildLimitsFile('x', ...keys)).config?.descriptors ?? [];
  const readTurns = countTurns();
  const rules = await compileDomain('x', [encodeSlice(slice)], {
    ...compileOptions,
    bindStats: () => {
      busyWait(RULE_MS);
      return new RuleStats();
    },
  });
  expect(rules.ruleCount).toBe(RULES);
  // 40 ms of work in 4 ms turns. A slow machine only takes more turns.
  expect(readTurns()).toBeGreaterThanOrEqual(5);
});

test.each([1, 1200])(
  'with slices of %i descriptors, collects the young generation every 500, and yields no more than needed',
  async (sliceSize) => {
    const [rule] = parseLimits('f', buildLimitsFile('x', 'k')).config?.descriptors ?? [];
    const slices = Array.from({ length: 1200 / sliceSize }, (_slice, n) =>
      encodeSlice(
        Array.from({ length: sliceSize }, (_, i) => ({
          ...(rule as DescriptorConfig),
          value: `v${n + i}`,
        })),
      ),
    );
    let compiledCount = 0;
    const collectedAt: number[] = [];
    using pace = vi.spyOn(pacer, 'pace');
    const startedAt = performance.now();
    await compileDomain('x', slices, {
      ...compileOptions,
      bindStats: () => {
        compiledCount += 1;
        return new RuleStats();
      },
      runMinorGc: () => collectedAt.push(compiledCount),
    });
    expect(collectedAt).toEqual([500, 1000]);
    // Under load, each yield can cost a rest. One is due after each collection, and after each 4 ms.
    expect(pace.mock.calls.length).toBeGreaterThanOrEqual(2);
    expect(pace.mock.calls.length).toBeLessThanOrEqual(2 + (performance.now() - startedAt) / 4);
  },
);
