/** What the benchmark measures: the rows and columns of the tables in docs/reference/performance.md. */
import { median } from './median.ts';
import type { LimitKind } from './traffic.ts';

/**
 * `baseline` is another version of Weir, and `twin` is a second process of that version, which shows the noise. `floor`
 * is the control. `peer` is envoyproxy/ratelimit, `pipelined` adds REDIS_PIPELINE_WINDOW, and `running` is a service that
 * the user has started.
 */
const WEIR_COLUMNS = ['weir', 'baseline', 'twin'] as const;
export const COLUMNS = [...WEIR_COLUMNS, 'floor', 'peer', 'pipelined', 'running'] as const;
export type Column = (typeof COLUMNS)[number];

export type Load =
  | { readonly kind: 'rate'; readonly connections: number; readonly perSecond: number }
  | {
      readonly kind: 'closed';
      readonly connections: number;
      readonly inFlight: number;
      readonly perSecond?: number;
      /** Posts to `/json` over HTTP/1.1, instead of calling gRPC. */
      readonly isJson?: boolean;
    };

/** The trace headers of a call: none, Zipkin's `x-b3-*` or W3C Trace Context. */
export type Tracing = 'plain' | 'b3' | 'traceparent';

export interface LoadRow {
  /** The name for `--rows`. */
  readonly id: string;
  readonly title: string;
  readonly columns: readonly Column[];
  readonly load: Load;
  readonly descriptors: number;
  readonly tracing: Tracing;
  /** Defaults to separate fixed windows. */
  readonly limits?: LimitKind;
  /** The call mode of every request. */
  readonly mode?: 'CHECK' | 'CONSUME' | undefined;
  /** Several Redis servers form a cluster. */
  readonly servers: number;
  /** Gives Node.js the heap of a 512 MiB container. */
  readonly hasSmallHeap?: boolean;
  /** The row that this one takes turns with, because the ratio of the two is the result. */
  readonly turnsWith?: string;
  /** The row only calibrates or checks `weir plan`, and the tables omit it. */
  readonly isForPlan?: boolean;
}

/** Resembles an Envoy with four worker threads. */
const CONNECTIONS = 4;
const SATURATION: Load = { kind: 'closed', connections: CONNECTIONS, inFlight: 400 };
const ONE_CALL_EACH = { kind: 'closed', connections: 200, inFlight: 200 } as const;
const atRate = (perSecond: number): Load => ({ kind: 'rate', connections: CONNECTIONS, perSecond });
const FOR_PLAN = { columns: ['weir'], isForPlan: true } as const;
const ON_CLUSTER = { columns: [...WEIR_COLUMNS, 'peer', 'pipelined'], servers: 3 } as const;

function defineRow(id: string, title: string, load: Load, rest: Partial<LoadRow> = {}): LoadRow {
  return {
    id,
    title,
    load,
    columns: COLUMNS,
    descriptors: 3,
    tracing: 'plain',
    servers: 1,
    ...rest,
  };
}

/** Rows that can share their processes are adjacent. */
export const LOAD_ROWS: readonly LoadRow[] = [
  defineRow('200', '200 requests/s', atRate(200), FOR_PLAN),
  defineRow('2000', '2,000 requests/s', atRate(2000)),
  defineRow('1000', '1,000 requests/s', atRate(1000), FOR_PLAN),
  defineRow('10000', '10,000 requests/s', atRate(10_000), FOR_PLAN),
  defineRow('saturation', 'Saturation', SATURATION),
  defineRow('b3', 'Saturation, traced (B3)', SATURATION, {
    tracing: 'b3',
    turnsWith: 'saturation',
  }),
  defineRow('traceparent', 'Saturation, traced (traceparent)', SATURATION, {
    tracing: 'traceparent',
    turnsWith: 'saturation',
  }),
  defineRow('small-heap', 'Saturation, 512 MiB', SATURATION, {
    columns: WEIR_COLUMNS,
    hasSmallHeap: true,
    turnsWith: 'saturation',
  }),
  defineRow('one-descriptor', 'Saturation, 1 descriptor', SATURATION, {
    ...FOR_PLAN,
    descriptors: 1,
    turnsWith: 'saturation',
  }),
  defineRow('token-bucket', 'Token bucket', SATURATION, {
    columns: ['weir'],
    limits: 'token_bucket',
    turnsWith: 'saturation',
  }),
  defineRow('sliding-window', 'Sliding window', SATURATION, {
    columns: ['weir'],
    limits: 'sliding_window',
    turnsWith: 'saturation',
  }),
  defineRow('all-or-nothing', 'Fixed windows, charged together', SATURATION, {
    columns: WEIR_COLUMNS,
    limits: 'all_or_nothing',
    turnsWith: 'saturation',
  }),
  defineRow('check', 'Saturation, CHECK', SATURATION, {
    columns: ['weir'],
    mode: 'CHECK',
    turnsWith: 'saturation',
  }),
  defineRow('consume', 'Saturation, CONSUME', SATURATION, {
    columns: ['weir'],
    mode: 'CONSUME',
    turnsWith: 'saturation',
  }),
  defineRow('customer-guide', 'The 2 limits of the customer guide', SATURATION, {
    columns: WEIR_COLUMNS,
    limits: 'customer_guide',
    descriptors: 2,
    turnsWith: 'saturation',
  }),
  defineRow('connections', '200 connections', ONE_CALL_EACH),
  defineRow(
    'json',
    '200 connections, `/json`',
    { ...ONE_CALL_EACH, isJson: true },
    {
      columns: [...WEIR_COLUMNS, 'peer', 'pipelined'],
      turnsWith: 'connections',
    },
  ),
  defineRow('mesh', '1,000 connections, 15,000 requests/s', {
    kind: 'closed',
    connections: 1000,
    inFlight: 1000,
    perSecond: 15_000,
  }),
  defineRow(
    'sequential',
    'One call at a time',
    { kind: 'closed', connections: 1, inFlight: 1 },
    FOR_PLAN,
  ),
  defineRow('cluster-2000', 'Cluster, 2,000 requests/s', atRate(2000), ON_CLUSTER),
  defineRow('cluster-saturation', 'Cluster, saturation', SATURATION, ON_CLUSTER),
];

export interface TypicalRow {
  readonly id: string;
  readonly perSecond: number;
  /** Light rows run at the same time, which shortens the benchmark. */
  readonly runsWith?: string;
}

export const TYPICAL_ROWS: readonly TypicalRow[] = [
  { id: 'typical-10', perSecond: 10 },
  { id: 'typical-50', perSecond: 50, runsWith: 'typical-10' },
  { id: 'typical-200', perSecond: 200 },
];

/**
 * What precedes a surge: nothing but the start, minutes of light load, or a minute without connections. An `overload`
 * is a surge beyond the capacity of a warm replica.
 */
export type SurgeKind = 'new' | 'first' | 'return' | 'overload';

export interface SurgeRow extends Pick<LoadRow, 'id' | 'title' | 'tracing'> {
  readonly kind: SurgeKind;
  /** The rate, as a multiple of the capacity of a warm Weir. */
  readonly factor: number;
  /** V8's compiler thread shares one core with the requests. In the other rows, the service may use every core. */
  readonly isPinned?: boolean;
}

export const SURGE_FACTOR = 0.2;

function defineSurgeRows(kind: SurgeKind, title: string): SurgeRow[] {
  const id = `surge-${kind}`;
  return [
    { id, kind, title, factor: SURGE_FACTOR, tracing: 'plain' },
    { id: `${id}-b3`, kind, title: `${title}, B3`, factor: SURGE_FACTOR, tracing: 'b3' },
  ];
}

export const SURGE_ROWS: readonly SurgeRow[] = [
  ...defineSurgeRows('new', 'New replica'),
  {
    id: 'surge-new-pinned',
    kind: 'new',
    title: 'New replica, pinned to one core',
    factor: SURGE_FACTOR,
    tracing: 'plain',
    isPinned: true,
  },
  {
    id: 'surge-new-third',
    kind: 'new',
    title: 'New replica, at a third of the capacity',
    factor: 1 / 3,
    tracing: 'plain',
  },
  ...defineSurgeRows('first', 'After 5 minutes of light load'),
  ...defineSurgeRows('return', 'After a minute without connections'),
  {
    id: 'overload',
    kind: 'overload',
    title: 'Overload at 2× the capacity',
    factor: 2,
    tracing: 'plain',
  },
];

export interface StallRow {
  /** The name for `--rows`. */
  readonly id: string;
  readonly title: string;
  /** Takes about half of a core, once compiled, on the host of the performance page's figures. */
  readonly perSecond: number;
  readonly hasSibling?: boolean;
  readonly limits?: 'customer_guide';
}

export const STALL_ROWS: readonly StallRow[] = [
  { id: 'stall', title: 'One replica', perSecond: 7000 },
  { id: 'stall-sibling', title: 'With a sibling', perSecond: 7000, hasSibling: true },
  {
    id: 'stall-customers',
    title: "The customer guide's limits",
    perSecond: 2500,
    limits: 'customer_guide',
  },
];

/** The results of one round. CPU time and network bytes are per request that Redis counted. */
export interface Figures {
  readonly serviceUs?: number;
  readonly redisUs?: number;
  /** The sum of the two. */
  readonly totalUs?: number;
  /** What Redis received. */
  readonly writtenBytesPerSecond?: number;
  readonly wakeUpsPerSecond?: number;
  readonly rejectedPercent?: number;
  /** The most CPU time that the main thread used while one call waited. */
  readonly stallMs?: number;
  readonly serviceNetBytes?: number;
  readonly redisNetBytes?: number;
  readonly p99Ms?: number;
  readonly countedPerSecond?: number;
  /** Requests that failed, were shed, or were decided without Redis. */
  readonly uncounted?: number;
  readonly privateBytes?: number;
  readonly residentBytes?: number;
  /** The resident memory of an empty Redis server, and its growth per counter. */
  readonly redisBytes?: number;
  readonly counterBytes?: number;
  /** CPU time until the first successful health check. */
  readonly startMs?: number;
  /** The CPU time of a process without requests, as a percentage of one core. */
  readonly idlePercent?: number;
  readonly connectionBytes?: number;
  readonly seconds?: number;
  readonly peakBytes?: number;
  /** Calls without a successful response within Envoy's default timeout. */
  readonly latePercent?: number;
  readonly shedPercent?: number;
  readonly throttledPeriods?: number;
  /** The timely decisions per second of a warm Weir. */
  readonly capacity?: number;
  /** The over-limit calls that were not rejected within Envoy's default timeout. */
  readonly letThroughPercent?: number;
  /** The main thread's CPU use before Redis stalls. */
  readonly corePercent?: number;
  /** The calls that were decided without Redis, per call that arrived while Redis was stopped. */
  readonly degradedRatio?: number;
}
export type Figure = keyof Figures;

/** The rounds by row ID, and then by column. The `customers` row has steps instead of columns. */
export type Results = Record<string, Record<string, Figures[]>>;

export function readRounds(
  results: Results,
  row: string,
  column: string,
  figure: Figure,
): number[] {
  return (results[row]?.[column] ?? []).flatMap((round) => round[figure] ?? []);
}

/** Returns the median of the rounds, or NaN if the figure was not measured. */
export function readMedian(results: Results, row: string, column: string, figure: Figure): number {
  const values = readRounds(results, row, column, figure);
  return values.length === 0 ? Number.NaN : median(values);
}
