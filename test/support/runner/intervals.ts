/** Importing this module records the process's real intervals. Node's own list omits unreferenced timers. */

/** Node sets `_destroyed` however the timer is cleared. */
type Interval = NodeJS.Timeout & { readonly _destroyed?: boolean };

/** Each error holds the stack that started its interval. */
const origins = new Map<Interval, Error>();

globalThis.setInterval = new Proxy(setInterval, {
  apply(start, self, args) {
    forgetCleared();
    const interval = Reflect.apply(start, self, args) as Interval;
    origins.set(interval, new Error('the interval started here'));
    return interval;
  },
});

/** A stack keeps its objects alive, which would look like a leak in a long test. */
function forgetCleared(): void {
  // oxlint-disable-next-line no-underscore-dangle -- the name is Node's
  for (const interval of origins.keys()) if (interval._destroyed === true) origins.delete(interval);
}

export function getRunningIntervals(): ReadonlyMap<NodeJS.Timeout, Error> {
  forgetCleared();
  // No API stops the cleanup timer of grpc-js. It ends by itself, up to 10 s after its last channel closes.
  return new Map([...origins].filter(([, { stack }]) => !stack?.includes('ensureCleanupTask')));
}
