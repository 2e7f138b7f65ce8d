/** The interface through which a usage listing finds and reads counters. The request path does not use it. */
import type { WallMs } from '../core/time.ts';

export interface ScannedKey {
  readonly key: string;
  /** The store replaced the end of the key with a hash. */
  readonly isShortened: boolean;
}

export interface ScanPage {
  readonly keys: readonly ScannedKey[];
  /** '' when the scan is complete. */
  readonly cursor: string;
}

export interface CounterAddress {
  /** The start of the counter's key, which all customers of the limit share. `suffix` holds the descriptor's values. */
  readonly scope: string;
  readonly suffix: string;
  /** Whether a window with this ID can hold the counter. */
  readonly isInWindow: (windowId: string) => boolean;
}

/** A page ends when it has this many keys, so that decoding and encoding it does not delay requests. */
export const PAGE_KEYS = 200;

/** Methods reject with an OperationError. */
export interface CounterSource {
  /** Returns the time by the clock that determines the windows. */
  now(): Promise<WallMs>;
  /**
   * Continues a scan, or starts one if `cursor` is ''. `stems` are key prefixes. Every key that has one of them and
   * exists during the whole scan is returned at least once. Other keys may be returned too.
   */
  scan(stems: readonly string[], cursor: string): Promise<ScanPage>;
  /** Returns the counts in order, with 0 for a missing counter. */
  read(counters: readonly CounterAddress[]): Promise<number[]>;
  close(): void;
}
