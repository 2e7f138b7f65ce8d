/** Evaluates the chart's dashboards with every set of chart values that the manual prints. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { expectPanels, PANEL_CASES } from '../monitoring/panel-cases.ts';
import type { Rules } from '../monitoring/shipped.ts';
import { describeWithPrometheus } from '../support/programs.ts';
import { installKubernetesTools, type Manifest, renderChart } from './kubernetes-tools.ts';

type ValueSet = readonly [source: string, values: Manifest, flags: readonly string[]];

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const VALUE_NAMES = Object.keys(parse(read('k8s/chart/values.yaml')));
const MONITORING_FLAGS = ['--set=metrics.dashboards=true,metrics.prometheusRule.enabled=true'];

/** Finds the YAML blocks that have only the chart's keys, and the Helm commands that name the chart. */
function listValueSets(page: string): ValueSet[] {
  const text = read(page).replaceAll('\\\n', '');
  const blocks = Array.from(text.matchAll(/^```yaml\n(.*?)^```$/gms), ([, body = '']) => body)
    .filter((body) => body.match(/^\w+(?=:)/gm)?.every((key) => VALUE_NAMES.includes(key)))
    .map((body): ValueSet => [page, parse(body), []]);
  const commands = Array.from(
    text.matchAll(/helm \w+ \w+ k8s\/chart[^`\n]*/g),
    ([command]): ValueSet => {
      const [, file] = /--values (\S+)/.exec(command) ?? [];
      // `--set-file` names the reader's own limits file.
      const settings = command.replaceAll("'", '').match(/--set(?!-file)\S* \S+/g) ?? [];
      // A new release has no setting to remove, and the schema rejects the attempt.
      const flags = settings
        .filter((setting) => !/ settings\.\w+=null$/.test(setting))
        .flatMap((setting) => setting.split(' '));
      return [page, file === undefined ? {} : parse(read(file)), flags];
    },
  );
  return [...blocks, ...commands];
}

const VALUE_SETS = ['docs', 'k8s/gateways'].flatMap((folder) =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(?:md|yaml)$/.test(file))
    .flatMap((file) => listValueSets(join(folder, file))),
);

beforeAll(installKubernetesTools, 15 * 60_000);

test('the manual prints values that rename the severities', () => {
  expect(
    VALUE_SETS.map(([, values]) => values['metrics']?.prometheusRule?.severities),
  ).toContainEqual(expect.objectContaining({ page: 'critical' }));
});

describeWithPrometheus('with promtool', () => {
  /** Most values render the same dashboards, which promtool needs to accept only once. */
  const accepted = new Set<string>();

  test.each<ValueSet>([
    ...VALUE_SETS,
    [
      'unusual names',
      { metrics: { prometheusRule: { severities: { page: 'P "1"', ticket: 'page' } } } },
      [],
    ],
  ])('the panels are right with the values of %s (%#)', async (_, values, flags) => {
    const manifests = await renderChart(values, [...flags, ...MONITORING_FLAGS]);
    const dashboards = manifests.find(({ metadata }) => metadata.labels?.grafana_dashboard);
    const boards = Object.values<string>(dashboards?.['data']).map((text) => JSON.parse(text));
    const rules: Rules = manifests.find(({ kind }) => kind === 'PrometheusRule')?.['spec'];
    const findSeverity = (name: string): string => {
      const rule = rules.groups.flatMap((group) => group.rules).find(({ alert }) => alert === name);
      return JSON.stringify(rule?.labels?.['severity']).slice(1, -1);
    };
    const severities = {
      page: findSeverity('WeirGone'),
      ticket: findSeverity('WeirLimitsRefused'),
    };
    const rendered = JSON.stringify([boards, severities]);
    if (!accepted.has(rendered)) expectPanels(PANEL_CASES, boards, severities);
    accepted.add(rendered);
  });
});
