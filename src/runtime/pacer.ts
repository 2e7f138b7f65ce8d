/**
 * The ways in which a long task lets pending requests run.
 *
 * A request through Redis needs several turns of the event loop, and a task that ran in every turn would delay each of
 * them. While requests arrive, tasks that use `pace` or `nextTurn` therefore rest between their slices.
 */
import type { DurationMs, MonotonicMs } from '../core/time.ts';
import { monotonicNow } from './clocks.ts';

const SLICE_MS: DurationMs = 2;
/** Enough for a request to be read, batched, counted and answered. */
const REST_MS: DurationMs = 2;
/** A task is long after this many slices without a longer gap. A scrape or a single admin request needs fewer. */
const LONG_TASK_SLICES_MIN = 10;
const LONG_TASK_GAP_MS_MAX: DurationMs = 100;

let sliceEnd = 0;
let consecutiveSlices = 0;
let longTaskRanAt: MonotonicMs = Number.NEGATIVE_INFINITY;
/** Whether requests have arrived since the current slice began. */
let hasRequests = false;

/** Call this when requests arrive. */
export function recordRequests(): void {
  hasRequests = true;
}

/** Whether a long task, such as an import, has had a slice since the given time. */
export function hasLongTaskSince(since: MonotonicMs): boolean {
  return longTaskRanAt > since;
}

/** Resolves after the event loop has polled for I/O. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

/** Await this between the steps of a long task. After every SLICE_MS, it yields so that pending requests can run. */
export async function pace(): Promise<void> {
  if (monotonicNow() < sliceEnd) return;
  await new Promise<void>(scheduleStep);
}

/** Calls `resume` after the event loop has polled for I/O, and after a rest if one is due. */
function scheduleStep(resume: () => void): void {
  const step = (): void => {
    if (monotonicNow() >= sliceEnd) beginSlice(monotonicNow());
    resume();
  };
  setImmediate(() => {
    if (hasRequests && monotonicNow() >= sliceEnd) setTimeout(() => setImmediate(step), REST_MS);
    else step();
  });
}

function beginSlice(now: MonotonicMs): void {
  if (now - sliceEnd > LONG_TASK_GAP_MS_MAX) consecutiveSlices = 0;
  if (++consecutiveSlices >= LONG_TASK_SLICES_MIN) longTaskRanAt = now;
  hasRequests = false;
  sliceEnd = now + SLICE_MS;
}

/** The resolvers of pending `nextTurn` calls: at most one per connection. */
const turnWaiters: (() => void)[] = [];

/** Resolves in a later event loop turn. Only one caller resumes per turn, in the order of the calls. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (turnWaiters.push(resolve) === 1) scheduleStep(resumeNext);
  });
}

function resumeNext(): void {
  turnWaiters.shift()?.();
  if (turnWaiters.length > 0) scheduleStep(resumeNext);
}

/** Each item may cost hundreds of store calls, as a client does whose billing day must be inferred. */
const BATCH_SIZE = 20;

/** Like `Promise.all` over `items.map`, with a bounded number of calls at once. */
export async function mapInBatches<Item, Result>(
  items: readonly Item[],
  map: (item: Item, index: number) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let start = 0; start < items.length; start += BATCH_SIZE) {
    if (start > 0) await pace();
    const batch = items.slice(start, start + BATCH_SIZE);
    results.push(...(await Promise.all(batch.map((item, index) => map(item, start + index)))));
  }
  return results;
}
