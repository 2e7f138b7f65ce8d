import type { DurationMs, MonotonicMs } from './time.ts';

/** What the server saw of a call whose response did not reach the caller. */
export interface Cancellation {
  readonly arrivedMs: MonotonicMs;
  /** The longest that the caller can have waited before it canceled. Infinity if that is unknown. */
  readonly waitedMs: DurationMs;
  /** When the caller gives up on this attempt: its timeout, or a shorter per-try timeout. 0 if it declared none. */
  readonly timeoutMs: DurationMs;
}

/** `cancellation` is absent if the server cannot tell why the response was lost. */
export type UnreadListener = (cancellation?: Cancellation) => void;
