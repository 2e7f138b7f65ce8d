/** Runs one simulation. Any exception counts as a failure of the code under test. */
import { type Fault, formatFault } from './fault-schedule.ts';
import { checkRateAccuracy } from './rate-accuracy.ts';
import type { SimulationOptions } from './scenario.ts';
import { Simulation } from './simulation.ts';
import { checkTenants } from './tenants/check-tenants.ts';
import { Violation } from './violation.ts';

export interface Failure {
  /** The violated invariant, or the error name. */
  readonly invariant: string;
  readonly description: string;
  /** False if the code under test threw an exception. */
  readonly isViolation: boolean;
  /** The true time of the failure. */
  readonly atMs: number;
}

export interface RunResult {
  readonly options: SimulationOptions;
  /** The hash of all events. */
  readonly hash: string;
  readonly failure: Failure | null;
  readonly events: number;
  readonly faults: number;
  readonly crashes: number;
  readonly rejoins: number;
  readonly wrongVolumes: number;
  /** The shares that a replica wanted during a calm phase, but had no room for. */
  readonly deniedShares: number;
  readonly terms: number;
  readonly committed: number;
  readonly admitted: number;
}

export async function runOnce(options: SimulationOptions): Promise<RunResult> {
  const simulation = new Simulation(options);
  let failure: Failure | null = null;
  try {
    // Accuracy and tenants do not depend on the faults, so a run with selected faults skips those checks.
    if (options.keep === null) checkRateAccuracy(options.seed);
    await simulation.run();
    if (options.keep === null) await checkTenants(options.seed);
  } catch (error) {
    failure = toFailure(error, simulation.queue.now);
  }
  return {
    options,
    hash: simulation.hash.text,
    failure,
    events: simulation.queue.count,
    faults: simulation.faults.length,
    crashes: simulation.crashes,
    rejoins: simulation.voters.reduce((sum, { rejoins }) => sum + rejoins, 0),
    wrongVolumes: simulation.wrongVolumes,
    deniedShares: simulation.deniedShares,
    terms: simulation.raftChecks.terms,
    committed: simulation.raftChecks.committedCount,
    admitted: simulation.leaseChecks.admittedCount,
  };
}

export function listFaults(options: SimulationOptions): readonly Fault[] {
  return new Simulation(options).faults;
}

function toFailure(error: unknown, atMs: number): Failure {
  if (error instanceof Violation) {
    const { invariant, message } = error;
    return { invariant, description: message, isViolation: true, atMs };
  }
  const { name, stack = '' } = error as Error;
  return { invariant: name, description: stack, isViolation: false, atMs };
}

/** Formats a failure with the command that reproduces it. */
export function formatFailure({ options, failure }: RunResult): string {
  if (failure === null) return '';
  const seconds = (failure.atMs / 1000).toFixed(3);
  return [
    `seed ${options.seed}: ${failure.description} (at ${seconds} s)`,
    `  npm run sim -- ${formatOptions(options)}`,
    ...listFaults(options)
      .filter(({ at }) => at <= failure.atMs)
      .sort((a, b) => a.at - b.at)
      .map(formatFault),
  ].join('\n');
}

/** Formats options for the command line and the regressions file. */
export function formatOptions({ seed, hours, bugs, keep }: SimulationOptions): string {
  const args = [`--seed ${seed} --hours ${hours}`, ...bugs.map((bug) => `--bug ${bug}`)];
  if (keep !== null) args.push(`--keep ${keep.join(',') || 'none'}`);
  return args.join(' ');
}
