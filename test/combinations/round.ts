/**
 * A round runs several replica pairs, each with many concurrent scenarios, from one seed. It has phases. Within a phase the
 * wall clock of Redis and of the replicas stands still, so no result depends on the speed of the machine. Between phases the
 * clock jumps forward, operators make changes, and replicas restart.
 */
import { startCounterServers, type Topology } from './counter-servers.ts';
import type { PairCoverage } from './features.ts';
import { generateSettings } from './generate/actions.ts';
import { generateDomain } from './generate/limits-file.ts';
import { Random } from './generate/random.ts';
import { ReplicaPair } from './pair.ts';
import type { Replica } from './replica.ts';
import { Scenario } from './scenario.ts';

/** Shortly before a billing day, the end of February, a daylight saving change, and a new year. */
const START_TIMES = [
  '2028-02-14T22:58:41.250Z',
  '2028-02-28T22:31:07.500Z',
  '2028-03-25T22:49:58.750Z',
  '2027-12-31T22:59:30.125Z',
];
/** All steps of a round together stay below 12 hours, the shortest life of a pay-afterwards marker. */
const CLOCK_STEPS_MS = [1300, 21_000, 64_000, 170_000, 1_900_000, 4_100_000, 7_300_000];
const PHASES = 3;
/** The oracle assumes that caches bypass every credited counter, which holds only for the latest 64. */
const SCENARIOS_WITH_CACHE_MAX = 20;
const LOG_LINES_KEPT = 10;

export interface RoundOptions {
  readonly seed: number;
  /** Per replica pair. */
  readonly scenarios: number;
  /** Per scenario and phase. */
  readonly calls: number;
  readonly faketime: string;
  readonly topology: Topology;
  readonly coverage: PairCoverage;
}

interface Group {
  readonly pair: ReplicaPair;
  readonly scenarios: readonly Scenario[];
  readonly random: Random;
}

/** Throws if Weir disagrees with the oracle. */
export async function runRound(options: RoundOptions): Promise<void> {
  const { seed, calls, coverage } = options;
  const random = new Random(seed);
  let now = Date.parse(random.pick(START_TIMES));
  await using resources = new AsyncDisposableStack();
  const redis = await startCounterServers(options, now, resources);
  const log = takeOverProcess(resources, () => now);
  const groups = generateSettings(random).map((settings, index): Group => {
    const max = settings.LOCAL_CACHE_SIZE_IN_BYTES ? SCENARIOS_WITH_CACHE_MAX : Infinity;
    const domains = Array.from({ length: Math.min(options.scenarios, max) }, (_, number) =>
      generateDomain(random, `domain${number}`),
    );
    const files = domains.map(({ file }) => file);
    const pair = resources.use(new ReplicaPair(`pair${index}`, settings, files, redis.env));
    const scenarios = domains.map((domain) => new Scenario(domain, pair, random.fork(), coverage));
    return { pair, scenarios, random: random.fork() };
  });
  try {
    for (let phase = 0; phase < PHASES; phase += 1) {
      if (phase > 0) now += random.pick(CLOCK_STEPS_MS);
      redis.moveTo(now);
      await settleAll(groups.map((group) => runPhase(group, now, calls)));
    }
  } catch (error) {
    const warnings = log.length === 0 ? '' : `\nLast log warnings:\n${log.join('')}`;
    (error as Error).message += warnings;
    throw error;
  }
}

/** One replica with in-memory counters, which gets the calls of both. */
class LoneReplica extends ReplicaPair {
  override replica(): Replica {
    return super.replica(0);
  }
}

/** Runs one phase without Redis, and so without faketime, restarts or operator changes. */
export async function runRoundInMemory(
  options: Omit<RoundOptions, 'faketime' | 'topology'>,
): Promise<void> {
  const random = new Random(options.seed);
  const now = Date.parse(random.pick(START_TIMES));
  await using resources = new AsyncDisposableStack();
  takeOverProcess(resources, () => now);
  const domains = Array.from({ length: options.scenarios }, (_, number) =>
    generateDomain(random, `domain${number}`),
  );
  const files = domains.map(({ file }) => file);
  const lone = resources.use(new LoneReplica('lone', {}, files, {}));
  await lone.restart(0);
  for (const domain of domains) {
    const scenario = new Scenario(domain, lone, random.fork(), options.coverage);
    scenario.setClock(now);
    await describeFailure(scenario, scenario.sendCalls(options.calls));
  }
}

async function runPhase(
  { pair, scenarios, random }: Group,
  now: number,
  calls: number,
): Promise<void> {
  const sendCalls = (): Promise<void> =>
    settleAll(
      scenarios.map((scenario) => describeFailure(scenario, scenario.sendCalls(calls / 2))),
    );
  for (const scenario of scenarios) scenario.setClock(now);
  await settleAll([pair.restart(0), pair.restart(1)]);
  await pair.awaitChanges();
  await sendCalls();
  // Concurrent changes would conflict with each other.
  for (const scenario of scenarios) await describeFailure(scenario, scenario.operate());
  await pair.publish(random.pick([0, 1]));
  if (random.chance(0.5)) {
    const index = random.pick([0, 1]);
    await pair.restart(index);
    for (const scenario of scenarios) scenario.note(() => `replica ${index} restarts`);
  }
  await pair.awaitChanges();
  await sendCalls();
  await pair.awaitChanges();
  await settleAll(scenarios.map((scenario) => describeFailure(scenario, scenario.checkUsage())));
  // Replicas measure timeouts and cache lifetimes by the monotonic clock, so they must not run while the wall clock jumps.
  await pair.stop();
}

async function describeFailure(scenario: Scenario, step: Promise<void>): Promise<void> {
  try {
    await step;
  } catch (error) {
    (error as Error).message += `\n${scenario.describe()}`;
    throw error;
  }
}

/** Waits for all tasks, so that none outlives its replicas. Then throws the first error in the order of `tasks`. */
async function settleAll(tasks: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(tasks)).filter(
    (result) => result.status === 'rejected',
  );
  if (failures[0] !== undefined) throw failures[0].reason as Error;
}

/** Sets the replicas' wall clock and captures their log until `resources` is disposed. Returns the latest warnings. */
function takeOverProcess(resources: AsyncDisposableStack, wallNow: () => number): string[] {
  const [{ now }, { write }] = [Date, process.stderr];
  const warnings: string[] = [];
  Date.now = wallNow;
  process.stderr.write = (line: string | Uint8Array): boolean => {
    // Generated files and requests cause many warnings, which would crowd out the others.
    const isWarning = /level=(?:warning|error) (?!msg="(?:limits|a request))/.test(String(line));
    if (isWarning && warnings.push(String(line)) > LOG_LINES_KEPT) warnings.shift();
    return true;
  };
  resources.defer(() => {
    Date.now = now;
    process.stderr.write = write;
  });
  return warnings;
}
