/** Checks the dashboard panels, and that Grafana and Kubernetes accept the shipped files. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { INTERNALS } from '../../scripts/dashboards/internals.ts';
import { LIMITS } from '../../scripts/dashboards/limits.ts';
import { OVERVIEW } from '../../scripts/dashboards/overview.ts';
import type { Panel } from '../../scripts/dashboards/panel.ts';
import { WEIR_METRICS } from '../../src/telemetry/metric-table.ts';
import { listPanelQueries, listRuleQueries } from '../integration/monitoring/queries.ts';
import { PROVIDERS, SOURCES } from './grafana-schemas.ts';
import { MONITORING, readDashboards } from './shipped.ts';

const GRAFANA = join(MONITORING, 'grafana');
const DASHBOARDS = [OVERVIEW, LIMITS, INTERNALS];
const COLUMNS = 24;
/** The API server's limit on annotations, where `kubectl apply` stores a copy of the object. */
const ANNOTATION_BYTES_MAX = 256 * 1024;

interface ShippedDashboard {
  readonly title: string;
  readonly panels: readonly ShippedPanel[];
}
interface ShippedPanel {
  readonly id: number;
  readonly panels?: readonly ShippedPanel[];
}

const files = readDashboards();
const panels = DASHBOARDS.flatMap(({ title, rows }) =>
  rows.flatMap((row) => row.panels.map((panel) => ({ name: `${title}: ${panel.title}`, panel }))),
);

/** Includes the thresholds of table columns. */
function listThresholds(panel: Panel) {
  const columns = panel.kind === 'table' ? panel.columns.filter((column) => 'expr' in column) : [];
  return [panel, ...columns].flatMap(({ thresholds }) => thresholds ?? []);
}

describe('each panel has a question, ordered thresholds and a runbook for red', () => {
  test.each(panels)('$name', ({ panel }) => {
    expect(panel.question).toMatch(/\?/);
    for (const { steps, runbook } of listThresholds(panel)) {
      const values = steps.map(({ from }) => from ?? Number.NEGATIVE_INFINITY);
      expect(values).toEqual(values.toSorted((a, b) => a - b));
      if (steps.some(({ color }) => color === 'red')) expect(runbook).not.toBeNull();
    }
  });
});

test('every panel that the runbooks name exists', () => {
  const page = readFileSync(join(GRAFANA, '../../docs/runbooks.md'), 'utf8');
  const lists = page.match(/\bpanels? \*[^*]+\*(?: and \*[^*]+\*)*/g) ?? [];
  const named = lists.flatMap((list) => [...list.matchAll(/\*([^*]+)\*/g)].map(([, name]) => name));
  const titles = new Set(panels.map(({ panel }) => panel.title));
  expect(named.length).toBeGreaterThan(10);
  expect(named.filter((name) => !titles.has(name as string))).toEqual([]);
});

test('panels fill each row exactly', () => {
  for (const { title, panels: rowPanels } of DASHBOARDS.flatMap(({ rows }) => rows)) {
    const width = rowPanels.reduce((sum, panel) => sum + panel.width, 0);
    expect(width % COLUMNS, title).toBe(0);
  }
});

test('panel IDs are unique within a dashboard', () => {
  expect(files).toHaveLength(DASHBOARDS.length);
  for (const text of files) {
    const { title, panels: topLevel } = JSON.parse(text) as ShippedDashboard;
    const ids = topLevel.flatMap((panel) => [panel, ...(panel.panels ?? [])]).map(({ id }) => id);
    expect(ids.length).toBeGreaterThan(5);
    expect(new Set(ids).size, title).toBe(ids.length);
  }
});

test.each([
  ['panel', listPanelQueries('1m'), 30],
  ['rule', listRuleQueries(), 10],
])('every Weir metric and label that a %s queries exists', (_, queries, selectorsMin) => {
  const known = new Map<string, readonly string[]>(
    WEIR_METRICS.map(({ name, labels }) => [name, labels]),
  );
  const text = queries.map(({ expression }) => expression).join('\n');
  const selectors = new Set(text.match(/\bweir_(?!slo:)\w+(?:\{[^}]*\})?/g));
  expect(selectors.size).toBeGreaterThan(selectorsMin);
  const unknown = [...selectors].filter((selector) => {
    const [name = ''] = selector.split('{', 1);
    const labels = known.get(name) ?? known.get(name.replace(/_(?:bucket|count|sum)$/, ''));
    const allowed = ['job', 'instance', 'le', ...(labels ?? [])];
    const queried = selector.match(/\w+(?=[!=])/g) ?? [];
    return labels === undefined || !queried.every((label) => allowed.includes(label));
  });
  expect(unknown).toEqual([]);
});

test('Requests does not show missing samples as zero traffic', () => {
  expect(panels.find(({ panel }) => panel.title === 'Requests')?.panel).toMatchObject({
    expr: expect.not.stringContaining('vector(0)'),
  });
});

test('all dashboards fit into one ConfigMap', () => {
  const bytes = files.reduce((sum, text) => sum + JSON.stringify(text).length, 0);
  expect(bytes).toBeLessThan(ANNOTATION_BYTES_MAX);
});

describe('Grafana provisioning', () => {
  const read = (path: string) => parse(readFileSync(join(GRAFANA, 'provisioning', path), 'utf8'));

  test.each([
    ['dashboards/weir.yaml', PROVIDERS],
    ['datasources/weir.yaml', SOURCES],
  ])('%s matches the schema', (path, schema) => {
    const ajv = new Ajv({ allErrors: true });
    expect(ajv.validate(schema, read(path)), ajv.errorsText()).toBe(true);
  });

  test('uses the Prometheus scrape interval', () => {
    const path = join(GRAFANA, '../prometheus/prometheus.yml');
    const { global } = parse(readFileSync(path, 'utf8'));
    const [source] = read('datasources/weir.yaml').datasources;
    expect(source.jsonData.timeInterval).toBe(global.scrape_interval);
  });
});
