/**
 * `npm run bench -- --peer ADDRESS,PID,REDIS_PID` compares Weir with a RateLimitService that is already running, for example
 * `--peer 127.0.0.1:8081,4711,4712`. The optional PIDs are used to read CPU time. Both services receive the same load in turns,
 * so a temporary slowdown of the machine doesn't distort the ratios.
 *
 * Pin the peer to the core that Weir uses (`taskset -c 1` on two cores), and give it its own store and these limits:
 *
 *     domain: checkout
 *     descriptors:
 *       - { key: remote_address, rate_limit: { unit: hour, requests_per_unit: 4000000000 } }
 *       - { key: header_1, rate_limit: { unit: hour, requests_per_unit: 4000000000 } }
 *       # and so on, up to header_7
 */
import { readFileSync } from 'node:fs';
import { describeMachine } from './bench.ts';
import { type Effort, measure, type Result } from './measure.ts';
import { PIN, pinGenerator } from './one-core.ts';
import { BASELINE, DEFAULT_TRAFFIC, type Load, type Scenario, type Server } from './scenario.ts';
import { decimal, line, ratio } from './tables.ts';
import type { Peer } from './target.ts';

interface Shape {
  readonly name: string;
  readonly load: Load;
  readonly descriptors: number;
}

const closed = (connections: number, inFlight: number): Load => ({
  kind: 'closed',
  connections,
  inFlight,
});

export const SHAPES: readonly Shape[] = [
  { name: '4 connections x 50 concurrent calls', load: closed(4, 200), descriptors: 1 },
  {
    name: '4 connections x 50 concurrent calls, 8 descriptors',
    load: closed(4, 200),
    descriptors: 8,
  },
  { name: '200 connections x 1 call', load: closed(200, 200), descriptors: 1 },
  { name: 'sequential calls', load: closed(1, 1), descriptors: 1 },
  {
    name: '2,000 requests/s',
    load: { kind: 'rate', connections: 4, perSecond: 2000 },
    descriptors: 1,
  },
  {
    name: '5,000 requests/s',
    load: { kind: 'rate', connections: 4, perSecond: 5000 },
    descriptors: 1,
  },
];

const NAMES = ['peer', 'Weir, Redis', 'Weir, memory'] as const;
/** A reading that a load does not produce is NaN, and its row is omitted. */
const READINGS: readonly (readonly [title: string, read: (result: Result) => number])[] = [
  ['CPU per request, µs', ({ cpuUs }) => cpuUs],
  ['Redis CPU per request, µs', ({ redisCpuUs }) => redisCpuUs],
  ['mean latency, µs', latencyUs],
  ['p50 latency, ms', ({ latency }) => latency?.p50 ?? Number.NaN],
  ['p99 latency, ms', ({ latency }) => latency?.p99 ?? Number.NaN],
  ['failed calls', ({ failed }) => failed || Number.NaN],
  ['private memory, MiB', ({ ownBytes }) => ownBytes / 2 ** 20],
];

/** Parses `host:port[,pid[,redisPid]]`. Throws if the text is malformed or a process does not exist. */
export function parsePeer(text: string): Peer {
  const [, host, port, ...ids] = /^([^,]+):(\d{1,5})(?:,(\d+))?(?:,(\d+))?$/.exec(text) ?? [];
  if (host === undefined) throw new Error(`invalid --peer '${text}': expected host:port,pid`);
  const [pid = null, redisPid = null] = ids.map((id: string | undefined) => {
    if (id === undefined) return null;
    if (readAllowedCores(Number(id)) === null)
      throw new Error(`invalid --peer: no process has the PID ${id}`);
    return Number(id);
  });
  return { host, port: Number(port), pid, redisPid };
}

export interface PeerBenchOptions {
  readonly effort: Effort;
  readonly print: (text: string) => void;
  /** Defaults to all shapes. */
  readonly shapes?: readonly Shape[];
  /** Weir's entry point. Defaults to the source. */
  readonly main?: string;
}

/** Prints the ratios and measurements for each load shape. */
export async function runPeerComparison(
  peer: Peer,
  { effort, print, shapes = SHAPES, main }: PeerBenchOptions,
): Promise<void> {
  print(await describeMachine());
  pinGenerator();
  const [, , core] = PIN;
  const peerCores = peer.pid === null ? null : readAllowedCores(peer.pid);
  if (core !== undefined && peerCores !== null && peerCores !== core) {
    print(
      `The peer may use cores ${peerCores}, Weir has core ${core}: start it with 'taskset -c ${core}'.`,
    );
  }
  const [, ...own] = NAMES;
  for (const shape of shapes) {
    print(`\n${shape.name}\n${line(['', ...own.map((name) => `${name} / peer`), ...NAMES])}`);
    const results = await measure(buildScenarios(shape, main), effort, peer);
    for (const [title, read] of READINGS) {
      const values = results.map(read);
      if (!values.every(Number.isNaN)) print(line([title, ...formatComparison(values)]));
    }
  }
}

/** The order matches NAMES. */
function buildScenarios({ name, load, descriptors }: Shape, main: string | undefined): Scenario[] {
  const traffic = { ...DEFAULT_TRAFFIC, descriptors };
  // With more calls in flight, Weir is never idle and would shed some.
  const isControlled = load.kind === 'closed' && load.inFlight === load.connections;
  const weir = { kind: 'weir', listener: 'native', isControlled, main } as const;
  const servers: Server[] = [
    { kind: 'peer' },
    { ...weir, store: 'redis' },
    { ...weir, store: 'memory' },
  ];
  return servers.map((server) => ({ ...BASELINE, name, server, traffic, load }));
}

/** The first value belongs to the peer. */
export function formatComparison(values: readonly number[]): string[] {
  const [peerValue = Number.NaN, ...own] = values;
  return [...own.map((value) => ratio(value, peerValue)), ...values.map(decimal)];
}

/** Derives the mean latency from concurrency and throughput (Little's law). */
function latencyUs({ scenario: { load }, perSecond }: Result): number {
  return load.kind === 'closed' ? (load.inFlight * 1e6) / perSecond : Number.NaN;
}

/** Returns a CPU list such as `0-1`, or null if the process does not exist. */
function readAllowedCores(pid: number): string | null {
  try {
    const text = readFileSync(`/proc/${pid}/status`, 'utf8');
    return /^Cpus_allowed_list:\s*(\S+)$/m.exec(text)?.[1] ?? null;
  } catch {
    return null;
  }
}
