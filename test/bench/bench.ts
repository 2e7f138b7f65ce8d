/** Runs all scenarios, then the in-process measurements. */

import { spawnSync } from 'node:child_process';
import { cpus, totalmem } from 'node:os';
import { build } from '../../scripts/build.mjs';
import { findRedisProgram } from '../support/parts.ts';
import { measureDecode, measureEncode, measureGeneratedDecode } from './codec.ts';
import { findBaselineUs, GOAL_TITLES, goalRows } from './goals.ts';
import { hasH2load } from './h2load.ts';
import { type FootprintEffort, LEAN_TITLES, leanRows, measureFootprint } from './lean.ts';
import { type Effort, measure, type Result } from './measure.ts';
import { describePinning, pinGenerator } from './one-core.ts';
import { measurePipeline, PIPELINE_CASES } from './pipeline.ts';
import { measureBackgroundLoad } from './process-usage.ts';
import { BASELINE, GROUPS, type Group, listScenarios, type Scenario } from './scenario.ts';
import { header, line, markdown, ratio, row } from './tables.ts';

export interface BenchOptions {
  readonly effort: Effort;
  /** Runs only the scenarios marked `isQuick`. */
  readonly isQuick: boolean;
  readonly print: (text: string) => void;
}

export const QUICK: Effort = {
  warmUpMs: 500,
  warmUpCalls: 40_000,
  leadMs: 200,
  roundMs: 400,
  rounds: 3,
  rateWarmUpMs: 1000,
  rateMs: 1000,
  h2loadCalls: 50_000,
  connectionsMax: 300,
};
export const FULL: Effort = {
  warmUpMs: 1500,
  warmUpCalls: 100_000,
  leadMs: 200,
  roundMs: 1000,
  rounds: 5,
  rateWarmUpMs: 6000,
  rateMs: 2000,
  h2loadCalls: 200_000,
  connectionsMax: 1000,
};

/**
 * The processes of these groups run concurrently. In other groups, the background work of waiting processes would
 * distort the results.
 */
const SIDE_BY_SIDE: ReadonlySet<Group> = new Set([
  'sideBySide',
  'algorithms',
  'rules',
  'keys',
  'alone',
]);
const LEAN: FootprintEffort = { rounds: 5, settleMs: 15_000, restMs: 10_000 };
/** The report warns if other processes use more cores than this. */
const BUSY_CORES_MAX = 0.3;
const SAMPLE_MS = 1000;

/** Measures and prints every table, and returns them as Markdown. */
export async function runBench(options: BenchOptions): Promise<string> {
  const { print, isQuick } = options;
  const machine = await describeMachine();
  print(machine);
  pinGenerator();
  const chosen = listScenarios()
    .filter((item) => !isQuick || item.isQuick)
    .filter(({ load }) => hasH2load || load.kind !== 'h2load');
  const sections: string[] = [];
  const all: Result[] = [];
  let baselineUs = Number.NaN;
  for (const group of Object.keys(GROUPS) as Group[]) {
    const groupScenarios = chosen.filter((item) => item.group === group);
    if (groupScenarios.length === 0) continue;
    print(`\n${GROUPS[group]}\n${line(header(group))}`);
    const results = await measureGroup(group, groupScenarios, options);
    if (group === BASELINE.group) baselineUs = findBaselineUs(results);
    const rows = results.map((item) => row(item, results[0] as Result, baselineUs));
    for (const cells of rows) print(line(cells));
    sections.push(`### ${GROUPS[group]}\n\n${markdown(header(group), rows)}`);
    all.push(...results);
  }
  if (!isQuick)
    sections.push(runPipelineSection(baselineUs, print), await runFootprintSection(print));
  return [machine, goalsSection(all, print), ...sections].join('\n\n');
}

async function measureGroup(
  group: Group,
  groupScenarios: readonly Scenario[],
  { effort }: BenchOptions,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const together of SIDE_BY_SIDE.has(group)
    ? [groupScenarios]
    : groupScenarios.map((item) => [item])) {
    results.push(...(await measure(together, effort)));
  }
  return results;
}

function goalsSection(all: readonly Result[], print: (text: string) => void): string {
  const rows = goalRows(all);
  print(`\nGoals\n${[GOAL_TITLES, ...rows].map(line).join('\n')}`);
  return `### Goals\n\n${markdown(GOAL_TITLES, rows)}`;
}

/** Measures the cost of a request without a transport. */
function runPipelineSection(baselineUs: number, print: (text: string) => void): string {
  const titles = ['', 'CPU, µs', 'vs. grpc-js'];
  const rows: string[][] = [];
  const add = (name: string, ns: number): void => {
    const cells = [name, (ns / 1000).toFixed(2), ratio(ns / 1000, baselineUs)];
    rows.push(cells);
    print(line(cells));
  };
  const title = 'Request processing without a transport';
  print(`\n${title}\n${line(titles)}`);
  for (const item of PIPELINE_CASES) add(item.name, measurePipeline(item));
  add('decoding one descriptor', measureDecode());
  add('decoding one descriptor with generated code', measureGeneratedDecode());
  add('encoding one status', measureEncode());
  return `### ${title}\n\n${markdown(titles, rows)}`;
}

/** Measures startup and idle cost. */
async function runFootprintSection(print: (text: string) => void): Promise<string> {
  const title = 'Startup and idle cost of the bundle vs. a bare Node.js HTTP server';
  await build();
  const rows = leanRows(await measureFootprint(LEAN));
  print(`\n${title}\n${[LEAN_TITLES, ...rows].map(line).join('\n')}`);
  return `### ${title}\n\n${markdown(LEAN_TITLES, rows)}`;
}

/** Describes the machine, and warns if it is busy. */
export async function describeMachine(): Promise<string> {
  const others = await measureBackgroundLoad(SAMPLE_MS);
  const all = cpus();
  const model = (all[0]?.model ?? '').replace(/\s+/g, ' ').trim();
  const date = new Date().toLocaleDateString('en-GB', { dateStyle: 'long' });
  const lines = [
    `${all.length} cores (${model === '' ? 'unknown model' : model}), ${formatMemory()}, Node ` +
      `${process.versions.node}, ${redisVersion()}, ${process.platform} ${process.arch}, ${date}; ` +
      `${describePinning()}.`,
  ];
  if (others > BUSY_CORES_MAX) {
    lines.push(
      `**The machine was busy**: before the run, other processes used ${others.toFixed(1)} of ${all.length} ` +
        'cores. CPU per request is still comparable, but latencies are not.',
    );
  }
  return lines.join('\n\n');
}

function formatMemory(): string {
  return `${Math.round(totalmem() / 2 ** 30)} GiB`;
}

function redisVersion(): string {
  const { stdout } = spawnSync(findRedisProgram(), ['--version'], { encoding: 'utf8' });
  return `Redis ${/v=([0-9.]+)/.exec(stdout ?? '')?.[1] ?? '(unknown version)'}`;
}
