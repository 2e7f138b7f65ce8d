/** The top of the Overview: whether someone must act, and what is wrong. */
import { neutral, type Panel, type State } from './panel.ts';

const JOB = 'job=~"$job"';
const TILE_WIDTH = 4;
const HEIGHT = 5;

/** Tables sort by these values, so the worst row comes first. */
const Level = { NONE: -1, INFO: 0, WARNING: 1, CRITICAL: 2 } as const;
const NO_RULES = -2;
const ALL_CLEAR: State = { value: Level.NONE, text: 'OK', color: 'green' };

/** These have data only if Prometheus evaluates Weir's rules, or scrapes replicas that export the series in question. */
const HAS_RULES = `(weir_slo:objective:ratio and on () weir_build_info{${JOB}})`;
const REPORTS_PROBLEMS = `weir_answers_late_total{${JOB}}`;
const HAS_TRAFFIC = `(sum(rate(weir_answers_total{${JOB}}[5m])) > 0)`;

const selectProblems = (severity: string): string => `weir_problem{${JOB},severity="${severity}"}`;
const selectAlerts = (severity: string): string =>
  `ALERTS{${JOB},service="weir",alertstate="firing",severity${severity}}`;
const PAGES = selectAlerts('="page"');
const TICKETS = selectAlerts('!="page"');

/** Gives each group of series the value of the first case that has such series. */
function classify(
  labels: string,
  cases: readonly (readonly [value: number, expr: string])[],
): string {
  return cases.map(([value, expr]) => `${value} * group by (${labels}) (${expr})`).join(' or ');
}

/** Shows the row "None" while `proof` has data, so that missing data never looks as if all is well. */
function addNoneRow(expr: string, label: string, proof: string): string {
  return `${expr} or on () label_replace(${Level.NONE} * group(${proof}), "${label}", "None", "", "")`;
}

const STATUS: Panel = {
  kind: 'stat',
  title: 'Status',
  question:
    'Must someone act? Critical means a page or a critical problem, and Warning means a ticket or a warning. Healthy requires traffic and the alert rules.',
  width: TILE_WIDTH,
  height: HEIGHT,
  unit: 'none',
  thresholds: neutral(''),
  isHeadline: true,
  expr: classify('', [
    [Level.CRITICAL, `${PAGES} or ${selectProblems('critical')}`],
    [Level.WARNING, `${TICKETS} or ${selectProblems('warning')}`],
    [Level.NONE, `${HAS_TRAFFIC} and on () ${HAS_RULES}`],
    [Level.INFO, HAS_RULES],
    [NO_RULES, `weir_build_info{${JOB}}`],
  ]),
  states: [
    { value: Level.CRITICAL, text: 'Critical', color: 'red' },
    { value: Level.WARNING, text: 'Warning', color: 'orange' },
    { value: Level.NONE, text: 'Healthy', color: 'green' },
    { value: Level.INFO, text: 'Idle', color: 'blue' },
    { value: NO_RULES, text: 'Unknown', color: 'blue' },
  ],
};

const PROBLEM_LABELS = 'summary, domain, runbook';

const PROBLEMS: Panel = {
  kind: 'table',
  title: 'Problems',
  question:
    'What do the replicas report? Run weir status for the details. Some problems stay listed for several minutes after the fix.',
  width: 13,
  height: HEIGHT,
  unit: 'none',
  thresholds: neutral('problems'),
  columns: [
    {
      name: 'Severity',
      width: 85,
      unit: 'none',
      expr: addNoneRow(
        classify(PROBLEM_LABELS, [
          [Level.CRITICAL, selectProblems('critical')],
          [Level.WARNING, selectProblems('warning')],
          [Level.INFO, selectProblems('info')],
        ]),
        'summary',
        REPORTS_PROBLEMS,
      ),
      states: [
        { value: Level.CRITICAL, text: 'Critical', color: 'red' },
        { value: Level.WARNING, text: 'Warning', color: 'orange' },
        { value: Level.INFO, text: 'Info', color: 'blue' },
        ALL_CLEAR,
      ],
    },
    { name: 'Problem', label: 'summary' },
    { name: 'Domain', label: 'domain', width: 90 },
    {
      name: 'Replicas',
      width: 80,
      unit: 'none',
      expr: `count by (${PROBLEM_LABELS}) (weir_problem{${JOB}})`,
    },
    { name: 'Runbook', label: 'runbook', width: 135 },
  ],
  sortedBy: 'Severity',
};

const ALERTS: Panel = {
  kind: 'table',
  title: 'Firing alerts',
  question: 'Which alerts are firing? Search the runbooks for the name.',
  width: 7,
  height: HEIGHT,
  unit: 'none',
  thresholds: neutral(''),
  columns: [
    {
      name: 'Severity',
      width: 85,
      unit: 'none',
      expr: addNoneRow(
        classify('alertname, domain', [
          [Level.CRITICAL, PAGES],
          [Level.WARNING, TICKETS],
        ]),
        'alertname',
        HAS_RULES,
      ),
      states: [
        { value: Level.CRITICAL, text: 'Page', color: 'red' },
        { value: Level.WARNING, text: 'Ticket', color: 'orange' },
        ALL_CLEAR,
      ],
    },
    { name: 'Alert', label: 'alertname' },
    { name: 'Domain', label: 'domain', width: 90 },
  ],
  sortedBy: 'Severity',
};

export const STATUS_PANELS: readonly Panel[] = [STATUS, PROBLEMS, ALERTS];
