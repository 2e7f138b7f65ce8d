/** The dashboard for limit utilization, rejections and configuration status. */
import { addLimitName } from './names.ts';
import { type Dashboard, lowIsGood, neutral, type Query, type Row } from './panel.ts';

const JOB = 'job=~"$job"';
const DOMAIN_SELECTOR = `${JOB},domain=~"$domain"`;
/** Per-minute limits reject in bursts, so a shorter range would draw a sawtooth. */
const SMOOTHING_RANGE = '[5m]';
const LIMIT_LABELS = 'domain, rule, limit';
const LIMIT_LEGEND = '{{domain}} {{name}} {{limit}}';
/** Leaves room for a legend of several lines. */
const CHART_HEIGHT = 10;

const buildHitsExpr = (extraSelector = ''): string =>
  `sum by (${LIMIT_LABELS}) (rate(weir_rule_hits_total{${DOMAIN_SELECTOR}${extraSelector}}${SMOOTHING_RANGE}))`;
const buildRejectionsExpr = (outcome: 'rejected' | 'shadowed'): string =>
  `sum by (${LIMIT_LABELS}) (rate(weir_rule_rejections_total{${DOMAIN_SELECTOR},outcome="${outcome}"}${SMOOTHING_RANGE}))`;
/** Replicas see the same clients, so a sum would count each several times. */
const buildClientsExpr = (outcomes: string): string =>
  `max by (${LIMIT_LABELS}) (weir_rule_rejected_clients{${DOMAIN_SELECTOR},outcome=~"${outcomes}"})`;
const PEAK_UTILIZATION = `max by (${LIMIT_LABELS}) (weir_rule_fullest_ratio{${DOMAIN_SELECTOR}})`;
/** An edit changes the label `limit`, and the rates of the former series last for the smoothing range. */
const selectActive = (expr: string): string =>
  `${expr} and on (${LIMIT_LABELS}) weir_rule_limit{${DOMAIN_SELECTOR}}`;
const IN_SHADOW_MODE = ` and on (${LIMIT_LABELS}) weir_rule_limit{${DOMAIN_SELECTOR},mode="shadow"}`;
const buildLimitQuery = (expr: string, filter = ''): Query => ({
  expr: addLimitName(expr) + filter,
  legend: LIMIT_LEGEND,
});
/** 80% is the default NEAR_LIMIT_RATIO. Above 100%, requests are rejected. */
const utilizationThresholds = lowIsGood(0.8, 1, 'rule-exhausted');

const UTILIZATION: Row = {
  title: 'Utilization',
  panels: [
    {
      kind: 'table',
      title: 'Peak utilization by limit',
      question:
        'How much of each limit does its busiest key use? Above 100%, that key exceeds the limit. ' +
        'Blocked keys and keys with their own override are excluded. The mode and the limit in effect include overrides.',
      width: 24,
      height: 9,
      unit: 'none',
      thresholds: utilizationThresholds,
      columns: [
        { name: 'Domain', label: 'domain', width: 110 },
        { name: 'Rule', label: 'rule', isHidden: true },
        { name: 'Limit', label: 'name', isLong: true },
        { name: 'Configured', label: 'limit', width: 140 },
        { name: 'Mode', label: 'mode', width: 90 },
        {
          name: 'In effect',
          width: 100,
          expr: addLimitName(
            `max by (${LIMIT_LABELS}, mode, unit) (weir_rule_limit{${DOMAIN_SELECTOR}})`,
          ),
          unit: 'none',
        },
        { name: 'Per', label: 'unit', width: 90 },
        {
          name: 'Utilization',
          width: 115,
          expr: PEAK_UTILIZATION,
          unit: 'percentunit',
          decimals: 0,
          thresholds: utilizationThresholds,
        },
        {
          name: 'Hits/s',
          width: 85,
          expr: selectActive(buildHitsExpr()),
          unit: 'none',
          decimals: 2,
        },
        {
          name: 'Rejected/s',
          width: 100,
          expr: selectActive(buildRejectionsExpr('rejected')),
          unit: 'none',
          decimals: 2,
        },
      ],
      sortedBy: 'Utilization',
    },
    {
      kind: 'timeseries',
      title: 'Peak utilization over time',
      question: 'Is high utilization a spike or a trend?',
      width: 12,
      height: CHART_HEIGHT,
      unit: 'percentunit',
      min: 0,
      thresholds: utilizationThresholds,
      queries: [buildLimitQuery(`topk(10, ${PEAK_UTILIZATION})`, ' > 0')],
    },
    {
      kind: 'timeseries',
      title: 'Rejections by limit',
      question:
        'Which limits reject the most requests? A request that exceeds several limits is counted under each limit.',
      width: 12,
      height: CHART_HEIGHT,
      unit: 'reqps',
      min: 0,
      thresholds: neutral('much-turned-away'),
      isStacked: true,
      queries: [buildLimitQuery(`topk(10, ${buildRejectionsExpr('rejected')})`, ' > 0')],
    },
  ],
};

const CLIENTS: Row = {
  title: 'Affected clients (approximate, last 1 to 2 minutes)',
  panels: [
    {
      kind: 'timeseries',
      title: 'Rejected clients',
      question:
        'How many distinct clients does each limit reject? A few suggest abuse, and many suggest a wrong limit.',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'none',
      min: 0,
      thresholds: neutral('wrong-limit'),
      queries: [buildLimitQuery(`topk(10, ${buildClientsExpr('rejected')})`)],
    },
    {
      kind: 'timeseries',
      title: 'Locked-out clients',
      question: 'How many clients are sending requests during a block_for lockout?',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'none',
      min: 0,
      thresholds: neutral('lockouts'),
      queries: [buildLimitQuery(`topk(10, ${buildClientsExpr('locked_out')})`)],
    },
    {
      kind: 'timeseries',
      title: 'Clients over a shadow limit',
      question: 'How many clients would each limit in shadow mode reject?',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'none',
      min: 0,
      thresholds: neutral('enforce-a-shadow-limit'),
      queries: [buildLimitQuery(`topk(10, ${buildClientsExpr('shadowed')})`)],
    },
  ],
};

const REJECTIONS: Row = {
  title: 'Shadow mode and rejected keys',
  panels: [
    {
      kind: 'timeseries',
      title: 'Shadow mode hits over limit',
      question:
        'If a limit in shadow mode were enforced, what percentage of its hits would it reject?',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'percentunit',
      min: 0,
      thresholds: neutral(),
      queries: [
        buildLimitQuery(
          `${buildHitsExpr(',outcome="shadowed"')} / (${buildHitsExpr()} > 0)`,
          IN_SHADOW_MODE,
        ),
      ],
    },
    {
      kind: 'timeseries',
      title: 'Shadow mode rejections',
      question: 'How many requests would each limit in shadow mode reject if it were enforced?',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'reqps',
      min: 0,
      thresholds: neutral(),
      queries: [buildLimitQuery(buildRejectionsExpr('shadowed'), ` > 0${IN_SHADOW_MODE}`)],
    },
    {
      kind: 'timeseries',
      title: 'Most rejected keys',
      question: 'Do rejections affect a few keys or many? Requires METRICS_LIMITED_KEYS_MAX.',
      width: 8,
      height: CHART_HEIGHT,
      unit: 'reqps',
      min: 0,
      thresholds: neutral('much-turned-away'),
      queries: [
        {
          expr: `topk(10, sum by (rule, key) (rate(weir_limited_key_rejections_total{${JOB}}${SMOOTHING_RANGE}))) > 0`,
          legend: '{{key}}',
        },
      ],
    },
  ],
};

const CONFIGURATION: Row = {
  title: 'Configuration',
  panels: [
    {
      kind: 'stat',
      title: 'Errors in last load',
      question:
        'Did the last edit to the limits files contain errors? If so, the previous rules are still active.',
      width: 5,
      height: 4,
      unit: 'none',
      thresholds: lowIsGood(1, 1, 'limits-refused'),
      expr: `max(weir_limits_problems{${JOB}})`,
    },
    {
      kind: 'stat',
      title: 'Distinct rule sets',
      question: 'Do all replicas have the same rules? An edit reaches them within 1 to 2 minutes.',
      width: 5,
      height: 4,
      unit: 'none',
      thresholds: lowIsGood(2, 2, 'rules-differ'),
      expr: `max(count by (job) (count by (job, value) (count_values by (job) ("value", weir_rule_set_hash{${JOB}}))))`,
    },
    {
      kind: 'stat',
      title: 'Unknown domains',
      question:
        'How many domains does Envoy send that no limits file defines? Their requests are not rate limited.',
      width: 5,
      height: 4,
      unit: 'none',
      // A single stray request counts, so the panel never turns red.
      thresholds: {
        steps: [
          { from: null, color: 'green' },
          { from: 1, color: 'orange' },
        ],
        runbook: 'unknown-domain',
      },
      expr: `count(sum by (domain) (rate(weir_unmatched_descriptors_total{${JOB},cause="domain"}${SMOOTHING_RANGE})) > 0) or 0 * (sum(rate(weir_answers_total{${JOB}}${SMOOTHING_RANGE})) > 0)`,
    },
    {
      kind: 'stat',
      title: 'Rules',
      question: 'How many rules are active?',
      width: 4,
      height: 4,
      unit: 'none',
      thresholds: neutral(),
      expr: `sum(max by (domain) (weir_rules_loaded{${DOMAIN_SELECTOR}}))`,
    },
    {
      kind: 'stat',
      title: 'Rule set age',
      question: 'How long ago were the active rules loaded?',
      width: 5,
      height: 4,
      unit: 's',
      decimals: 0,
      thresholds: neutral(),
      expr: `time() - max(weir_rule_set_loaded_timestamp_seconds{${JOB}})`,
    },
  ],
};

const CUSTOMERS: Row = {
  title: 'Customer limits and overrides',
  panels: [
    {
      kind: 'timeseries',
      title: 'Customer limits',
      question: 'Do all replicas have the same number of customer limits?',
      width: 12,
      height: 6,
      unit: 'none',
      min: 0,
      thresholds: neutral('replication'),
      queries: [
        { expr: `max(weir_standing_limits{${JOB}})`, legend: 'most' },
        { expr: `min(weir_standing_limits{${JOB}})`, legend: 'fewest' },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Replication problems',
      question:
        'How many replicas are out of sync with Redis, have lost customer limits, or have no usable snapshot?',
      width: 12,
      height: 6,
      unit: 'none',
      min: 0,
      thresholds: lowIsGood(1, 1, 'replication'),
      queries: [
        { expr: `sum by (problem) (weir_replication_problem{${JOB}}) > 0`, legend: '{{problem}}' },
        { expr: `sum(weir_replication_problem{${JOB}})`, legend: 'all' },
      ],
    },
  ],
};

export const LIMITS: Dashboard = {
  uid: 'weir-limits',
  title: 'Weir / Limits',
  variables: ['job', 'domain'],
  rows: [UTILIZATION, CLIENTS, REJECTIONS, CONFIGURATION, CUSTOMERS],
};
