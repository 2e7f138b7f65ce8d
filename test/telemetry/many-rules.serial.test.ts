/** Rule metrics with many rules and frequent reloads. In a shared process, other files would distort the heap size. */
import { expect, test } from 'vitest';
import { renderRuleMetrics } from '../../src/service/monitoring/rule-page.ts';
import { measureMemoryBytes } from '../protocol/memory.ts';
import { countTurns } from '../support/runner/turn-counter.ts';
import { loadRules } from './loaded-rules.ts';
import { createTestTelemetry } from './test-telemetry.ts';

function createLimits(count: number, name: string): Record<string, string> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, index) => [`${name}-${index}`, '100/minute']),
  );
}

test('releases the memory of removed rules', async () => {
  const { telemetry } = createTestTelemetry();
  const used: number[] = [];
  const before = await measureMemoryBytes();
  for (let reload = 1; reload <= 25; reload += 1) {
    const set = await loadRules(telemetry, ['shop'], createLimits(2000, `key-${reload}`));
    for (const { rules } of set.domains.values()) {
      for (const { stats, tally } of rules) {
        stats.totalHits += 1;
        if (tally !== null) tally.within += 1;
      }
    }
    if (reload === 10 || reload === 25) used.push((await measureMemoryBytes()) - before);
  }
  const [early = 0, late] = used;
  expect(late).toBeLessThan(early * 1.2);
  // The current and the previous rule set.
  expect(await telemetry.page()).toContain('weir_metrics_series 4000\n');
});

test('exports 1,000 of 10,000 active rules and yields to the event loop throughout', async () => {
  const { telemetry } = createTestTelemetry();
  const domains = Array.from({ length: 100 }, (_, index) => `shop-${index}.example.com`);
  const set = await loadRules(telemetry, domains, createLimits(100, 'remote_address'));
  for (const { rules } of set.domains.values()) {
    for (const { tally } of rules) if (tally !== null) tally.within += 1;
  }
  const modes = { isGlobalShadowMode: false, isGlobalQuotaMode: false };
  telemetry.addSection((tags) =>
    renderRuleMetrics(telemetry.rules, { rulesMax: 1000, ...modes }, tags),
  );
  const readTurn = countTurns();
  const linesByTurn = new Map<number, number>();
  for await (const chunk of telemetry.renderPageChunks()) {
    const ruleLines = chunk.split('\n').filter((line) => line.startsWith('weir_rule_'));
    linesByTurn.set(readTurn(), (linesByTurn.get(readTurn()) ?? 0) + ruleLines.length);
    for (const line of ruleLines) expect(line.length).toBeLessThanOrEqual(400);
  }
  expect([...linesByTurn.values()].reduce((sum, lines) => sum + lines)).toBe(9000);
  expect(Math.max(...linesByTurn.values())).toBeLessThanOrEqual(300);
  expect(readTurn()).toBeGreaterThan(20);
  expect(await telemetry.page()).toContain('weir_metrics_rules_left_out 9000\n');
});
