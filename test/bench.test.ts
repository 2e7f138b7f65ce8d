/** Smoke tests for the benchmark code. They check results, never timings. */
import { expect, test } from 'vitest';
import { runTotalCost } from './bench/cost/total-cost.ts';
import { GOAL_TITLES, goalRows } from './bench/goals.ts';
import { hasH2load } from './bench/h2load.ts';
import { type Effort, measure, type Result } from './bench/measure.ts';
import { formatComparison, parsePeer, runPeerComparison, SHAPES } from './bench/peer.ts';
import { BASELINE, GROUPS, type Group, listScenarios, type Scenario } from './bench/scenario.ts';
import { compareWithEstimate } from './bench/sizing.ts';
import { header, line, markdown, ratio, row } from './bench/tables.ts';
import { startTarget } from './bench/target.ts';
import { SERVICE_MAIN } from './support/service.ts';

const TINY: Effort = {
  warmUpMs: 20,
  warmUpCalls: 100,
  leadMs: 10,
  roundMs: 20,
  rounds: 3,
  rateWarmUpMs: 20,
  rateMs: 100,
  h2loadCalls: 200,
  connectionsMax: 20,
};
const ALL = listScenarios();

function find(group: Group, name: string): Scenario {
  const found = ALL.find((candidate) => candidate.group === group && candidate.name === name);
  if (found === undefined) throw new Error(`no row ${name} in ${group}`);
  return found;
}

test.each<[string, Scenario, (keyof Result)[]]>([
  ['a closed loop', BASELINE, ['cpuUs', 'perSecond', 'cores']],
  [
    'a closed loop with Redis',
    find('matrix', 'Redis, 1 key, 8 descriptors'),
    ['cpuUs', 'redisCpuUs', 'perSecond'],
  ],
  ['a fixed rate', find('rate', 'Weir, memory, 5,000 requests/s'), ['cpuUs', 'cores']],
  ['idle connections', find('idle', 'Weir'), []],
])('measures %s', { skip: process.platform !== 'linux' }, async (_name, scenario, known) => {
  const [result] = (await measure([scenario], TINY)) as [Result];
  for (const name of known) expect(result[name], name).toBeGreaterThan(0);
  expect(result.failed).toBe(0);
  expect(result.latency !== null).toBe(scenario.load.kind === 'rate');
  expect(Number.isFinite(result.bytesPerConnection)).toBe(scenario.load.kind === 'idle');
  expect(row(result, result, result.cpuUs)).toHaveLength(header(scenario.group).length);
});

test('measures with h2load if it is installed', { skip: !hasH2load }, async () => {
  const byH2load = find('sideBySide', 'Weir, memory, driven by h2load');
  const [result] = await measure([byH2load], TINY);
  expect(result?.perSecond).toBeGreaterThan(0);
});

test('fails with the reason if a response is unexpected', async () => {
  // Without rules, responses have no limit and are shorter than the generator expects.
  const withoutRules = { ...BASELINE, server: find('idle', 'Weir').server };
  const traffic = { ...withoutRules.traffic, rules: 0 };
  await expect(measure([{ ...withoutRules, traffic }], TINY)).rejects.toThrow('load generator: ');
});

test('every group has uniquely named scenarios, and the quick run uses less than a third', () => {
  expect(ALL[0]).toBe(BASELINE);
  for (const group of Object.keys(GROUPS)) {
    const names = ALL.filter((candidate) => candidate.group === group).map(({ name }) => name);
    expect(names.length).toBeGreaterThan(1);
    expect(new Set(names).size).toBe(names.length);
  }
  expect(ALL.filter(({ isQuick }) => isQuick).length).toBeLessThan(ALL.length / 3);
});

test('evaluates every goal from existing scenarios', () => {
  const latency = { p50: 1, p99: 2.5, p999: 3, p9999: 3, max: 3 };
  const sizes = { bytesPerConnection: 1, bytes: 1, redisBytes: 1, ownBytes: 1 };
  const numbers = { redisCpuUs: 1, perSecond: 1, cores: 0.2, latency, failed: 0, stalled: 0 };
  const results = ALL.map((scenario) => {
    return { scenario, cpuUs: 7, ...sizes, ...numbers };
  });
  const rows = goalRows(results);
  const verdicts = ['missed', 'missed', 'missed', 'met', 'missed', ...Array(8).fill('met')];
  expect(rows.map((cells) => cells.at(-1))).toEqual(verdicts);
  for (const cells of rows) expect(cells).toHaveLength(GOAL_TITLES.length);
  expect(goalRows([]).map((cells) => cells[2])).toEqual(rows.map(() => '–'));
});

test.each([
  [1, 15, '1/15.0'],
  [2, 2, '1.00'],
  [30, 15, '2.00'],
  [1, Number.NaN, '–'],
])('formats the ratio of %d to %d as %s', (part, total, text) =>
  expect(ratio(part, total)).toBe(text),
);

test('formats tables for the terminal and as Markdown', () => {
  expect(line(['name', '1.00'])).toMatch(/^ {2}name +1\.00$/);
  expect(markdown(['', 'n'], [['name', '1.00']])).toBe('|  | n |\n| --- | ---: |\n| name | 1.00 |');
});

test('a peer and Weir get the same load', { skip: process.platform !== 'linux' }, async () => {
  await using other = await startTarget(BASELINE, null);
  const peer = parsePeer(`${other.host}:${other.port},${other.pid}`);
  const lines: string[] = [];
  const print = (text: string): number => lines.push(...text.split('\n'));
  const [shape] = SHAPES as [(typeof SHAPES)[number]];
  await runPeerComparison(peer, { effort: TINY, print, shapes: [shape] });
  expect(lines).toContain(shape.name);
  for (const title of ['CPU per request, µs', 'mean latency, µs', 'private memory, MiB']) {
    const printed = lines.find((candidate) => candidate.startsWith(`  ${title} `));
    // Two ratios, followed by the three measurements.
    expect(printed).toMatch(/(?: +(?:1\/)?\d+\.\d+){5}$/);
  }
});

test('lists the ratios to the peer first', () =>
  expect(formatComparison([10, 1, 20])).toEqual(['1/10.0', '2.00', '10.0', '1.00', '20.0']));

test('accepts a remote peer without a PID', () =>
  expect(parsePeer('rls.example:8081')).toEqual({
    host: 'rls.example',
    port: 8081,
    pid: null,
    redisPid: null,
  }));

test.each([
  ['8081', "invalid --peer '8081': expected host:port,pid"],
  ['a:1,x', "invalid --peer 'a:1,x': expected host:port,pid"],
  ['a:1,999999999', 'invalid --peer: no process has the PID 999999999'],
])('rejects the invalid peer %s', (text, problem) =>
  expect(() => parsePeer(text)).toThrow(problem),
);

test('compares normalized measurements with the estimate', () => {
  const load = { kind: 'rate', connections: 4, perSecond: 5000 } as const;
  const sizes = { bytesPerConnection: 1, bytes: 200e6, redisBytes: 15e6, ownBytes: 1 };
  const rest = { redisCpuUs: 1, perSecond: 1, cores: 1, latency: null, failed: 0, stalled: 0 };
  const result = { scenario: { ...BASELINE, load }, cpuUs: 120, ...sizes, ...rest };
  const usage = { cores: 0.25, bytes: 100e6, netBytesPerSecond: 0 };
  const need = { replica: usage, redis: { ...usage, servers: 1 }, leaderCallsPerSecond: 0 };
  expect(
    compareWithEstimate(result, need, 2).map(({ measured, planned }) => [measured, planned]),
  ).toEqual([
    [30, 25],
    [200, 100],
    [15, 100],
  ]);
});

test('measures the total cost on a cluster', { skip: process.platform !== 'linux' }, async () => {
  const lines: string[] = [];
  const options = {
    main: SERVICE_MAIN,
    peerCommand: null,
    hasBaselineColumn: false,
    rounds: 1,
    roundMs: 20,
    values: 100,
    print: (text: string) => void lines.push(text),
  };
  await runTotalCost({ ...options, rows: ['redis-full'] });
  expect(lines.find((text) => text.includes('full load, 3 nodes, Weir  '))).toMatch(
    /Weir( +\d+\.\d+){4} .* 0$/,
  );
  await expect(runTotalCost({ ...options, rows: ['x'] })).rejects.toThrow("invalid --rows 'x'");
});
