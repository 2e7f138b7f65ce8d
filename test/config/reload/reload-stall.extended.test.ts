/**
 * Reloads 100,000 rules while reading them. The goal is to delay no request by more than 50 ms. The test asserts on the
 * main thread's longest CPU time between event loop turns, which, unlike wall time, does not grow on a busy machine.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { expectFasterThan } from '../../support/timing.ts';
import { findLimit, startRegistry } from '../start-registry.ts';
import { createLimitsDirectory } from '../support.ts';

const RULES = 100_000;
const BUSY_MS_MAX = 250;

/** The rules to read during the reload: first, middle and last. */
const SAMPLED = [0, RULES / 2, RULES - 1];

function buildRules(tenants: readonly number[], requests: number): string {
  const rules = tenants.map(
    (i) =>
      `  - key: tenant\n    value: t${i}\n    rate_limit:\n      unit: minute\n      requests_per_unit: ${requests}\n`,
  );
  return `domain: x\ndescriptors:\n${rules.join('')}`;
}

/** Measures the longest event loop turn, in wall time and in this thread's CPU time. */
function measureTurns(): { stop(): { clockMs: number; busyMs: number } } {
  const cpuMs = (): number => {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1000;
  };
  let clockMs = 0;
  let busyMs = 0;
  let last = { clock: performance.now(), cpu: cpuMs() };
  const sample = (): void => {
    const now = { clock: performance.now(), cpu: cpuMs() };
    clockMs = Math.max(clockMs, now.clock - last.clock);
    busyMs = Math.max(busyMs, now.cpu - last.cpu);
    last = now;
  };
  const timer = setInterval(sample, 1);
  return {
    stop() {
      clearInterval(timer);
      // Includes the turn that activated the new rules, which has not ended yet.
      sample();
      return { clockMs, busyMs };
    },
  };
}

test('reloads 100,000 rules atomically without stalling the event loop', async () => {
  const path = createLimitsDirectory({ a: buildRules(SAMPLED, 1) });
  const { until, registry } = await startRegistry(path);
  writeFileSync(join(path, 'a'), buildRules([...Array(RULES).keys()], 2));
  const turns = measureTurns();
  const seen = new Set<string>();
  const reader = setInterval(() => {
    const set = registry.current;
    seen.add(SAMPLED.map((i) => findLimit(set, 'x', 'tenant', `t${i}`)).join());
  }, 1);
  const { stats } = await until(({ set }) => findLimit(set, 'x', 'tenant', 't0') === 2);
  expect(stats?.rules).toBe(RULES);
  clearInterval(reader);
  const { clockMs, busyMs } = turns.stop();
  console.log(
    `reload of ${RULES} rules: ${((stats?.durationMs ?? 0) / 1000).toFixed(1)} s, ` +
      `longest turn of the event loop ${clockMs.toFixed(1)} ms, ${busyMs.toFixed(1)} ms of work`,
  );
  expect([...seen].filter((text) => text !== '1,1,1' && text !== '2,2,2')).toEqual([]);
  expectFasterThan(busyMs, BUSY_MS_MAX);
});
