/**
 * `npm run bench -- --cost` measures the CPU of the service and of Redis per served request, and the p99 latency, on one
 * Redis and on a cluster. It compares this version with 0.3.0 and, given `--peer-command`, with envoyproxy/ratelimit.
 * `--rows` selects some of the targets in ROWS, and `--rounds` changes the number of rounds.
 */
import { estimate, estimateRedisLoad, recommendReplicas } from '../../../src/cli/sizing.ts';
import { readParts } from '../../support/parts.ts';
import { median } from '../median.ts';
import { decimal, line } from '../tables.ts';
import {
  type Cost,
  DESCRIPTORS,
  Deployment,
  type Load,
  type Program,
  Requests,
} from './deployment.ts';

const PLAN_RATE = 10_000;
const LOADS = {
  'full load': { kind: 'closed', connections: 4, inFlight: 400, descriptors: DESCRIPTORS },
  '2,000/s': { kind: 'rate', perSecond: 2000 },
  '10,000/s': { kind: 'rate', perSecond: PLAN_RATE },
  '200 connections': { kind: 'closed', connections: 200, inFlight: 200, descriptors: 1 },
} as const satisfies Record<string, Load>;

type ServiceName = 'Weir' | '0.3.0' | 'peer';
/** One service with a number of Redis servers, under one load. */
type Cell = readonly [service: ServiceName, nodes: number, load: keyof typeof LOADS];
type Read = (...cell: Cell) => Cost;

interface Row {
  readonly title: string;
  /** The highest acceptable value, or NaN for a row that is only reported. */
  readonly target: number;
  /** Returns the row's value for Weir or for 0.3.0. The cells that it reads are the ones that get measured. */
  readonly compute: (read: Read, own: ServiceName) => number;
}

const ROWS: Readonly<Record<string, Row>> = {
  'redis-scale': {
    title: 'Redis CPU, cluster of 3 / one Redis, full load',
    target: 1.8,
    compute: (read, own) => read(own, 3, 'full load').redisUs / read(own, 1, 'full load').redisUs,
  },
  'redis-full': {
    title: 'Redis CPU on a cluster / peer, full load',
    target: 0.25,
    compute: (read, own) =>
      read(own, 3, 'full load').redisUs / read('peer', 3, 'full load').redisUs,
  },
  'redis-cluster': {
    title: 'Redis CPU on a cluster / peer, 2,000/s',
    target: 1.2,
    compute: (read, own) => read(own, 3, '2,000/s').redisUs / read('peer', 3, '2,000/s').redisUs,
  },
  'redis-single': {
    title: 'Redis CPU on one Redis / peer, 2,000/s',
    target: 1,
    compute: (read, own) => read(own, 1, '2,000/s').redisUs / read('peer', 1, '2,000/s').redisUs,
  },
  'weir-scale': {
    title: 'Weir CPU, cluster / one Redis, full load',
    target: 2,
    compute: (read, own) =>
      read(own, 3, 'full load').serviceUs / read(own, 1, 'full load').serviceUs,
  },
  connections: {
    title: 'Weir CPU / peer, 200 connections',
    target: 1 / 8,
    compute: (read, own) =>
      read(own, 1, '200 connections').serviceUs / read('peer', 1, '200 connections').serviceUs,
  },
  'p99-single': createLatencyRow('one Redis', 1),
  'p99-cluster': createLatencyRow('a cluster', 3),
  'total-single': createTotalRow('one Redis', 1),
  'total-cluster': createTotalRow('a cluster', 3),
  'plan-servers': {
    title: 'Redis servers in weir plan, 1,000,000/s',
    target: 30,
    compute: (_, own) => (own === 'Weir' ? countPlannedServers() : Number.NaN),
  },
  'plan-calls-3': createPlanRow('calls', 3),
  'plan-calls-9': createPlanRow('calls', 9),
  'plan-cpu-3': createPlanRow('CPU', 3),
  'plan-cpu-9': createPlanRow('CPU', 9),
};

function createLatencyRow(name: string, nodes: number): Row {
  return {
    title: `p99 on ${name} - 0.3.0, 2,000/s, ms`,
    target: 1.5,
    compute: (read, own) =>
      read(own, nodes, '2,000/s').p99Ms - read('0.3.0', nodes, '2,000/s').p99Ms,
  };
}

function createTotalRow(name: string, nodes: number): Row {
  const total = ({ serviceUs, redisUs }: Cost): number => serviceUs + redisUs;
  return {
    title: `Total CPU on ${name} / peer, full load`,
    target: Number.NaN,
    compute: (read, own) =>
      total(read(own, nodes, 'full load')) / total(read('peer', nodes, 'full load')),
  };
}

function createPlanRow(what: 'calls' | 'CPU', nodes: number): Row {
  const fleet = { requestsPerSecond: PLAN_RATE, descriptors: DESCRIPTORS, leased: 0, replicas: 1 };
  return {
    title: `Redis ${what} on ${nodes} nodes / weir plan, 10,000/s`,
    target: Number.NaN,
    compute: (read, own) => {
      if (own !== 'Weir') return Number.NaN;
      const { redisCalls, redisUs } = read(own, nodes, '10,000/s');
      const { callsPerSecond, cores } = estimateRedisLoad(fleet, nodes);
      return what === 'calls'
        ? (redisCalls * PLAN_RATE) / callsPerSecond
        : (redisUs * PLAN_RATE) / 1e6 / cores;
    },
  };
}

function countPlannedServers(): number {
  const fleet = {
    requestsPerSecond: 1e6,
    descriptors: DESCRIPTORS,
    leased: 0,
    keys: 1e6,
    connections: 100,
  };
  return estimate({ ...fleet, replicas: recommendReplicas(fleet) }).redis?.servers ?? Number.NaN;
}

export interface CostOptions {
  /** Weir's entry point. */
  readonly main: string;
  /** Starts envoyproxy/ratelimit or a service with its settings. Without it, rows that need a peer stay empty. */
  readonly peerCommand: readonly string[] | null;
  /** Prefixes of the keys of ROWS. Empty selects all rows. */
  readonly rows: readonly string[];
  /** False leaves out 0.3.0, except in rows that compare with it. */
  readonly hasBaselineColumn: boolean;
  readonly rounds: number;
  readonly roundMs: number;
  /** The number of distinct values of each descriptor. */
  readonly values: number;
  readonly print: (text: string) => void;
}

const UNMEASURED: Cost = {
  serviceUs: Number.NaN,
  redisUs: Number.NaN,
  redisCalls: Number.NaN,
  servedPerSecond: Number.NaN,
  p99Ms: Number.NaN,
  unserved: Number.NaN,
};

/** Throws if a row name is unknown. */
export async function runTotalCost(options: CostOptions): Promise<void> {
  const { print } = options;
  const rows = selectRows(options.rows);
  const columns: ServiceName[] = options.hasBaselineColumn ? ['Weir', '0.3.0'] : ['Weir'];
  const cells = new Map<string, Cell>();
  const collect: Read = (...cell) => {
    cells.set(formatCell(cell), cell);
    return UNMEASURED;
  };
  for (const { compute } of rows) for (const own of columns) compute(collect, own);
  const costs = await measureCells(
    [...cells].sort(([a], [b]) => a.localeCompare(b)).map(([, cell]) => cell),
    options,
  );

  print(
    `\n${line(['Per served request', 'service µs', 'Redis µs', 'total µs', 'Redis calls', 'p99 ms', 'served/s', 'unserved'])}`,
  );
  for (const [
    name,
    { serviceUs, redisUs, redisCalls, p99Ms, servedPerSecond, unserved },
  ] of costs) {
    const values = [serviceUs, redisUs, serviceUs + redisUs, redisCalls, p99Ms, servedPerSecond];
    print(line([name, ...values.map(decimal), String(unserved)]));
  }
  print(`\n${line(['', ...columns, 'target', ''])}`);
  const read: Read = (...cell) => costs.get(formatCell(cell)) ?? UNMEASURED;
  for (const { title, target, compute } of rows) {
    const values = columns.map((own) => compute(read, own));
    const texts = [...values, target].map((value) =>
      Number.isNaN(value) ? '–' : value.toFixed(3),
    );
    print(line([title, ...texts, (values[0] as number) > target ? 'MISSED' : '']));
  }
}

function selectRows(prefixes: readonly string[]): Row[] {
  const names = Object.keys(ROWS);
  const unknown = prefixes.find((prefix) => !names.some((name) => name.startsWith(prefix)));
  if (unknown !== undefined)
    throw new Error(`invalid --rows '${unknown}': expected any of ${names.join(', ')}`);
  return Object.entries(ROWS)
    .filter(([name]) => prefixes.length === 0 || prefixes.some((prefix) => name.startsWith(prefix)))
    .map(([, row]) => row);
}

function formatCell([service, nodes, load]: Cell): string {
  return `${load}, ${nodes === 1 ? '1 Redis' : `${nodes} nodes`}, ${service}`;
}

/** The cells take turns in each round, so that a temporary slowdown affects them equally. */
async function measureCells(
  cells: readonly Cell[],
  options: CostOptions,
): Promise<Map<string, Cost>> {
  await using resources = new AsyncDisposableStack();
  const requests = new Requests(options.values);
  const deployments = new Map<string, Deployment>();
  const runs: { name: string; run: () => Promise<Cost>; costs: Cost[] }[] = [];
  for (const cell of cells) {
    const [service, nodes, load] = cell;
    const program = findProgram(service, options);
    if (program === null) continue;
    const deployment =
      deployments.get(`${service} ${nodes}`) ??
      (await Deployment.start(program, nodes, requests, resources));
    deployments.set(`${service} ${nodes}`, deployment);
    // A p99 at a fixed rate needs more requests than a mean does.
    const durationMs = load === '2,000/s' ? 2 * options.roundMs : options.roundMs;
    const run = () => deployment.runRound(LOADS[load], durationMs);
    options.print(`Warming up: ${formatCell(cell)}`);
    // V8 optimizes the code again for each kind of load.
    if (service !== 'peer') await deployment.runRound(LOADS[load], durationMs, options.values / 2);
    runs.push({ name: formatCell(cell), run, costs: [] });
  }
  for (let round = 0; round < options.rounds; round += 1) {
    options.print(`Round ${round + 1} of ${options.rounds}`);
    for (const { run, costs } of runs) costs.push(await run());
  }
  return new Map(runs.map(({ name, costs }) => [name, summarize(costs)]));
}

function findProgram(service: ServiceName, { main, peerCommand }: CostOptions): Program | null {
  if (service === 'Weir') return { main };
  if (service === 'peer') return peerCommand && { command: peerCommand };
  const { weir03 } = readParts();
  if (weir03.kind === 'absent') throw new Error(weir03.reason);
  return { main: weir03.path };
}

/** Takes the median of each value separately, and the sum of unserved requests. */
function summarize(costs: readonly Cost[]): Cost {
  const middle = (name: keyof Cost): number => median(costs.map((cost) => cost[name]));
  return {
    serviceUs: middle('serviceUs'),
    redisUs: middle('redisUs'),
    redisCalls: middle('redisCalls'),
    servedPerSecond: middle('servedPerSecond'),
    p99Ms: middle('p99Ms'),
    unserved: costs.reduce((sum, { unserved }) => sum + unserved, 0),
  };
}
