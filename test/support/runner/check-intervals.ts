/** Setup file. Fails a test file that leaves an interval running, and clears the interval for the sake of later files. */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll } from 'vitest';
import { getRunningIntervals } from './intervals.ts';

/** Some intervals end by themselves, at their next tick or when a socket closes. Counting polls allows for stalls. */
const POLLS_MAX = 100;
const POLL_INTERVAL_MS = 30;

afterAll(async () => {
  for (let polls = 0; polls < POLLS_MAX && getRunningIntervals().size > 0; polls++)
    await pause(POLL_INTERVAL_MS);
  const running = getRunningIntervals();
  if (running.size === 0) return;
  for (const interval of running.keys()) interval.close();
  const [cause] = running.values();
  throw new Error(`intervals left running: ${running.size}. Close what the tests start.`, {
    cause,
  });
});
