/** Process-wide tuning of V8's optimizing compilers, for replicas that serve few requests. */
import { setFlagsFromString } from 'node:v8';

/** V8's defaults are 3,000 and 500. */
const CALLS_BEFORE_OPTIMIZING = {
  'invocation-count-for-turbofan': 600,
  'minimum-invocations-after-ic-update': 100,
};

/**
 * Makes V8 optimize functions after fewer calls. V8 counts a call in full only if it runs all of the function's code,
 * and a request skips most branches. With the defaults, a replica at 200 requests/s therefore runs partly unoptimized
 * code for minutes, at up to 1.5× the CPU time. Values that the user has set are kept.
 *
 * Call this function before the warm-up, because a function that is already compiled keeps its threshold.
 */
export function tuneCompilers(): void {
  if (Number.parseInt(process.versions.node, 10) < 24) return;
  const userOptions = process.execArgv.join(' ').replaceAll('_', '-');
  for (const [name, calls] of Object.entries(CALLS_BEFORE_OPTIMIZING))
    if (!userOptions.includes(name)) setFlagsFromString(`--${name}=${calls}`);
}
