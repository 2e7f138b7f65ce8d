/** The on-call dashboard. Rows follow the order of triage: symptoms, Envoy's view, causes, error budget. */
import { type Dashboard, highIsGood, lowIsGood, neutral, type Row } from './panel.ts';

const JOB = 'job=~"$job"';
const RATE_INTERVAL = '[$__rate_interval]';
/** Per-minute limits reject in bursts, so a shorter range would draw a sawtooth. */
const SMOOTHING_RANGE = '[5m]';
/** Excludes invalid requests, which are the caller's error. */
const VALID_REQUESTS = `(sum(rate(weir_answers_total{${JOB},answer!="refused"}${RATE_INTERVAL})) > 0)`;
/** Matches the usual names of Envoy's rate limit cluster. */
const WEIR_CLUSTER_REGEX = '"(?i).*(weir|rate.?limit).*"';
/** Istio names the label `cluster_name` instead of `envoy_cluster_name`. */
const ENVOY_LATENCY_BUCKETS =
  `rate(envoy_cluster_upstream_rq_time_bucket{envoy_cluster_name=~${WEIR_CLUSTER_REGEX}}${RATE_INTERVAL}) or ` +
  `label_replace(rate(envoy_cluster_upstream_rq_time_bucket{cluster_name=~${WEIR_CLUSTER_REGEX}}${RATE_INTERVAL}), ` +
  '"envoy_cluster_name", "$1", "cluster_name", "(.*)")';

/** The default timeout of Envoy's rate limit filter. */
const ENVOY_TIMEOUT_S = 0.02;

function buildQuantileQueries(
  bucket: string,
  by: string,
  legendPrefix: string,
  quantiles: readonly number[],
) {
  return quantiles.map((quantile) => ({
    expr: `histogram_quantile(${quantile}, sum by (${by}) (rate(${bucket}{${JOB}}${RATE_INTERVAL})))`,
    legend: `${legendPrefix}p${quantile * 100}`,
  }));
}

/** Defaults to 0, because Envoy exports a counter only after its first increment. */
function buildEnvoyRateExpr(outcome: string): string {
  return `(sum(rate(envoy_cluster_ratelimit_${outcome}${RATE_INTERVAL})) or vector(0))`;
}

const HEALTH: Row = {
  title: 'Service health',
  panels: [
    {
      kind: 'stat',
      title: 'Requests',
      question: 'How many rate limit requests does Weir receive?',
      width: 4,
      height: 4,
      unit: 'reqps',
      thresholds: neutral(),
      expr: `sum(rate(weir_answers_total{${JOB}}${RATE_INTERVAL})) or vector(0)`,
    },
    {
      kind: 'stat',
      title: 'Availability',
      question: 'What percentage of valid requests gets a decision instead of an error?',
      width: 4,
      height: 4,
      unit: 'percentunit',
      decimals: 2,
      thresholds: highIsGood(0.999, 0.99, 'answers-fail'),
      expr: `1 - sum(rate(weir_answers_total{${JOB},answer=~"store_error|internal_error"}${RATE_INTERVAL})) / ${VALID_REQUESTS}`,
    },
    {
      kind: 'stat',
      title: 'Within 20 ms',
      question: 'What percentage of responses is faster than Envoy’s default timeout?',
      width: 4,
      height: 4,
      unit: 'percentunit',
      decimals: 2,
      thresholds: highIsGood(0.999, 0.99, 'answers-slow'),
      expr:
        `sum(rate(weir_answer_duration_seconds_bucket{${JOB},le="${ENVOY_TIMEOUT_S}"}${RATE_INTERVAL})) / ` +
        `(sum(rate(weir_answer_duration_seconds_count{${JOB}}${RATE_INTERVAL})) > 0)`,
    },
    {
      kind: 'stat',
      title: 'Exact decisions',
      question: 'What percentage of decisions uses the shared counters instead of a failure mode?',
      width: 4,
      height: 4,
      unit: 'percentunit',
      decimals: 2,
      thresholds: highIsGood(0.995, 0.95, 'answers-degraded'),
      expr: `1 - sum(rate(weir_answers_total{${JOB},degraded="true"}${RATE_INTERVAL})) / ${VALID_REQUESTS}`,
    },
    {
      kind: 'stat',
      title: 'Rejected',
      question:
        'What percentage of calls results in a 429? Costs charged after the response never count as rejections.',
      width: 4,
      height: 4,
      unit: 'percentunit',
      decimals: 1,
      thresholds: neutral('much-turned-away'),
      expr:
        `(sum(rate(weir_answers_total{${JOB},answer="over_limit"}${SMOOTHING_RANGE})) - ` +
        `(sum(rate(weir_payments_over_limit_total{${JOB}}${SMOOTHING_RANGE})) or vector(0))) / ` +
        `(sum(rate(weir_answers_total{${JOB}}${SMOOTHING_RANGE})) > 0)`,
    },
    {
      kind: 'stat',
      title: 'Alerts',
      question: 'How many Weir alerts are firing? Each alert has a runbook.',
      width: 4,
      height: 4,
      unit: 'none',
      thresholds: lowIsGood(1, 2, ''),
      expr: 'count(ALERTS{alertname=~"Weir.*",alertstate="firing"}) or vector(0)',
    },
    {
      kind: 'timeseries',
      title: 'Responses',
      question:
        'How does Weir respond? “over_limit” means a 429. “refused” means an invalid request, which Envoy allows by default.',
      width: 12,
      height: 8,
      unit: 'reqps',
      thresholds: neutral('answers-fail'),
      isStacked: true,
      queries: [
        {
          expr: `sum by (answer) (rate(weir_answers_total{${JOB}}${RATE_INTERVAL}))`,
          legend: '{{answer}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Response latency',
      question: 'How close is latency to Envoy’s default timeout of 20 ms?',
      width: 12,
      height: 8,
      unit: 's',
      thresholds: lowIsGood(0.01, ENVOY_TIMEOUT_S, 'answers-slow'),
      isLogarithmic: true,
      queries: buildQuantileQueries(
        'weir_answer_duration_seconds_bucket',
        'le',
        '',
        [0.5, 0.99, 0.999],
      ),
    },
  ],
};

const SEEN_BY_ENVOY: Row = {
  title: 'Envoy (requires Envoy metrics)',
  panels: [
    {
      kind: 'timeseries',
      title: 'Failed open',
      question:
        'What percentage of requests did Envoy allow after an error or a timeout? Only Envoy can count these.',
      width: 12,
      height: 6,
      unit: 'percentunit',
      min: 0,
      thresholds: lowIsGood(0.001, 0.01, 'bypassed'),
      queries: [
        {
          expr: `${buildEnvoyRateExpr('failure_mode_allowed')} / (${['ok', 'error', 'over_limit'].map(buildEnvoyRateExpr).join(' + ')} > 0)`,
          legend: 'failed open',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Latency seen by Envoy',
      question:
        'How long does a call take, including the network? If it far exceeds “Response latency”, check the network and Envoy.',
      width: 12,
      height: 6,
      unit: 'ms',
      thresholds: lowIsGood(10, 20, 'answers-slow'),
      queries: [
        {
          expr: `histogram_quantile(0.99, sum by (le, envoy_cluster_name) (${ENVOY_LATENCY_BUCKETS}))`,
          legend: '{{envoy_cluster_name}} p99',
        },
      ],
    },
  ],
};

const CAUSES: Row = {
  title: 'Redis and replicas',
  panels: [
    {
      kind: 'timeseries',
      title: 'Fallback decisions',
      question: 'Which failure modes are deciding instead of Redis, and why?',
      width: 8,
      height: 8,
      unit: 'ops',
      min: 0,
      thresholds: neutral('answers-degraded'),
      queries: [
        { expr: `sum(rate(weir_degraded_charges_total{${JOB}}${RATE_INTERVAL}))`, legend: 'all' },
        {
          expr: `sum by (mode, reason) (rate(weir_degraded_charges_total{${JOB}}${RATE_INTERVAL})) > 0`,
          legend: '{{mode}}: {{reason}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Redis latency',
      question: 'Is Redis slow? The default REDIS_TIMEOUT is 10 ms.',
      width: 8,
      height: 8,
      unit: 's',
      thresholds: lowIsGood(0.005, 0.01, 'redis'),
      isLogarithmic: true,
      queries: buildQuantileQueries(
        'weir_redis_call_duration_seconds_bucket',
        'le, redis',
        '{{redis}} ',
        [0.5, 0.99],
      ),
    },
    {
      kind: 'timeseries',
      title: 'CPU per replica',
      question: 'Is a replica saturated? 100% is one full core per process.',
      width: 8,
      height: 8,
      unit: 'percentunit',
      min: 0,
      thresholds: lowIsGood(0.7, 0.85, 'saturated'),
      queries: [
        {
          expr:
            `sum by (instance) (rate(process_cpu_seconds_total{${JOB}}${RATE_INTERVAL})) / ` +
            `(sum by (instance) (weir_workers{${JOB},state="serving"}) or sum by (instance) (weir_build_info{${JOB}}))`,
          legend: '{{instance}}',
        },
      ],
    },
    {
      kind: 'state-timeline',
      title: 'Circuit breakers',
      question: 'Which Redis servers have an open circuit breaker, and since when?',
      width: 10,
      height: 8,
      unit: 'none',
      thresholds: highIsGood(1, 1, 'redis'),
      zeroLabel: 'open',
      oneLabel: 'closed',
      query: {
        expr: `min by (redis, node, class) (weir_breaker_closed{${JOB}})`,
        legend: '{{redis}} {{node}} {{class}}',
      },
    },
    {
      kind: 'table',
      title: 'Replicas',
      question: 'Does any replica differ from the others?',
      width: 14,
      height: 8,
      unit: 'none',
      thresholds: neutral('rules-differ'),
      labels: ['instance'],
      columns: [
        {
          name: 'Up',
          expr: `max by (instance) (up{${JOB}})`,
          unit: 'none',
          thresholds: highIsGood(1, 1, 'gone'),
        },
        {
          name: 'Requests/s',
          expr: `sum by (instance) (rate(weir_answers_total{${JOB}}${RATE_INTERVAL}))`,
          unit: 'none',
          decimals: 1,
        },
        { name: 'Rule set', expr: `max by (instance) (weir_rule_set_hash{${JOB}})`, unit: 'hex' },
        {
          name: 'Memory',
          expr: `max by (instance) (process_resident_memory_bytes{${JOB}})`,
          unit: 'bytes',
        },
        {
          name: 'Loop lag p99',
          expr: `max by (instance) (nodejs_eventloop_lag_p99_seconds{${JOB}})`,
          unit: 's',
        },
      ],
    },
  ],
};

const SLOS: Row = {
  title: '30-day SLOs',
  panels: [
    {
      kind: 'bargauge',
      title: 'Error budget left',
      question: 'How much of each SLO’s 30-day error budget remains?',
      width: 12,
      height: 6,
      unit: 'percentunit',
      min: 0,
      max: 1,
      thresholds: highIsGood(0.3, 0.1, 'error-budget'),
      query: {
        expr: `clamp_min(weir_slo:budget_left:ratio_30d{${JOB}}, 0)`,
        legend: '{{slo}}',
      },
    },
    {
      kind: 'timeseries',
      title: 'Burn rate (1h)',
      question:
        'How fast is the error budget being spent? A burn rate of 1 spends it in 30 days, and 14.4 spends it in 2 days.',
      width: 12,
      height: 6,
      unit: 'none',
      min: 0,
      thresholds: lowIsGood(6, 14.4, 'error-budget'),
      queries: [
        {
          expr: `weir_slo:errors:ratio_rate1h{${JOB}} / on (slo) group_left () (1 - weir_slo:objective:ratio)`,
          legend: '{{slo}}',
        },
      ],
    },
  ],
};

export const OVERVIEW: Dashboard = {
  uid: 'weir-overview',
  title: 'Weir / Overview',
  variables: ['job'],
  rows: [HEALTH, SEEN_BY_ENVOY, CAUSES, SLOS],
};
