/** Derives the unit costs of `weir plan` from the measured rows, and compares its estimates with them. */
import { MEASURED_COSTS, type UnitCosts } from '../../src/cli/plan/measured-costs.ts';
import { estimateOnServers } from '../../src/cli/plan/sizing.ts';
import { type Figure, LOAD_ROWS, type LoadRow, type Results, readMedian } from './rows.ts';

/** No row may differ from its estimate by more than this factor, in either direction (docs/guides/sizing.md). */
export const PLAN_MARGIN = 1.5;

export const PLANNED = [
  'serviceUs',
  'redisUs',
  'serviceNetBytes',
  'redisNetBytes',
  'residentBytes',
] as const satisfies Figure[];

/** Each unit cost is the value at which the model reproduces one figure of one row. */
export const SOURCES: Readonly<Record<keyof UnitCosts, readonly [row: string, figure: Figure]>> = {
  requestUs: ['one-descriptor', 'serviceUs'],
  descriptorUs: ['saturation', 'serviceUs'],
  clusterDescriptorUs: ['cluster-saturation', 'serviceUs'],
  socketUs: ['connections', 'serviceUs'],
  wakeUs: ['200', 'serviceUs'],
  wakeCoresMax: ['2000', 'serviceUs'],
  redisCallUs: ['sequential', 'redisUs'],
  redisCounterUs: ['saturation', 'redisUs'],
  redisWakeUs: ['200', 'redisUs'],
  redisWakeCoresMax: ['2000', 'redisUs'],
  replicaBytes: ['saturation', 'residentBytes'],
  connectionBytes: ['idle', 'connectionBytes'],
  redisBytes: ['saturation', 'redisBytes'],
  counterBytes: ['saturation', 'counterBytes'],
  requestNetBytes: ['one-descriptor', 'serviceNetBytes'],
  descriptorNetBytes: ['saturation', 'serviceNetBytes'],
  callNetBytes: ['sequential', 'redisNetBytes'],
  counterNetBytes: ['saturation', 'redisNetBytes'],
};

/** The costs depend on each other, so they are solved in turn until they settle. */
const PASSES = 50;
const BISECTIONS = 50;
const COST_MAX = 1e9;
/** Keeps the model monotonic. */
const WAKE_CORES_MAX = 0.9;

/** Returns the estimate of each figure in PLANNED for the load that the row achieved. */
export function predict(
  { id, load, descriptors, servers }: LoadRow,
  results: Results,
  costs: UnitCosts,
): Partial<Record<Figure, number>> {
  const requestsPerSecond = readMedian(results, id, 'weir', 'countedPerSecond');
  // Sequential calls are never batched. To Redis, they look like those of many lightly loaded replicas.
  const isSequential = load.kind === 'closed' && load.inFlight === 1;
  const traffic = { requestsPerSecond, descriptors, connections: load.connections };
  const fleet = { ...traffic, leased: 0, keys: 0, replicas: isSequential ? 1000 : 1 };
  const { replica, redis } = estimateOnServers(fleet, servers, costs);
  return {
    redisUs: ((redis?.cores ?? 0) * 1e6) / requestsPerSecond,
    redisNetBytes: (redis?.netBytesPerSecond ?? 0) / requestsPerSecond,
    ...(!isSequential && {
      serviceUs: (replica.cores * 1e6) / requestsPerSecond,
      serviceNetBytes: replica.netBytesPerSecond / requestsPerSecond,
      residentBytes: replica.bytes,
    }),
  };
}

/** A cost whose row is missing keeps its current value. */
export function deriveCosts(results: Results): UnitCosts {
  const costs = { ...MEASURED_COSTS };
  const names = Object.keys(SOURCES) as (keyof UnitCosts)[];
  for (let pass = 0; pass < PASSES; pass += 1) {
    for (const name of names) costs[name] = solveCost(name, costs, results);
  }
  for (const name of names) costs[name] = Number(costs[name].toPrecision(3));
  return costs;
}

function solveCost(name: keyof UnitCosts, costs: UnitCosts, results: Results): number {
  const [id, figure] = SOURCES[name];
  const measured = readMedian(results, id, 'weir', figure);
  if (Number.isNaN(measured)) return costs[name];
  // These costs are measured directly.
  if (figure === name) return measured;
  const row = LOAD_ROWS.find((candidate) => candidate.id === id) as LoadRow;
  let [low, high] = [0, name.endsWith('CoresMax') ? WAKE_CORES_MAX : COST_MAX];
  const predictWith = (cost: number): number =>
    predict(row, results, { ...costs, [name]: cost })[figure] as number;
  // If no cost reaches the measurement, the result is the lowest cost that comes closest.
  const target = Math.min(measured, predictWith(high));
  for (let step = 0; step < BISECTIONS; step += 1) {
    const middle = (low + high) / 2;
    if (predictWith(middle) < target) low = middle;
    else high = middle;
  }
  return low;
}
