/**
 * Branded types that keep the kinds of time apart. Windows use the wall clock. Deadlines and timeouts use the monotonic
 * clock.
 */
declare const kind: unique symbol;

/** Milliseconds since the Unix epoch, on the clock that defines windows (the Redis clock or the host's). */
export type WallMs = number & { readonly [kind]?: 'wall' };

/** Milliseconds since an arbitrary start. This clock never goes back. */
export type MonotonicMs = number & { readonly [kind]?: 'monotonic' };

export type DurationMs = number & { readonly [kind]?: 'duration' };
