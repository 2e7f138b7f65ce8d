/**
 * The entry point of `npm run sim`. Prints each failing seed with a reproduction command, then a summary. Exits with 1
 * if a seed failed.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { type MessagePort, parentPort } from 'node:worker_threads';
import { createBugEnv, type SourceBug } from '../support/planted-bug.ts';
import { type Arguments, parseArguments, USAGE } from './arguments.ts';
import { BUGS } from './bugs.ts';
import { type Outcome, runJob, runSeeds, type SeedJob } from './campaign.ts';
import { formatFailure, formatOptions, type RunResult } from './run.ts';
import { shrink } from './shrink.ts';

const REGRESSIONS = new URL('./seeds/regressions.txt', import.meta.url);
/** Further failures are reported without shrinking. */
const SHRUNK_MAX = 3;
const PROGRESS_MS = 60_000;

type Sums = Record<
  | 'events'
  | 'faults'
  | 'crashes'
  | 'rejoins'
  | 'wrongVolumes'
  | 'deniedShares'
  | 'terms'
  | 'committed'
  | 'admitted',
  number
>;

class Report {
  readonly #args: Arguments;
  readonly #startedAt = performance.now();
  readonly #sums: Sums = {
    events: 0,
    faults: 0,
    crashes: 0,
    rejoins: 0,
    wrongVolumes: 0,
    deniedShares: 0,
    terms: 0,
    committed: 0,
    admitted: 0,
  };
  #reportedAt = 0;
  #seeds = 0;
  #failed = 0;
  #different = 0;
  #shrunk = 0;

  constructor(args: Arguments) {
    this.#args = args;
  }

  get isClean(): boolean {
    return this.#failed === 0 && this.#different === 0;
  }

  async add({ result, isSame }: Outcome): Promise<void> {
    this.#seeds += 1;
    for (const name of Object.keys(this.#sums) as (keyof Sums)[]) this.#sums[name] += result[name];
    if (isSame === false) {
      this.#different += 1;
      console.log(`seed ${result.options.seed}: the two runs produced different events`);
    }
    if (result.failure !== null) await this.#addFailure(result);
    if (this.#args.seeds === 1) console.log(`event hash ${result.hash}`);
    if (this.#seconds * 1000 - this.#reportedAt < PROGRESS_MS) return;
    this.#reportedAt = this.#seconds * 1000;
    console.log(`${this.#seeds} of ${this.#args.seeds} seeds, ${this.#seconds.toFixed(0)} s`);
  }

  end(): void {
    const { first, seeds, workers, isTwice } = this.#args;
    const sums = Object.entries(this.#sums).map(([name, sum]) => `${sum} ${name}`);
    console.log(`seeds ${first.seed} to ${first.seed + seeds - 1}, ${first.hours} h each`);
    console.log(`  ${sums.join(', ')}`);
    if (isTwice) console.log(`  ${this.#different} seeds of ${seeds} differ when run again`);
    console.log(`  ${this.#failed} seeds of ${seeds} failed`);
    console.log(`  ${this.#seconds.toFixed(1)} s with ${workers} threads`);
  }

  get #seconds(): number {
    return (performance.now() - this.#startedAt) / 1000;
  }

  async #addFailure(result: RunResult): Promise<void> {
    this.#failed += 1;
    if (this.#args.isQuick) {
      console.log(formatFailure(result));
      // oxlint-disable-next-line unicorn/no-process-exit
      process.exit(1);
    }
    const shouldShrink = this.#shrunk < SHRUNK_MAX;
    if (shouldShrink) this.#shrunk += 1;
    const smallest = shouldShrink ? await shrink(result) : result;
    console.log(formatFailure(smallest));
    if (!this.#args.shouldSave || smallest.failure === null) return;
    const reason = smallest.failure.description.split('\n')[0];
    appendFileSync(REGRESSIONS, `${formatOptions(smallest.options)} # ${reason}\n`);
  }
}

async function main(): Promise<void> {
  let args: Arguments;
  try {
    args = parseArguments(process.argv.slice(2));
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exitCode = 2;
    return;
  }
  const [bug] = args.first.bugs;
  if (bug !== undefined && process.env['WEIR_TEST_BUG'] === undefined) {
    process.exitCode = runBroken(BUGS[bug] as SourceBug);
    return;
  }
  const report = new Report(args);
  await runSeeds(args, (outcome) => report.add(outcome));
  report.end();
  if (!report.isClean) process.exitCode = 1;
}

/** Reruns the command in a process that loads the source with the bug. */
function runBroken(bug: SourceBug): number {
  const args = [fileURLToPath(import.meta.url), ...process.argv.slice(2)];
  const env = { ...process.env, ...createBugEnv(bug) };
  return spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1;
}

/** Runs one seed in a worker thread. */
async function serve(port: MessagePort, job: SeedJob): Promise<void> {
  const outcome = await runJob(job);
  // A thread has no origin.
  // oxlint-disable-next-line unicorn/require-post-message-target-origin
  port.postMessage(outcome);
}

if (parentPort === null) await main();
else {
  const port = parentPort;
  port.on('message', (job: SeedJob) => void serve(port, job));
}
