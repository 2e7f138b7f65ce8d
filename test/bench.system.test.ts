/** Tests the benchmark's options and report. bench.extended.test.ts runs its rows. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MEASURED_COSTS } from '../src/cli/plan/measured-costs.ts';
import { deriveCosts, predict } from './bench/plan-model.ts';
import { formatReport } from './bench/report.ts';
import { LOAD_ROWS, type Results } from './bench/rows.ts';
import { parsePeer } from './bench/running-peer.ts';

test.each([
  ['8081', 'expected HOST:PORT'],
  ['localhost:99999', 'expected HOST:PORT'],
  ['localhost:8081,x', 'expected HOST:PORT'],
  ['localhost:8081,999999999', 'no process has the PID 999999999'],
])('rejects --peer %s', (text, message) => {
  expect(() => parsePeer(text)).toThrow(message);
});

test('compares with the baseline round by round', () => {
  const weir = [11, 40, 30].map((serviceUs) => ({ serviceUs }));
  const baseline = [10, 20, 30].map((serviceUs) => ({ serviceUs }));
  expect(formatReport({ saturation: { weir, baseline, twin: baseline } })).toContain(
    '| Saturation | 1.10 (1.00 to 2.00) | 1.00 (1.00 to 1.00) |',
  );
  const idle = { weir: [{ idlePercent: 0.42 }], baseline: [{ idlePercent: 0.4 }] };
  expect(formatReport({ idle })).toContain('| Idle | 1.05');
});

test('reports the rate and the range of a surge', () => {
  const weir = [4, 0, 27].map((letThroughPercent) => ({ capacity: 60_000, letThroughPercent }));
  const report = formatReport({ 'surge-new': { weir }, 'surge-new-third': { weir } });
  expect(report).toContain('| New replica | 12.0 | 4.0 (0.0 to 27) |');
  expect(report).toContain('| New replica, at a third of the capacity | 20 | 4.0 (0.0 to 27) |');
});

test('names a column that does not keep up with the mesh', () => {
  const mesh = { floor: [{ countedPerSecond: 14_900 }], peer: [{ countedPerSecond: 1200 }] };
  expect(formatReport({ mesh }).split('Checks:')[1]?.trim()).toBe(
    '- Row mesh, column peer reached only 1,200 requests/s.',
  );
});

test('recovers the unit costs from rows that follow the model', () => {
  const cpu = { requestUs: 4, descriptorUs: 3, clusterDescriptorUs: 2, socketUs: 30 };
  const wakes = { wakeUs: 500, wakeCoresMax: 0.2, redisWakeUs: 120, redisWakeCoresMax: 0.05 };
  const costs = { ...MEASURED_COSTS, ...cpu, ...wakes, redisCallUs: 15, redisCounterUs: 2 };
  const results: Results = {};
  for (const row of LOAD_ROWS) {
    const { id, load } = row;
    const countedPerSecond = load.kind === 'rate' ? load.perSecond : 15_000;
    const figures = predict(row, { [id]: { weir: [{ countedPerSecond }] } }, costs);
    results[id] = { weir: [{ ...figures, countedPerSecond }] };
  }
  expect(deriveCosts(results)).toEqual(costs);
});

test('the performance page has the tables that the benchmark prints', () => {
  const page = readFileSync(new URL('../docs/reference/performance.md', import.meta.url), 'utf8');
  const listTitles = (text: string): string[] => text.match(/^\| [^|]+/gm) ?? [];
  const steps = { Import: [], 'Start from Redis': [], 'Start from a snapshot': [] };
  const [tables = ''] = formatReport({ customers: steps }).split('Measured / estimated');
  const [benchmarked = ''] = page.split('## Method');
  expect(listTitles(benchmarked)).toEqual(listTitles(tables));
});
