/**
 * `npm run bench -- --leased` measures a quota group of three processes: how many requests a leased rate allows under
 * skewed demand, and what many leased keys cost. `--control MAIN` measures another build in the same run.
 */
import type { JsonObject } from '@bufbuild/protobuf';
import { Fleet } from '../faults/quota/fleet.ts';
import { type FleetAnswer, FleetLoad, type Target } from '../faults/quota/fleet-load.ts';
import { buildLimitsFiles, isAdmitted } from '../faults/quota/traffic.ts';
import { pause } from '../support/child.ts';
import { median } from './median.ts';
import { readCpuMs } from './process-usage.ts';
import { formatNumber, formatTable } from './report.ts';

type Figures = Record<string, number>;

const LIMIT = 150;
const SKEWED = [0.8, 0.15, 0.05];
const EVEN = [1 / 3, 1 / 3, 1 / 3];
const RATE_CASES = [
  { key: 'skewed_over', wanted: 225, fractions: SKEWED },
  { key: 'skewed_under', wanted: 120, fractions: SKEWED },
  { key: 'even_over', wanted: 225, fractions: EVEN },
] as const;
const RECOVERY_MS = 3000;
const STEADY_MS = 6000;
const KEYS_PER_REPLICA = 960;
const KEYS_MS = 24_000;
const FILES = buildLimitsFiles([
  ...RATE_CASES.map(({ key, wanted }) => ({ key, wanted, unit: 'second', limit: LIMIT })),
  { key: 'user', unit: 'hour', limit: 5000, wanted: 0 },
]);

/** `mains` maps each column's title to the entry point of a build. */
export async function runLeasedRates(
  mains: Readonly<Record<string, string>>,
  runs: number,
  print: (text: string) => void,
): Promise<void> {
  const columns = Object.values(mains).map((main) => ({ main, results: [] as Figures[] }));
  for (let run = 0; run < runs; run += 1) {
    for (const { main, results } of columns)
      results.push({ ...(await measureRates(main)), ...(await measureManyKeys(main)) });
  }
  const rows = Object.keys(columns[0]?.results[0] ?? {}).map((name) => [
    name,
    ...columns.map(({ results }) =>
      formatNumber(median(results.map((all) => all[name] as number))),
    ),
  ]);
  print(formatTable([`Median of ${runs}`, ...Object.keys(mains)], rows));
}

function startFleet(main: string): Promise<Fleet> {
  const env = () => ({ BACKEND_TYPE: 'memory' });
  return Fleet.start({ voters: 3, lessees: 0, files: FILES, env, main });
}

/** Returns the allowed requests as a percentage of the limit or the demand, whichever is lower. */
async function measureRates(main: string): Promise<Figures> {
  await using fleet = await startFleet(main);
  const figures: Figures = {};
  const measure = async ({ key, wanted, fractions }: (typeof RATE_CASES)[number]) => {
    const run = async (split: readonly number[], durationMs: number): Promise<FleetAnswer[]> => {
      const loads = fleet.targets.map((target, index) =>
        send(target, [buildRequest(key, 'ann')], wanted * (split[index] as number), durationMs),
      );
      return (await Promise.all(loads)).flat();
    };
    const toPercent = (answers: readonly FleetAnswer[], fromMs: number, ms: number): number => {
      const beginMs = Math.min(...answers.map(({ dueMs }) => dueMs)) + fromMs;
      const due = answers.filter(({ dueMs }) => dueMs >= beginMs && dueMs < beginMs + ms);
      return (100 * due.filter(isAdmitted).length) / ((Math.min(LIMIT, wanted) * ms) / 1000);
    };
    const before = await run(fractions, RECOVERY_MS + STEADY_MS);
    const after = await run(fractions.toReversed(), 2 * RECOVERY_MS);
    return {
      [`${key}: steady, %`]: toPercent(before, RECOVERY_MS, STEADY_MS),
      [`${key}: 0-3 s after reversal, %`]: toPercent(after, 0, RECOVERY_MS),
      [`${key}: 3-6 s after reversal, %`]: toPercent(after, RECOVERY_MS, RECOVERY_MS),
    };
  };
  return Object.assign(figures, ...(await Promise.all(RATE_CASES.map(measure))));
}

/** Sends each key once, which needs a Raft commit, and then once more, which its share should cover. */
async function measureManyKeys(main: string): Promise<Figures> {
  await using fleet = await startFleet(main);
  const readCpu = (): number => fleet.replicas.reduce((sum, { pid }) => sum + readCpuMs(pid), 0);
  const { targets } = fleet;
  const intervalMs = KEYS_MS / KEYS_PER_REPLICA;
  const sendKeys = async (target: Target, replica: number): Promise<FleetAnswer[]> => {
    const requests = Array.from({ length: KEYS_PER_REPLICA }, (_, index) =>
      buildRequest('user', `${replica}-${index}`),
    );
    // The replicas take turns, as they do behind a round-robin load balancer.
    await pause((replica * intervalMs) / targets.length);
    return send(target, requests, 1000 / intervalMs, KEYS_MS);
  };
  const measure = async (name: string): Promise<Figures> => {
    const cpuBeforeMs = readCpu();
    const answers = (await Promise.all(targets.map(sendKeys))).flat();
    const degraded = answers.filter((answer) => answer.degraded !== null);
    return {
      [`${name}: CPU, s`]: (readCpu() - cpuBeforeMs) / 1000,
      [`${name}: failure mode, %`]: (100 * degraded.length) / answers.length,
    };
  };
  return {
    ...(await measure('new keys')),
    ...(await measure('known keys')),
    'untracked decisions': await fleet.sum('weir_quota_decisions_total', 'result="untracked"'),
  };
}

async function send(
  target: Target,
  requests: readonly JsonObject[],
  ratePerSecond: number,
  durationMs: number,
): Promise<FleetAnswer[]> {
  using load = await FleetLoad.start({ targets: [target], requests, ratePerSecond, durationMs });
  await load.done;
  return [...load.answers()];
}

function buildRequest(key: string, value: string): JsonObject {
  return { domain: 'shop', descriptors: [{ entries: [{ key, value }] }] };
}
