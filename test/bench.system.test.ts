/** Tests of the benchmark code. They check results, never timings. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { MEASURED_COSTS } from '../src/cli/measured-costs.ts';
import { measureLoads } from './bench/measure.ts';
import { deriveCosts, predict } from './bench/plan-model.ts';
import { BARE, type Programs } from './bench/programs.ts';
import { formatReport } from './bench/report.ts';
import { LOAD_ROWS, type Results } from './bench/rows.ts';
import { SERVICE_MAIN } from './support/service.ts';

describe('a row', { skip: process.platform !== 'linux' }, () => {
  const command = [process.execPath, SERVICE_MAIN];

  async function measure(id: string, programs: Programs) {
    const results: Results = {};
    const failures: string[] = [];
    const rows = LOAD_ROWS.filter((row) => row.id === id);
    await measureLoads(rows, {
      programs,
      rounds: 1,
      roundMs: 20,
      values: 100,
      onResults: (finished) => Object.assign(results, finished),
      onFailure: (message) => failures.push(message),
    });
    return { columns: results[id], failures };
  }

  test('counts only what Redis counted, and survives a column that fails', async () => {
    const { columns, failures } = await measure('saturation', {
      // This copy of the bare server gets a Redis, responds to every call, and counts nothing.
      previous: { ...BARE },
      weir: { command },
    });
    const [round] = columns?.['weir'] ?? [];
    expect(round?.uncounted).toBe(0);
    for (const figure of ['serviceUs', 'redisUs', 'p99Ms', 'redisNetBytes'] as const)
      expect(round?.[figure], figure).toBeGreaterThan(0);
    expect(columns?.['previous']).toEqual([]);
    expect(failures[0]).toMatch(
      /^row saturation, column previous: .* counted none of \d+ requests/,
    );
  });

  test('runs at a fixed rate', async () => {
    const { columns, failures } = await measure('2000', { bare: BARE });
    expect(failures).toEqual([]);
    expect(columns?.['bare']).toMatchObject([{ uncounted: 0 }]);
  });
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
  expect(listTitles(page)).toEqual(listTitles(tables));
});
