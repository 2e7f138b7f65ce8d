/**
 * `npm run bench -- --sizing` compares the estimates of `weir plan` with measurements. If the cost of a request
 * changes, run it and update `MEASURED_COSTS` in src/cli/sizing.ts.
 */
import { build } from '../../scripts/build.mjs';
import { type Estimate, estimate, type FleetLoad } from '../../src/cli/sizing.ts';
import { describeMachine } from './bench.ts';
import { MAIN } from './lean.ts';
import { type Effort, measure, type Result } from './measure.ts';
import { pinGenerator } from './one-core.ts';
import { BASELINE, DEFAULT_TRAFFIC, formatInteger, type Scenario } from './scenario.ts';
import { decimal, line } from './tables.ts';

const RATES = [1000, 5000, 15_000];
const TRAFFICS = [
  { descriptors: 1, keys: 1000 },
  { descriptors: 3, keys: 30_000 },
];
/** Few enough that the cost of connecting is negligible. */
const CONNECTIONS = 20;
/** The baseline's CPU per request at the middle rate, on the reference core of `weir plan`. */
const BASELINE_US = 94;

interface Row {
  readonly scenario: Scenario;
  readonly need: Estimate;
}

const ROWS: readonly Row[] = TRAFFICS.flatMap((traffic) =>
  RATES.map((rate) => createRow(rate, traffic)),
);
const CONTROL = withRate(BASELINE, RATES[1] as number);

interface Comparison {
  readonly title: string;
  readonly measured: number;
  readonly planned: number;
}

export async function runSizing(effort: Effort, print: (text: string) => void): Promise<void> {
  print(await describeMachine());
  await build();
  pinGenerator();
  const scenarios = [CONTROL, ...ROWS.map(({ scenario }) => scenario)];
  const [control, ...results] = (await measure(scenarios, effort)) as [Result, ...Result[]];
  const slowness = control.cpuUs / BASELINE_US;
  print(
    `CPU is divided by ${slowness.toFixed(2)}, the slowdown of this core relative to the reference core.`,
  );
  for (const [index, { scenario, need }] of ROWS.entries()) {
    print(`\n${scenario.name}\n${line(['', 'measured', 'planned', 'measured / planned'])}`);
    for (const { title, measured, planned } of compareWithEstimate(
      results[index] as Result,
      need,
      slowness,
    )) {
      print(line([title, decimal(measured), decimal(planned), (measured / planned).toFixed(2)]));
    }
  }
}

export function compareWithEstimate(
  result: Result,
  { replica, redis }: Estimate,
  slowness: number,
): Comparison[] {
  const { cpuUs, scenario, bytes, redisBytes } = result;
  const perSecond = scenario.load.kind === 'rate' ? scenario.load.perSecond : Number.NaN;
  const percent = (cpuUs * perSecond) / slowness / 1e4;
  return [
    { title: 'CPU, % of a core', measured: percent, planned: replica.cores * 100 },
    { title: 'memory, MB', measured: bytes / 1e6, planned: replica.bytes / 1e6 },
    {
      title: 'Redis memory, MB',
      measured: redisBytes / 1e6,
      planned: (redis?.bytes ?? Number.NaN) / 1e6,
    },
  ];
}

function createRow(
  requestsPerSecond: number,
  { descriptors, keys }: (typeof TRAFFICS)[number],
): Row {
  const counters = descriptors * keys;
  const name = `${formatInteger(requestsPerSecond)} requests/s, descriptors: ${descriptors}, counters: ${formatInteger(counters)}`;
  // Overload control is off, because a machine stall would shed a call and end the run.
  const server = { kind: 'weir', store: 'redis', listener: 'native', main: MAIN } as const;
  const traffic = { ...DEFAULT_TRAFFIC, descriptors, keys };
  const fleet: FleetLoad = {
    requestsPerSecond,
    descriptors,
    leased: 0,
    keys: counters,
    replicas: 1,
    connections: CONNECTIONS,
  };
  const scenario = withRate({ ...BASELINE, name, server, traffic }, requestsPerSecond);
  return { scenario, need: estimate(fleet) };
}

function withRate(scenario: Scenario, perSecond: number): Scenario {
  return { ...scenario, load: { kind: 'rate', connections: CONNECTIONS, perSecond } };
}
