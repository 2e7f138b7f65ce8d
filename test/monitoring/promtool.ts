/** Evaluates the shipped alerts and panels on a series of scrapes, which the simulated or the real fleet records. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listPanelQueries } from '../integration/monitoring/queries.ts';
import { findPromtool } from '../support/programs.ts';
import { readRules } from './shipped.ts';

/** Values by series, such as `up{job="weir"}`. */
export type Scrape = ReadonlyMap<string, number>;
/** At that minute, `expr` returns exactly these label sets. */
export type Check = readonly [minute: number, expr: string, ...labels: string[]];

export const SCRAPE_SECONDS = 30;
export const GROUPS = readRules().groups;
export const PAGING = 'group by (rule) (ALERTS{severity="page",alertstate="firing"})';
const SAMPLE =
  /^(up|weir_\w+|process_\w+|envoy_\w+_ratelimit_\w+|envoy_http_downstream_rq_total)(?:\{(.*)\})? (\S+)$/gm;

/** Selects the alerts that have fired at any time. */
export const everFired = (labels: string, selector = ''): string =>
  `group by (${labels}) (last_over_time(ALERTS{alertstate="firing",${selector}}[1d]))`;

/** Queries all of a panel's lines, or only the one whose legend is `line`. */
export function queryPanel(title: string, label: string, condition = '', line?: string): string {
  const queries = listPanelQueries('2m').filter(
    ({ source, legend }) =>
      source.endsWith(`, ${title}`) && (line === undefined || legend === line),
  );
  const expr = queries.map(({ expression }) => `(${expression}) ${condition}`).join(' or ');
  return `group by (${label}) (${expr})`;
}

export function parsePage(page: string, targetLabels: string): [string, number][] {
  return Array.from(`up 1\n${page}`.matchAll(SAMPLE), ([, name, labels = '', value]) => [
    `${name}{${targetLabels},${labels}}`,
    Number(value),
  ]);
}

/** Returns promtool's complaints, or '' if every check passes. */
export function evaluate(
  scrapes: readonly Scrape[],
  checks: readonly Check[],
  { groups = GROUPS, scrapeSeconds = SCRAPE_SECONDS, evaluationSeconds = 60 } = {},
): Promise<string> {
  // Loading a series takes promtool longer than querying it. Envoy's series are selected by a pattern.
  const queried = new Set(JSON.stringify([groups, checks]).match(/\w+/g));
  const isQueried = (series: string): boolean =>
    series.startsWith('envoy_') || queried.has(series.slice(0, series.indexOf('{')));
  const names = [...new Set(scrapes.flatMap((scrape) => [...scrape.keys()]))].filter(isQueried);
  const formatSample = (series: string, index: number): string =>
    scrapes[index]?.get(series)?.toFixed(4) ?? (scrapes[index - 1]?.has(series) ? 'stale' : '_');
  const test = {
    interval: `${scrapeSeconds}s`,
    input_series: names.map((series) => ({
      series,
      values: scrapes.map((_, index) => formatSample(series, index)).join(' '),
    })),
    promql_expr_test: checks.map(([minute, expr, ...labels]) => ({
      expr,
      eval_time: `${minute}m`,
      exp_samples: labels.map((set) => ({ labels: `{${set}}`, value: 1 })),
    })),
  };
  const promtool = findPromtool();
  const cwd = mkdtempSync(join(tmpdir(), 'weir-promtool-'));
  const settings = { rule_files: ['rules.yml'], evaluation_interval: `${evaluationSeconds}s` };
  writeFileSync(join(cwd, 'rules.yml'), JSON.stringify({ groups }));
  writeFileSync(join(cwd, 'test.yml'), JSON.stringify({ ...settings, tests: [test] }));
  return new Promise((resolve) => {
    execFile(promtool, ['test', 'rules', 'test.yml'], { cwd }, (error, stdout) => {
      rmSync(cwd, { recursive: true });
      resolve(error === null ? '' : `${stdout}${error.message}`);
    });
  });
}
