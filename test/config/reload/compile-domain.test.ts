import { expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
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

test('collects the young generation every 500 descriptors', { tags: 'slow' }, async () => {
  const keys = Array.from({ length: 1200 }, (_, i) => `k=v${i}`);
  const slice = parseLimits('f', buildLimitsFile('x', ...keys)).config?.descriptors ?? [];
  let compiledCount = 0;
  const collectedAt: number[] = [];
  await compileDomain('x', [encodeSlice(slice)], {
    ...compileOptions,
    bindStats: () => {
      compiledCount += 1;
      return new RuleStats();
    },
    runMinorGc: () => collectedAt.push(compiledCount),
  });
  expect(collectedAt).toEqual([500, 1000]);
});
