/**
 * Measures startup CPU relative to a baseline process that compiles code on the same core. Cache contention can add a
 * third to startup CPU, but it slows both processes alike.
 */
import { once } from 'node:events';
import { startRedis } from '../support/redis/redis-server.ts';
import { startWeir } from './footprint.ts';
import { forkPinned, PIN } from './one-core.ts';

/** Warm-up iterations of the baseline process. */
const TURNS_BEFORE = 60;

interface Progress {
  readonly turns: number;
  readonly cpuMs: number;
}

/** The baseline slows down by a seventh during the run, so changing this number changes the mean. */
const ROUNDS = 10;

/** Returns the mean CPU cost of a start with Redis, in baseline iterations. */
export async function measureStartCost(): Promise<number> {
  await using redis = await startRedis();
  const baseline = forkPinned('baseline-child.ts', []);
  try {
    let now: Progress = { turns: 0, cpuMs: 0 };
    baseline.on('message', (progress) => {
      now = progress as Progress;
    });
    while (now.turns < TURNS_BEFORE) await once(baseline, 'message');
    let cost = 0;
    for (let round = 0; round < ROUNDS; round += 1) {
      const previous = now;
      await using started = await startWeir(redis.port, PIN);
      cost += (started.startMs * (now.turns - previous.turns)) / (now.cpuMs - previous.cpuMs);
    }
    return cost / ROUNDS;
  } finally {
    baseline.kill('SIGKILL');
  }
}
