/** Process-wide tuning of V8's optimizing compilers, for replicas that serve few requests. */
import { executionAsyncResource } from 'node:async_hooks';
import { setFlagsFromString } from 'node:v8';

/** V8's defaults are 3,000 and 500. */
const CALLS_BEFORE_OPTIMIZING = {
  'invocation-count-for-turbofan': 600,
  'minimum-invocations-after-ic-update': 100,
};

const tickObjects: object[] = [];

/** Call this function before the warm-up, because V8 fixes a function's threshold when it compiles the function. */
export function tuneCompilers(): void {
  optimizeEarly();
  retainTickShape();
}

/**
 * V8 counts a call in full only if it runs all of the function's code, and a request skips most branches. With the
 * default thresholds, a replica at 200 requests/s runs slow code for minutes. Values that the user has set are kept.
 */
function optimizeEarly(): void {
  if (Number.parseInt(process.versions.node, 10) < 24) return;
  const userOptions = process.execArgv.join(' ').replaceAll('_', '-');
  for (const [name, calls] of Object.entries(CALLS_BEFORE_OPTIMIZING))
    if (!userOptions.includes(name)) setFlagsFromString(`--${name}=${calls}`);
}

/**
 * Node calls `process.nextTick` after every socket read. If full collections find no live tick object, V8 forgets the
 * shape of those objects, and `nextTick` becomes 5× slower for the rest of the process's life.
 */
function retainTickShape(): void {
  process.nextTick(() => tickObjects.push(executionAsyncResource()));
}
