/** Evaluates the panels that give verdicts or names with promtool, including cases in which data is missing. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import {
  type Board,
  listAnnotationAndVariableQueries,
  listPanelQueries,
} from '../integration/monitoring/queries.ts';
import { findPromtool } from '../support/programs.ts';

/** Values by series, in promtool's notation. A number is constant. */
type Series = Readonly<Record<string, number | string>>;
/** The expected values by label set. */
type Rows = Readonly<Record<string, number>>;

const A = 'job="weir",instance="a"';
const B = 'job="weir",instance="b"';
const SITE = 'domain="shop",rule="site_all"';
const FIRING = 'job="weir",service="weir",alertstate="firing"';
const ONE_PER_SECOND = '0+60x10';

const RULES: Series = { 'weir_slo:objective:ratio{slo="answers"}': 0.999 };
const TRAFFIC: Series = { [`weir_answers_total{${A},answer="ok"}`]: ONE_PER_SECOND };
const UNNAMED_REPLICA: Series = {
  [`weir_build_info{${A}}`]: 1,
  [`weir_answers_late_total{${A}}`]: 0,
  [`weir_rule_set_hash{${A}}`]: 255,
  [`weir_rule_rejections_total{${A},${SITE},limit="1/hour",outcome="rejected"}`]: ONE_PER_SECOND,
};
const REPLICA: Series = {
  ...UNNAMED_REPLICA,
  [`weir_rule_set_info{${A},rule_set="0000000000ff"}`]: 1,
  [`weir_rule_info{${A},${SITE},limit="1/hour",name="site=all"}`]: 1,
};
const HEALTHY: Series = { ...RULES, ...REPLICA, ...TRAFFIC };
const HARM: Series = { [`weir:rule_lost:ratio{job="weir",${SITE}}`]: 0.9 };
const CUT = `${SITE},name="site=all",change="was cut",undo="weir override set"`;
const HARMLESS = 'domain="shop",rule="user",name="user",change="was lowered"';
const LIMITS_TABLE = 'Harmful and recently changed limits';

type PanelCase = readonly [name: string, Series, panels: Readonly<Record<string, Rows>>];

export const PANEL_CASES: readonly PanelCase[] = [
  [
    'every call is exempt',
    { ...HEALTHY, [`weir_exempt_calls_total{${A},domain="shop"}`]: ONE_PER_SECOND },
    { 'Responses#6': { '': 1 } },
  ],
  [
    'Weir was never scraped',
    { ...RULES, [`ALERTS{${FIRING},alertname="WeirGone",severity="page"}`]: 1 },
    {
      $job: { 'job="weir"': 1 },
      Status: { '': 2 },
      'Firing alerts': { 'alertname="WeirGone"': 2 },
      Problems: {},
      'Usual traffic lost': {},
      'Unknown domains': {},
      'Events dropped#1': {},
    },
  ],
  [
    'a ticket is open',
    { ...HEALTHY, [`ALERTS{${FIRING},alertname="WeirLimitsRefused",severity="ticket"}`]: 1 },
    { Status: { '': 1 }, 'Firing alerts': { 'alertname="WeirLimitsRefused"': 1 } },
  ],
  [
    'the selected job has no series',
    { ...RULES, 'ALERTS{job="shop",alertname="ShopDown"}': 1 },
    { $job: {}, Status: {}, 'Firing alerts': {}, [LIMITS_TABLE]: {} },
  ],
  [
    'the alert rules are not loaded',
    { ...REPLICA, ...TRAFFIC },
    { Status: { '': -2 }, 'Firing alerts': {}, 'Usual traffic lost': {}, [LIMITS_TABLE]: {} },
  ],
  [
    'there is no traffic',
    { ...RULES, ...REPLICA },
    { Status: { '': 0 }, 'Usual traffic lost': {} },
  ],
  [
    'all is well',
    HEALTHY,
    {
      Status: { '': -1 },
      Problems: { 'summary="None"': -1 },
      'Redis errors#4': { '': 0 },
      'Hits during outages#3': { '': 0 },
      'Events dropped#1': { '': 0 },
      'Unknown domains': { '': 0 },
      'Firing alerts': { 'alertname="None"': -1 },
      'Usual traffic lost': { '': 0 },
      [LIMITS_TABLE]: { 'name="None"': -1 },
      'Rejections by limit': { [`${SITE},limit="1/hour",name="site=all"`]: 1 },
    },
  ],
  [
    'events are dropped, and Envoy sends an unknown domain',
    {
      ...HEALTHY,
      [`weir_events_dropped_total{${A},kind="audit"}`]: ONE_PER_SECOND,
      [`weir_unmatched_descriptors_total{${A},cause="domain",domain="shpo"}`]: '0+6x10',
    },
    {
      'Events dropped': { 'kind="audit"': 1 },
      'Events dropped#1': {},
      'Unknown domains': { '': 1 },
    },
  ],
  [
    'an edit does harm',
    {
      ...HEALTHY,
      ...HARM,
      [`weir_problem{${A},severity="critical",summary="Rejections"}`]: 1,
      [`weir_problem{${A},severity="warning",summary="Lockouts"}`]: 1,
      [`weir_rule_change_timestamp_seconds{${A},${CUT}}`]: 200,
      [`weir_rule_change_timestamp_seconds{${B},${SITE},name="site=all",change="was added"}`]: 100,
      [`weir_rule_change_timestamp_seconds{${A},${HARMLESS},undo="weir override set"}`]: 300,
    },
    {
      Status: { '': 2 },
      Problems: { 'summary="Rejections"': 2, 'summary="Lockouts"': 1 },
      'Usual traffic lost': { '': 0.9 },
      [LIMITS_TABLE]: { [CUT]: 2, [HARMLESS]: 0 },
    },
  ],
  [
    'a limit does harm without an edit',
    {
      ...HEALTHY,
      ...HARM,
      [`weir_rule_allowed_total{${A},${SITE},limit="1/hour"}`]: ONE_PER_SECOND,
    },
    {
      Status: { '': 2 },
      [`${LIMITS_TABLE}#1`]: { [SITE]: 0.5 },
      [LIMITS_TABLE]: { [`${SITE},name="site=all",change="no change seen in 24 hours"`]: 2 },
    },
  ],
  [
    'a limit has no name any more',
    { ...RULES, ...UNNAMED_REPLICA, ...TRAFFIC },
    {
      'Usual traffic lost': {},
      [LIMITS_TABLE]: {},
      'Rejections by limit': { [`${SITE},limit="1/hour",name="site_all"`]: 1 },
    },
  ],
  [
    'the replicas have different rules',
    { ...HEALTHY, [`weir_rule_set_info{${B},rule_set="0000000000aa"}`]: 1 },
    {
      'Replicas#2': {
        'instance="a",rule_set="0000000000ff"': 1,
        'instance="b",rule_set="0000000000aa"': 1,
      },
    },
  ],
];

/** `subject` is a variable, or a panel's title with the index of its query, as in `Replicas#2`. */
function findExpression(subject: string, boards: Board[]): string {
  const [title, index = 0] = subject.split('#');
  const queries = [
    ...listPanelQueries('2m', boards),
    ...listAnnotationAndVariableQueries('2m', boards),
  ];
  const query = queries.filter(({ source }) => source.endsWith(`, ${title}`))[Number(index)];
  return String(query?.expression).replace(/^label_values\((.*), (\w+)\)$/, 'group by ($2) ($1)');
}

/** `severities` has the label that the alert rules use instead of `page` or `ticket`. */
export function expectPanels(
  cases: readonly PanelCase[],
  boards: Board[],
  severities: Readonly<Record<string, string>> = {},
): void {
  const rename = (severity: string): string => severities[severity] ?? severity;
  const tests = cases.map(([name, series, panels]) => ({
    name,
    interval: '1m',
    input_series: Object.entries(series).map(([selector, values]) => ({
      series: selector.replace(/(?<=^ALERTS\{.*severity=")\w+/, rename),
      values: typeof values === 'number' ? `${values}x10` : values,
    })),
    promql_expr_test: Object.entries(panels).map(([subject, rows]) => ({
      expr: findExpression(subject, boards),
      eval_time: '10m',
      exp_samples: Object.entries(rows).map(([labels, value]) => ({
        labels: `{${labels}}`,
        value,
      })),
    })),
  }));
  const folder = createLimitsDirectory({ 'test.yml': JSON.stringify({ tests }) });
  const { status, stdout, stderr } = spawnSync(
    findPromtool(),
    ['test', 'rules', join(folder, 'test.yml')],
    { encoding: 'utf8' },
  );
  expect(status, stdout + stderr).toBe(0);
}
