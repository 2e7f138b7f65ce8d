/** The on-call dashboard. Rows follow the order of triage: problems, symptoms, Envoy's view, causes, error budget. */
import { RULE_SETS } from './names.ts';
import { addZeroLine, type Dashboard, highIsGood, lowIsGood, neutral, type Row } from './panel.ts';
import { STATUS_PANELS } from './status.ts';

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

const TILE = { width: 5, height: 3 } as const;
const PERCENTILE_COLORS = ['green', 'blue', 'purple'] as const;

const RESPONSES = [
  { answer: 'ok', legend: 'allowed', color: 'green' },
  { answer: 'shadowed', legend: 'allowed by shadow mode', color: 'blue' },
  { answer: 'over_limit', legend: 'over the limit (429)', color: 'orange' },
  { answer: 'refused', legend: 'invalid request', color: 'yellow' },
  { answer: 'store_error', legend: 'Redis error', color: 'red' },
  { answer: 'internal_error', legend: 'internal error or overload', color: 'purple' },
] as const;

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

/**
 * Defaults to 0, because Envoy exports a counter only after its first increment. A dot in a cluster's name changes the
 * metric's name, as `weir:envoy_calls:rate5m` in the rules explains.
 */
function buildEnvoyRateExpr(outcomes: string): string {
  const series = `label_replace({__name__=~"envoy_cluster_(.+_)?ratelimit_(${outcomes})"}, "stat", "$1", "__name__", "(.+)")`;
  return `(sum(rate(${series}[$__rate_interval:15s])) or vector(0))`;
}

const DOMAINS: Row = {
  title: 'Domains',
  panels: [
    {
      kind: 'timeseries',
      title: 'Hits by domain',
      question:
        'Which domains get the traffic? A request counts once for each limit that it matches, times its cost.',
      width: 8,
      height: 8,
      unit: 'ops',
      min: 0,
      thresholds: neutral('quiet-rule'),
      queries: [
        {
          expr: `topk(10, sum by (domain) (rate(weir_rule_hits_total{${JOB}}${RATE_INTERVAL}))) > 0`,
          legend: '{{domain}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Rejections by domain',
      question: 'Which domains reject requests?',
      width: 8,
      height: 8,
      unit: 'reqps',
      min: 0,
      thresholds: neutral('wrong-limit'),
      queries: addZeroLine([
        {
          expr: `topk(10, sum by (domain) (rate(weir_rule_rejections_total{${JOB},outcome="rejected"}${SMOOTHING_RANGE}))) > 0`,
          legend: '{{domain}}',
        },
      ]),
    },
    {
      kind: 'timeseries',
      title: 'Unmatched descriptors by domain',
      question:
        'How many descriptors match no limit? A sudden rise suggests a mistyped domain, key or value. Run weir tail --unmatched to see the descriptors.',
      width: 8,
      height: 8,
      unit: 'ops',
      min: 0,
      thresholds: neutral('unknown-domain'),
      queries: addZeroLine([
        {
          expr: `topk(10, sum by (domain) (rate(weir_unmatched_descriptors_total{${JOB}}${RATE_INTERVAL}))) > 0`,
          legend: '{{domain}}',
        },
      ]),
    },
  ],
};

const HEALTH: Row = {
  title: 'Service health',
  panels: [
    ...STATUS_PANELS,
    {
      kind: 'stat',
      title: 'Requests',
      question:
        'How many rate limit requests does Weir receive? If there is no data, check the Prometheus targets, and that the data source has the same scrape interval as Prometheus.',
      ...TILE,
      width: 4,
      unit: 'reqps',
      thresholds: neutral(),
      expr: `sum(rate(weir_answers_total{${JOB}}${RATE_INTERVAL}))`,
    },
    {
      kind: 'stat',
      title: 'Availability',
      question: 'What percentage of valid requests gets a decision instead of an error?',
      ...TILE,
      unit: 'percentunit',
      decimals: 2,
      thresholds: highIsGood(0.999, 0.99, 'answers-fail'),
      expr: `1 - sum(rate(weir_answers_total{${JOB},answer=~"store_error|internal_error"}${RATE_INTERVAL})) / ${VALID_REQUESTS}`,
    },
    {
      kind: 'stat',
      title: 'Within deadline',
      question: 'What percentage of responses meets the timeout that the caller sent?',
      ...TILE,
      unit: 'percentunit',
      decimals: 2,
      thresholds: highIsGood(0.999, 0.99, 'answers-slow'),
      expr:
        `1 - sum(rate(weir_answers_late_total{${JOB}}${RATE_INTERVAL})) / ` +
        `(sum(rate(weir_answer_duration_seconds_count{${JOB}}${RATE_INTERVAL})) > 0)`,
    },
    {
      kind: 'stat',
      title: 'Exact decisions',
      question: 'What percentage of decisions uses the shared counters instead of a failure mode?',
      ...TILE,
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
      ...TILE,
      unit: 'percentunit',
      decimals: 1,
      // Rejections are what Weir is for, so they never turn this panel red. 10% is the floor of WeirRefusesMuchMore.
      thresholds: {
        steps: [
          { from: null, color: 'blue' },
          { from: 0.1, color: 'orange' },
        ],
        runbook: 'much-turned-away',
      },
      expr:
        `(sum(rate(weir_answers_total{${JOB},answer="over_limit"}${SMOOTHING_RANGE})) - ` +
        `(sum(rate(weir_payments_over_limit_total{${JOB}}${SMOOTHING_RANGE})) or vector(0))) / ` +
        `(sum(rate(weir_answers_total{${JOB}}${SMOOTHING_RANGE})) > 0)`,
    },
  ],
};

const TRAFFIC: Row = {
  title: 'Traffic',
  panels: [
    {
      kind: 'timeseries',
      title: 'Responses',
      question:
        'How does Weir respond? After an invalid request or an error, Envoy allows the request by default.',
      width: 12,
      height: 8,
      unit: 'reqps',
      thresholds: neutral('answers-fail'),
      min: 0,
      queries: [
        ...RESPONSES.map(({ answer, ...style }) => ({
          expr: `sum(rate(weir_answers_total{${JOB},answer="${answer}"}${RATE_INTERVAL})) > 0`,
          ...style,
        })),
        {
          expr: `sum(rate(weir_exempt_calls_total{${JOB}}${RATE_INTERVAL})) > 0`,
          legend: 'of these, exempt',
          color: 'text',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Response latency',
      question:
        'How long does Weir take to respond? Compare this with the timeout of your rate limit filter.',
      width: 12,
      height: 8,
      unit: 's',
      thresholds: neutral('answers-slow'),
      isLogarithmic: true,
      queries: buildQuantileQueries(
        'weir_answer_duration_seconds_bucket',
        'le',
        '',
        [0.5, 0.99, 0.999],
      ).map((query, index) => ({ ...query, color: PERCENTILE_COLORS[index] })),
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
        'What percentage of requests did Envoy allow after an error or a timeout? Only Envoy can count these. The second line includes the requests that failed closed.',
      width: 12,
      height: 6,
      unit: 'percentunit',
      min: 0,
      thresholds: lowIsGood(0.001, 0.01, 'bypassed'),
      queries: [
        {
          expr: `${buildEnvoyRateExpr('failure_mode_allowed')} / (${buildEnvoyRateExpr('ok|error|over_limit')} > 0)`,
          legend: 'failed open',
        },
        {
          expr: `${buildEnvoyRateExpr('error')} / (${buildEnvoyRateExpr('ok|error|over_limit')} > 0)`,
          legend: 'failed open or closed',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Latency seen by Envoy',
      question:
        'How long does a call take, including the network? If it far exceeds “Response latency”, check the event loop lag, and then the network and Envoy.',
      width: 12,
      height: 6,
      unit: 'ms',
      thresholds: neutral('answers-slow'),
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
      width: 12,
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
      question:
        'Is Redis slow? By default, Weir waits for Redis until just before the caller’s deadline.',
      width: 12,
      height: 8,
      unit: 's',
      thresholds: neutral('redis'),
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
      width: 12,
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
      kind: 'timeseries',
      title: 'Circuit breakers',
      question:
        'On how many replicas is a circuit breaker open, for which Redis server, and since when?',
      width: 12,
      height: 8,
      unit: 'none',
      min: 0,
      thresholds: lowIsGood(1, 1, 'redis'),
      queries: [
        {
          expr: `sum(1 - min by (job, instance) (weir_breaker_closed{${JOB}}))`,
          legend: 'replicas with an open breaker',
        },
        {
          expr: `sum by (node, class) (1 - weir_breaker_closed{${JOB}}) > 0`,
          legend: '{{node}} {{class}}',
        },
      ],
    },
    {
      kind: 'table',
      title: 'Replicas',
      question: 'Does any replica differ from the others?',
      width: 24,
      height: 7,
      unit: 'none',
      thresholds: neutral('rules-differ'),
      columns: [
        {
          name: 'State',
          width: 70,
          expr: `max by (instance) (up{${JOB}})`,
          unit: 'none',
          states: [
            { value: 0, text: 'Down', color: 'red' },
            { value: 1, text: 'Up', color: 'green' },
          ],
        },
        { name: 'Replica', label: 'instance' },
        { name: 'Version', label: 'version', width: 100 },
        { name: 'Rule set', label: 'rule_set', width: 140 },
        {
          name: 'Build',
          expr: `max by (instance, version) (weir_build_info{${JOB}})`,
          unit: 'none',
          isHidden: true,
        },
        { name: 'Rules', expr: RULE_SETS, unit: 'none', isHidden: true },
        {
          name: 'Requests/s',
          expr: `sum by (instance) (rate(weir_answers_total{${JOB}}${RATE_INTERVAL}))`,
          unit: 'none',
          decimals: 1,
        },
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
  rows: [HEALTH, TRAFFIC, DOMAINS, SEEN_BY_ENVOY, CAUSES, SLOS],
};
