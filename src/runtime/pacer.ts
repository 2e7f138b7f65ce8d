/** The ways in which a long task lets pending requests run. */
import type { DurationMs } from '../core/time.ts';
import { monotonicNow } from './clocks.ts';

const SLICE_MS: DurationMs = 2;

let sliceEnd = 0;

/** Resolves after the event loop has polled for I/O. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

/** Await this between the steps of a long task. After every SLICE_MS, it yields so that pending requests can run. */
export async function pace(): Promise<void> {
  if (monotonicNow() < sliceEnd) return;
  await yieldToEventLoop();
  sliceEnd = monotonicNow() + SLICE_MS;
}

/** The resolvers of pending `nextTurn` calls: at most one per connection. */
const turnWaiters: (() => void)[] = [];

/** Resolves in a later event loop turn. Only one caller resumes per turn, in the order of the calls. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (turnWaiters.push(resolve) === 1) setImmediate(resumeNext);
  });
}

function resumeNext(): void {
  turnWaiters.shift()?.();
  if (turnWaiters.length > 0) setImmediate(resumeNext);
}
