/**
 * The scenarios of `npm run bench`. Each is compared with its group and with the baseline, a grpc-js server with an
 * empty handler.
 */

import type { Meter } from '../../src/core/rules/window.ts';

export interface Traffic {
  readonly descriptors: number;
  /** The number of distinct requests, sent round-robin. */
  readonly keys: number;
  /** The first `descriptors` rules match any value. The others match literal values. */
  readonly rules: number;
  readonly algorithm: Algorithm;
}
export type Algorithm = 'fixed_window' | Meter['algorithm'];

/**
 * A `closed` load keeps a fixed number of calls in flight and measures cost. `rate` sends calls on a schedule and
 * measures latency. `idle` measures memory per connection. `h2load` is a closed loop driven by h2load.
 */
export type Load =
  | { readonly kind: 'closed'; readonly connections: number; readonly inFlight: number }
  | { readonly kind: 'rate'; readonly connections: number; readonly perSecond: number }
  | { readonly kind: 'idle'; readonly connections: number }
  | { readonly kind: 'h2load'; readonly connections: number; readonly inFlight: number };

export type Server =
  | {
      readonly kind: 'weir';
      readonly store: 'memory' | 'redis';
      readonly listener: Listener;
      /** GRPC_OVERLOAD_CONTROL. It is off by default, because most loads saturate the server. */
      readonly isControlled?: boolean;
      /** Overrides the entry point. */
      readonly main?: string | undefined;
    }
  | { readonly kind: 'grpc-js' }
  /** Another RateLimitService that is already running (see peer.ts). */
  | { readonly kind: 'peer' };
type Listener = 'native' | 'grpc-js';

export interface Scenario {
  readonly group: Group;
  readonly name: string;
  readonly server: Server;
  readonly traffic: Traffic;
  readonly load: Load;
  /** Included in `--quick`. */
  readonly isQuick: boolean;
}

/** The table title of each group, in order. */
export const GROUPS = {
  sideBySide: 'Comparison: 1,000 keys, 4 connections with 100 calls in flight each, unless noted',
  rate: 'Latency at fixed rates, 4 connections, 1,000 keys',
  matrix: 'Descriptors, keys and stores',
  algorithms: 'Algorithms: 1,000 keys',
  rules: 'Scaling with rules',
  keys: 'Scaling with keys',
  connections: 'Scaling with connections: 1,000 calls in flight in total',
  alone: 'One call in flight on each of 200 connections, like a large Envoy fleet',
  idle: 'Memory per idle connection',
} as const;
export type Group = keyof typeof GROUPS;

/** Each group varies one parameter of this traffic. */
export const DEFAULT_TRAFFIC: Traffic = {
  descriptors: 1,
  keys: 1000,
  rules: 10,
  algorithm: 'fixed_window',
};
/** Resembles an Envoy with four worker threads. */
const CLOSED: Load = { kind: 'closed', connections: 4, inFlight: 400 };
/** Offers the least opportunity for batching. */
const NARROW: Load = { kind: 'closed', connections: 1, inFlight: 100 };
const GRPC_JS: Server = { kind: 'grpc-js' };
const MEMORY: Server = { kind: 'weir', store: 'memory', listener: 'native' };
const REDIS: Server = { kind: 'weir', store: 'redis', listener: 'native' };
const ON_LIBRARY: Server = { kind: 'weir', store: 'memory', listener: 'grpc-js' };
const STORES = [MEMORY, REDIS];

export const BASELINE: Scenario = {
  group: 'sideBySide',
  name: 'grpc-js, empty handler',
  server: GRPC_JS,
  traffic: DEFAULT_TRAFFIC,
  load: CLOSED,
  isQuick: true,
};

export function listScenarios(): Scenario[] {
  return [
    ...sideBySide(),
    ...rates(),
    ...matrix(),
    ...STORES.flatMap(algorithmRows),
    ...[10, 1000, 100_000].map(rulesRow),
    ...[1000, 10_000, 100_000, 1_000_000].map(keysRow),
    ...[1, 10, 100, 1000].map(connectionsRow),
    ...STORES.flatMap(aloneRows),
    idle('grpc-js, empty handler', GRPC_JS),
    idle('Weir', MEMORY),
  ];
}

function sideBySide(): Scenario[] {
  const byH2load: Load = { kind: 'h2load', connections: 4, inFlight: 400 };
  return [
    BASELINE,
    { ...BASELINE, name: 'Weir, memory', server: MEMORY },
    { ...BASELINE, name: 'Weir, Redis', server: REDIS },
    { ...BASELINE, name: 'Weir, memory, on the grpc-js listener', server: ON_LIBRARY },
    { ...BASELINE, name: 'grpc-js, 100 in flight', load: NARROW, isQuick: false },
    { ...BASELINE, name: 'Weir, memory, 100 in flight', server: MEMORY, load: NARROW },
    { ...BASELINE, name: 'Weir, Redis, 100 in flight', server: REDIS, load: NARROW },
    { ...BASELINE, name: 'grpc-js, second process', isQuick: false },
    { ...BASELINE, name: 'grpc-js, driven by h2load', load: byH2load, isQuick: false },
    { ...BASELINE, name: 'Weir, memory, driven by h2load', server: MEMORY, load: byH2load },
  ];
}

function rates(): Scenario[] {
  const row = (
    name: string,
    server: Server,
    perSecond: number,
    { isQuick = false, descriptors = 1 } = {},
  ): Scenario => ({
    group: 'rate',
    name: `${name}, ${formatInteger(perSecond)} requests/s`,
    server,
    traffic: { ...DEFAULT_TRAFFIC, descriptors },
    load: { kind: 'rate', connections: 4, perSecond },
    isQuick,
  });
  return [
    row('grpc-js', GRPC_JS, 5000),
    row('grpc-js', GRPC_JS, 15_000),
    row('Weir, memory', MEMORY, 5000),
    row('Weir, memory', MEMORY, 15_000, { isQuick: true }),
    row('Weir, memory, 8 descriptors', MEMORY, 15_000, { isQuick: true, descriptors: 8 }),
    row('Weir, memory', MEMORY, 40_000),
    row('Weir, Redis', REDIS, 5000),
    row('Weir, Redis', REDIS, 15_000, { isQuick: true }),
    row('Weir, Redis', REDIS, 40_000),
  ];
}

function matrix(): Scenario[] {
  const rows = STORES.flatMap((server) =>
    [1, 1000, 100_000].flatMap((keys) =>
      [1, 2, 4, 8].map((descriptors) => ({ server, descriptors, keys })),
    ),
  );
  return rows.map(({ server, descriptors, keys }) => ({
    ...BASELINE,
    group: 'matrix',
    name: `${storeName(server)}, ${pluralize(keys, 'key')}, ${pluralize(descriptors, 'descriptor')}`,
    server,
    traffic: { ...DEFAULT_TRAFFIC, descriptors, keys },
    isQuick: server === MEMORY && keys === 1000 && (descriptors === 1 || descriptors === 8),
  }));
}

function algorithmRows(server: Server): Scenario[] {
  return (['fixed_window', 'token_bucket', 'sliding_window'] as const).map((algorithm) => ({
    ...BASELINE,
    group: 'algorithms',
    name: `${storeName(server)}, ${algorithm}`,
    server,
    traffic: { ...DEFAULT_TRAFFIC, algorithm },
    isQuick: false,
  }));
}

function rulesRow(rules: number): Scenario {
  return {
    ...BASELINE,
    group: 'rules',
    name: `memory, ${formatInteger(rules)} rules`,
    server: MEMORY,
    traffic: { ...DEFAULT_TRAFFIC, rules },
    isQuick: rules !== 1000,
  };
}

function keysRow(keys: number): Scenario {
  return {
    ...BASELINE,
    group: 'keys',
    name: `memory, ${formatInteger(keys)} keys`,
    server: MEMORY,
    traffic: { ...DEFAULT_TRAFFIC, keys },
    isQuick: false,
  };
}

function connectionsRow(connections: number): Scenario {
  return {
    ...BASELINE,
    group: 'connections',
    name: `memory, ${pluralize(connections, 'connection')}`,
    server: MEMORY,
    load: { kind: 'closed', connections, inFlight: 1000 },
    isQuick: false,
  };
}

/** Measures the cost of overload control on a saturated server that does not need to shed. */
function aloneRows(server: Server): Scenario[] {
  const load: Load = { kind: 'closed', connections: 200, inFlight: 200 };
  const base = { ...BASELINE, group: 'alone', load, isQuick: server === REDIS } as const;
  const name = storeName(server);
  return [
    { ...base, name, server: { ...server, isControlled: true } as Server },
    { ...base, name: `${name}, without overload control`, server },
  ];
}

function idle(name: string, server: Server): Scenario {
  const load: Load = { kind: 'idle', connections: 1000 };
  return { ...BASELINE, group: 'idle', name, server, load };
}

function storeName(server: Server): string {
  return server === REDIS ? 'Redis' : 'memory';
}

function pluralize(count: number, noun: string): string {
  return `${formatInteger(count)} ${noun}${count === 1 ? '' : 's'}`;
}

/** Formats a number with thousands separators. */
export function formatInteger(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}
