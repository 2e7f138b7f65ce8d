/** Stretches real scrapes to an hour or more, and evaluates the shipped rules on them with promtool. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { readRules } from '../../monitoring/shipped.ts';
import { readPrograms } from '../../support/programs.ts';

/** Values by series, such as `up{job="weir"}`. */
export type Scrape = ReadonlyMap<string, number>;

/** The scrapes around one minute's worth of traffic. In the replay, that minute repeats. */
export interface Phase {
  readonly before: Scrape;
  readonly after: Scrape;
  readonly minutes: number;
}

/** At the end of the replay, `expr` returns exactly these label sets. */
export interface Expectation {
  readonly expr: string;
  readonly labels: readonly string[];
}

const SAMPLES_PER_MINUTE = 2;
const SAMPLE = /^(up|weir_\w+|process_\w+|envoy_\w+_ratelimit_\w+)(?:\{(.*)\})? (\S+)$/gm;
const COUNTER = /^envoy_|^\w+_(?:total|count|sum|bucket)\{/;

export function parsePage(page: string, targetLabels: string): [string, number][] {
  return Array.from(`up 1\n${page}`.matchAll(SAMPLE), ([, name, labels = '', value]) => [
    `${name}{${targetLabels},${labels}}`,
    Number(value),
  ]);
}

/** A gauge keeps its value. A counter keeps its rate, and also grows once by what happened between two phases. */
function stretch(series: string, phases: readonly Phase[]): string {
  let added = 0;
  const parts = phases.map(({ before, after, minutes }) => {
    const [first = 0, last] = [before.get(series), after.get(series)];
    const samples = minutes * SAMPLES_PER_MINUTE;
    if (last === undefined) return `stale _x${samples - 1}`;
    if (!COUNTER.test(series)) return `${last}x${samples - 1}`;
    const start = first + added;
    added += (last - first) * (minutes - 1);
    return `${start}+${(last - first) / SAMPLES_PER_MINUTE}x${samples - 1}`;
  });
  return parts.join(' ');
}

/** Returns promtool's complaints, or '' if every expectation is met. */
export function replay(
  phases: readonly Phase[],
  expectations: readonly Expectation[],
): Promise<string> {
  const names = new Set(phases.flatMap(({ after }) => [...after.keys()]));
  const test = {
    interval: `${60 / SAMPLES_PER_MINUTE}s`,
    input_series: Array.from(names, (series) => ({ series, values: stretch(series, phases) })),
    promql_expr_test: expectations.map(({ expr, labels }) => ({
      expr,
      eval_time: `${phases.reduce((sum, { minutes }) => sum + minutes, 0)}m`,
      exp_samples: labels.map((set) => ({ labels: `{${set}}`, value: 1 })),
    })),
  };
  return runPromtool(test);
}

/** Runs one test of promtool's format on the given rule groups. Returns its complaints, or ''. */
export function runPromtool(
  test: object,
  groups = readRules().groups,
  evaluationInterval = '1m',
): Promise<string> {
  const promtool = join(dirname((readPrograms().prometheus as { path: string }).path), 'promtool');
  const folder = mkdtempSync(join(tmpdir(), 'weir-replay-'));
  const file = join(folder, 'test.yml');
  writeFileSync(join(folder, 'rules.yml'), JSON.stringify({ groups }));
  const settings = { rule_files: ['rules.yml'], evaluation_interval: evaluationInterval };
  writeFileSync(file, JSON.stringify({ ...settings, tests: [test] }));
  return new Promise((resolve) => {
    execFile(promtool, ['test', 'rules', file], (error, stdout) => {
      rmSync(folder, { recursive: true });
      resolve(error === null ? '' : `${stdout}${error.message}`);
    });
  });
}
