/** The top of the Overview: whether someone must act, what is wrong, and which edit caused it. */
import { addLimitName } from './names.ts';
import { lowIsGood, neutral, type Panel, type State } from './panel.ts';

const JOB = 'job=~"$job"';
const RATE_INTERVAL = '[$__rate_interval]';
const TILE_WIDTH = 4;
/** A table of this height shows its two worst rows, and scrolls to the others. */
const HEIGHT = 5;
/** Leaves room for two rows whose text wraps. */
const WRAPPED_HEIGHT = 7;
/** One edit can change thousands of limits. */
const CHANGES_SHOWN_MAX = 10;

/** Tables sort by these values, so the worst row comes first. */
const Level = { NONE: -1, INFO: 0, WARNING: 1, CRITICAL: 2 } as const;
const NO_RULES = -2;
const ALL_CLEAR: State = { value: Level.NONE, text: 'OK', color: 'green' };

/** These have data only if Prometheus evaluates Weir's rules, or scrapes replicas that export the series in question. */
const HAS_RULES = `(weir_slo:objective:ratio and on () weir_build_info{${JOB}})`;
const REPORTS_PROBLEMS = `weir_answers_late_total{${JOB}}`;
const REPORTS_CHANGES = `weir_rule_set_info{${JOB}}`;
const HAS_TRAFFIC = `(sum(rate(weir_answers_total{${JOB}}[5m])) > 0)`;

const selectProblems = (severity: string): string => `weir_problem{${JOB},severity="${severity}"}`;
const selectAlerts = (severity: string): string =>
  `ALERTS{${JOB},service="weir",alertstate="firing",severity${severity}}`;
const PAGES = selectAlerts('="page"');
const TICKETS = selectAlerts('!="page"');
/** Present only for limits that do harm. */
const LOST = `max by (domain, rule) (weir:rule_lost:ratio{${JOB}})`;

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
    'Must someone act? Critical means a page, a critical problem or a harmful limit, and Warning means a ticket or a warning. Healthy requires traffic and the alert rules.',
  width: TILE_WIDTH,
  height: HEIGHT,
  unit: 'none',
  thresholds: neutral(''),
  isHeadline: true,
  expr: classify('', [
    [Level.CRITICAL, `${PAGES} or ${selectProblems('critical')} or ${LOST}`],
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
  width: 20,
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
    { name: 'Domain', label: 'domain', width: 110 },
    {
      name: 'Replicas',
      width: 85,
      unit: 'none',
      expr: `count by (${PROBLEM_LABELS}) (weir_problem{${JOB}})`,
    },
    { name: 'Runbook', label: 'runbook', width: 180 },
  ],
  sortedBy: 'Severity',
};

const ALERTS: Panel = {
  kind: 'table',
  title: 'Firing alerts',
  question: 'Which alerts are firing? Search the runbooks for the name.',
  width: 13,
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
    { name: 'Domain', label: 'domain', width: 180 },
  ],
  sortedBy: 'Severity',
};

/** Replicas can report different changes of one limit, for example during a rollout. The latest one counts. */
const CHANGES = `topk by (domain, rule) (1, max by (domain, rule, name, change, undo) (weir_rule_change_timestamp_seconds{${JOB}}))`;
/** An edit that does no harm needs no command. */
const RECENT_CHANGES = `topk(${CHANGES_SHOWN_MAX}, max without (undo) (${CHANGES}))`;
const SUSPECTS =
  `${Level.CRITICAL} * (${CHANGES} and on (domain, rule) ${LOST}) ^ 0 ` +
  `or on (domain, rule) label_replace(${Level.CRITICAL} * ${addLimitName(LOST)} ^ 0, "change", "no change seen in 24 hours", "", "") ` +
  `or on (domain, rule) ${Level.INFO} * ${RECENT_CHANGES}`;

const sumByRule = (metric: string, selector = ''): string =>
  `sum by (domain, rule) (rate(${metric}{${JOB}${selector}}${RATE_INTERVAL}))`;
const REJECTIONS = sumByRule('weir_rule_rejections_total', ',outcome="rejected"');

const TRAFFIC_LOST: Panel = {
  kind: 'stat',
  title: 'Usual traffic lost',
  question:
    'How much of the traffic that it usually allows does the most harmful limit now reject? An attack only adds rejections, so it does not count.',
  width: TILE_WIDTH,
  height: HEIGHT,
  unit: 'percentunit',
  decimals: 0,
  // Every ratio that the rule records is harmful.
  thresholds: lowIsGood(0.001, 0.001, 'wrong-limit'),
  isHeadline: true,
  expr: `max(${LOST}) or 0 * group(${HAS_TRAFFIC} and on () ${HAS_RULES} and on () ${REPORTS_CHANGES})`,
};

const LIMITS: Panel = {
  kind: 'table',
  title: 'Harmful and recently changed limits',
  question: `Which limits reject their usual traffic, and did an edit cause that? The table also lists the last ${CHANGES_SHOWN_MAX} changes within 24 hours.`,
  width: 24,
  height: WRAPPED_HEIGHT,
  unit: 'none',
  thresholds: neutral('wrong-limit'),
  columns: [
    {
      name: 'Effect',
      width: 85,
      unit: 'none',
      expr: addNoneRow(SUSPECTS, 'name', `${REPORTS_CHANGES} and on () ${HAS_RULES}`),
      states: [
        { value: Level.CRITICAL, text: 'Harmful', color: 'red' },
        { value: Level.INFO, text: 'Changed', color: 'blue' },
        ALL_CLEAR,
      ],
    },
    { name: 'Domain', label: 'domain', width: 100 },
    { name: 'Rule', label: 'rule', isHidden: true },
    { name: 'Limit', label: 'name', width: 240, isLong: true },
    {
      name: 'Rejected',
      width: 85,
      unit: 'percentunit',
      decimals: 0,
      expr:
        `${REJECTIONS} / (${REJECTIONS} + ${sumByRule('weir_rule_allowed_total')} > 0) ` +
        `and on (domain, rule) (${LOST} or ${RECENT_CHANGES})`,
    },
    { name: 'Last change', label: 'change', width: 240, isLong: true },
    { name: 'Command to undo it', label: 'undo', isLong: true },
  ],
  sortedBy: 'Effect',
};

const VERSIONS: Panel = {
  kind: 'table',
  title: 'Replicas by version',
  question: 'Which versions are running?',
  width: 7,
  height: HEIGHT,
  unit: 'none',
  thresholds: neutral(),
  columns: [
    { name: 'Version', label: 'version' },
    {
      name: 'Replicas',
      width: 100,
      unit: 'none',
      expr: `count by (version) (weir_build_info{${JOB}})`,
    },
  ],
};

export const STATUS_PANELS: readonly Panel[] = [
  STATUS,
  PROBLEMS,
  LIMITS,
  TRAFFIC_LOST,
  ALERTS,
  VERSIONS,
];
