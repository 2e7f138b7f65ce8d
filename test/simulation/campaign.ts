/** Distributes seeds over worker threads. */
import { Worker } from 'node:worker_threads';
import type { Arguments } from './arguments.ts';
import type { RunResult } from './run.ts';
import { runOnce } from './run.ts';
import type { SimulationOptions } from './scenario.ts';

/** `isSame` is null unless the seed ran twice. */
export interface Outcome {
  readonly result: RunResult;
  readonly isSame: boolean | null;
}

export interface SeedJob {
  readonly options: SimulationOptions;
  readonly isTwice: boolean;
}

export async function runJob({ options, isTwice }: SeedJob): Promise<Outcome> {
  const result = await runOnce(options);
  if (!isTwice) return { result, isSame: null };
  const again = await runOnce(options);
  return { result, isSame: again.hash === result.hash };
}

/** With several threads, `onDone` is called in completion order. */
export async function runSeeds(
  args: Arguments,
  onDone: (outcome: Outcome) => Promise<void>,
): Promise<void> {
  const { first, seeds, workers, isTwice } = args;
  let next = 0;
  const take = (): SeedJob | null => {
    if (next >= seeds) return null;
    const options = { ...first, seed: first.seed + next };
    next += 1;
    return { options, isTwice };
  };
  const count = Math.min(workers, seeds);
  if (count === 1) {
    for (let job = take(); job !== null; job = take()) await onDone(await runJob(job));
    return;
  }
  await Promise.all(Array.from({ length: count }, () => runWorker(take, onDone)));
}

function runWorker(
  take: () => SeedJob | null,
  onDone: (outcome: Outcome) => Promise<void>,
): Promise<void> {
  const worker = new Worker(new URL('./main.ts', import.meta.url));
  return new Promise<void>((resolve, reject) => {
    const dispatchNext = (): void => {
      const job = take();
      if (job === null) resolve(worker.terminate().then(() => undefined));
      // A worker thread has no origin.
      // oxlint-disable-next-line unicorn/require-post-message-target-origin
      else worker.postMessage(job);
    };
    worker.on('error', reject);
    worker.on('message', (outcome: Outcome) => void onDone(outcome).then(dispatchNext, reject));
    dispatchNext();
  });
}
