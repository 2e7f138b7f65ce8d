import { setImmediate } from 'node:timers/promises';
import type { DurationMs } from '../core/time.ts';
import { monotonicNow } from './clocks.ts';

const SLICE_MS: DurationMs = 2;

let sliceEnd = 0;

/** Await this between the steps of a long task. After every SLICE_MS, it yields so that pending requests can run. */
export async function pace(): Promise<void> {
  if (monotonicNow() < sliceEnd) return;
  await setImmediate();
  sliceEnd = monotonicNow() + SLICE_MS;
}
