/** The drill-down dashboard for Redis, global quotas, the process, events and certificates. */
import {
  addZeroLine,
  type Dashboard,
  highIsGood,
  lowIsGood,
  neutral,
  oneIsGood,
  type Query,
  type Row,
} from './panel.ts';

const JOB = 'job=~"$job"';
const REPLICA_SELECTOR = `${JOB},instance=~"$instance"`;
const RATE_INTERVAL = '[$__rate_interval]';
const DAY_S = 86_400;
const THIRD_WIDTH = { width: 8, height: 8 } as const;
const HALF_WIDTH = { width: 12, height: 8 } as const;

function buildRateQuery(metric: string, by: string, legend: string): Query {
  return {
    expr: `sum by (${by}) (rate(${metric}{${REPLICA_SELECTOR}}${RATE_INTERVAL})) > 0`,
    legend,
  };
}

/** CPU time per response, over all selected replicas. */
function buildCpuPerRequestExpr(offset = ''): string {
  const sum = (metric: string): string => `sum(rate(${metric}{${REPLICA_SELECTOR}}[5m]${offset}))`;
  return `${sum('process_cpu_seconds_total')} / (${sum('weir_answers_total')} > 0)`;
}

const REDIS: Row = {
  title: 'Redis',
  panels: [
    {
      kind: 'timeseries',
      title: 'Calls and charges',
      question: 'How effective is batching? Each Redis call carries a batch of charges.',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral(),
      queries: [
        buildRateQuery('weir_redis_calls_total', 'redis', '{{redis}} calls'),
        buildRateQuery('weir_redis_charges_total', 'redis', '{{redis}} charges'),
      ],
    },
    {
      kind: 'timeseries',
      title: 'Redis errors',
      question: 'Why do Redis calls fail?',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral('redis'),
      queries: addZeroLine([
        buildRateQuery('weir_redis_timeouts_total', 'redis', '{{redis}} timeouts'),
        buildRateQuery('weir_redis_overloads_total', 'redis', '{{redis}} overloads'),
        buildRateQuery('weir_redis_reconnects_total', 'redis', '{{redis}} reconnects'),
        {
          expr: `sum by (node, class) (rate(weir_redis_errors_total{${REPLICA_SELECTOR}}${RATE_INTERVAL})) > 0`,
          legend: '{{node}} {{class}}',
        },
      ]),
    },
    {
      kind: 'timeseries',
      title: 'Circuit breaker openings',
      question:
        'How often do circuit breakers open? The Overview dashboard can miss brief openings.',
      ...THIRD_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: neutral('redis'),
      queries: [
        {
          expr: `sum(increase(weir_breaker_openings_total{${REPLICA_SELECTOR}}[5m]))`,
          legend: 'all',
        },
        {
          expr: `sum by (node, class) (increase(weir_breaker_openings_total{${REPLICA_SELECTOR}}[5m])) > 0`,
          legend: '{{node}} {{class}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Redis clock skew',
      question:
        'How far is the Redis clock from the replica clocks? Windows follow the Redis clock.',
      ...THIRD_WIDTH,
      unit: 's',
      thresholds: lowIsGood(0.05, 0.5, 'clock'),
      queries: [
        {
          expr: `max by (node) (abs(weir_redis_clock_ahead_seconds{${REPLICA_SELECTOR}}))`,
          legend: '{{node}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Hits during outages',
      question: 'After a Redis outage, how many allowed hits were charged late or lost?',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral('answers-degraded'),
      queries: addZeroLine([
        buildRateQuery('weir_local_hits_replayed_total', 'job', 'charged later'),
        buildRateQuery('weir_local_hits_lost_total', 'job', 'never charged'),
        buildRateQuery('weir_redis_lost_hits_total', 'redis', 'lost by {{redis}}'),
      ]),
    },
    {
      kind: 'timeseries',
      title: 'Redis queue length',
      question: 'How many requests are queued for Redis?',
      ...THIRD_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: neutral('redis'),
      queries: [
        {
          expr: `sum by (node) (weir_redis_queued_requests{${REPLICA_SELECTOR}})`,
          legend: '{{node}}',
        },
      ],
    },
  ],
};

const QUOTAS: Row = {
  title: 'Global quotas',
  isCollapsed: true,
  panels: [
    {
      kind: 'timeseries',
      title: 'Leaders',
      question: 'Is there exactly one leader? Without one, shares expire and failure modes apply.',
      ...HALF_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: oneIsGood('quota-no-leader'),
      queries: [{ expr: `sum by (job) (weir_quota_leader{${JOB}})`, legend: '{{job}}' }],
    },
    {
      kind: 'timeseries',
      title: 'Voters',
      question: 'Can the voters reach each other? The leader needs a majority to grant shares.',
      ...HALF_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: neutral('quota-voter'),
      queries: [
        {
          // Non-voters report no peers and would lower the minimum. Only voters have a Raft term above 0.
          expr: `min by (job) (weir_quota_peers{${JOB}} and on (job, instance) weir_quota_term{${JOB}} > 0) + 1`,
          legend: 'reachable',
        },
        { expr: `max by (job) (weir_quota_voters{${JOB}})`, legend: 'configured' },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Leased limit decisions',
      question:
        'How are leased limits decided? A replica that spends its own share does not wait for the leader.',
      ...HALF_WIDTH,
      unit: 'ops',
      thresholds: neutral('quota-lapsed'),
      isStacked: true,
      queries: [buildRateQuery('weir_quota_decisions_total', 'result', '{{result}}')],
    },
    {
      kind: 'timeseries',
      title: 'Voter clock skew',
      question: 'How far apart are the voter clocks? The warning threshold is 50 ms.',
      ...HALF_WIDTH,
      unit: 's',
      thresholds: lowIsGood(0.05, 0.25, 'clock'),
      queries: [
        {
          expr: `max by (instance) (abs(weir_quota_peer_skew_seconds{${REPLICA_SELECTOR}}))`,
          legend: '{{instance}}',
        },
      ],
    },
  ],
};

const PROCESS: Row = {
  title: 'Process',
  isCollapsed: true,
  panels: [
    {
      kind: 'timeseries',
      title: 'Memory',
      question:
        'Is memory usage growing without bound? At 100% of its memory limit, the process is killed.',
      ...THIRD_WIDTH,
      unit: 'percentunit',
      min: 0,
      thresholds: lowIsGood(0.8, 0.9, 'memory'),
      queries: [
        {
          expr:
            `sum by (instance) (process_resident_memory_bytes{${REPLICA_SELECTOR}}) / ` +
            `sum by (instance) (weir_memory_limit_bytes{${REPLICA_SELECTOR}})`,
          legend: '{{instance}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Event loop lag, p99',
      question: 'Is the process itself adding latency? A healthy replica shows about 10 ms.',
      ...THIRD_WIDTH,
      unit: 's',
      min: 0,
      thresholds: lowIsGood(0.02, 0.05, 'saturated'),
      queries: [
        {
          expr: `max by (instance) (nodejs_eventloop_lag_p99_seconds{${REPLICA_SELECTOR}})`,
          legend: '{{instance}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'CPU per request',
      question: 'Has CPU time per request increased since last week?',
      ...THIRD_WIDTH,
      unit: 's',
      min: 0,
      thresholds: neutral('regression'),
      queries: [
        { expr: buildCpuPerRequestExpr(), legend: 'now' },
        { expr: buildCpuPerRequestExpr(' offset 1w'), legend: 'a week ago' },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Connections',
      question: 'Are Envoy’s connections balanced across replicas?',
      ...THIRD_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: neutral(),
      queries: [
        {
          expr: `sum by (instance) (weir_grpc_connections{${REPLICA_SELECTOR}})`,
          legend: '{{instance}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Canceled calls',
      question: 'Does Envoy cancel calls before Weir responds?',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral('answers-slow'),
      queries: [
        {
          expr: `sum by (instance) (rate(weir_grpc_streams_total{${REPLICA_SELECTOR},event="reset_by_peer"}${RATE_INTERVAL}))`,
          legend: '{{instance}}',
        },
      ],
    },
    {
      kind: 'timeseries',
      title: 'Series',
      question: 'Is metric cardinality growing with traffic?',
      ...THIRD_WIDTH,
      unit: 'none',
      min: 0,
      thresholds: neutral('cardinality'),
      queries: [
        {
          expr: `max by (instance) (scrape_samples_scraped{${REPLICA_SELECTOR}})`,
          legend: '{{instance}}',
        },
      ],
    },
  ],
};

const EVENTS_AND_CERTIFICATES: Row = {
  title: 'Events and certificates',
  isCollapsed: true,
  panels: [
    {
      kind: 'timeseries',
      title: 'Events written',
      question: 'How many audit and abuse events are recorded?',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral(),
      queries: [buildRateQuery('weir_events_written_total', 'kind', '{{kind}}')],
    },
    {
      kind: 'timeseries',
      title: 'Events dropped',
      question: 'Do the event streams have gaps?',
      ...THIRD_WIDTH,
      unit: 'ops',
      min: 0,
      thresholds: neutral('events-lost'),
      queries: addZeroLine([
        buildRateQuery('weir_events_dropped_total', 'kind, reason', '{{kind}}: {{reason}}'),
      ]),
    },
    {
      kind: 'bargauge',
      title: 'Time to certificate expiry',
      question: 'Which certificates need renewal? The warning starts 14 days before expiry.',
      ...THIRD_WIDTH,
      unit: 's',
      min: 0,
      max: 90 * DAY_S,
      thresholds: highIsGood(14 * DAY_S, 3 * DAY_S, 'certificate'),
      query: {
        expr: `min by (certificate) (weir_certificate_end_timestamp_seconds{${JOB}}) - time()`,
        legend: '{{certificate}}',
      },
    },
  ],
};

export const INTERNALS: Dashboard = {
  uid: 'weir-internals',
  title: 'Weir / Internals',
  variables: ['job', 'instance'],
  rows: [REDIS, QUOTAS, PROCESS, EVENTS_AND_CERTIFICATES],
};
