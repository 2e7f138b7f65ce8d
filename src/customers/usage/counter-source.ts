/** Finds and reads counters for `weir usage`. The request path does not use this interface. */
import type { WallMs } from '../../core/time.ts';

export interface ScannedKey {
  readonly key: string;
  /** True if the store replaced the end of the key with a hash. */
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
  /** Whether the counter can be in the memory store's table for this window. The Redis source ignores it. */
  readonly isInWindow: (windowId: string) => boolean;
  /** The counter holds a value instead of a total, so its copies in several tables must not be added up. */
  readonly holdsValue?: boolean;
  /** The key comes from a scan, and must not be shortened again. */
  readonly isShortened?: boolean;
}

/** Only the Redis source can read the result. */
export function toAddress({ key, isShortened }: ScannedKey): CounterAddress {
  return { scope: key, suffix: '', isShortened, isInWindow: () => false };
}

/** Narrows a scan whose prefixes match many keys, so that the unwanted keys do not fill its pages. */
export interface KeyFilter {
  /** Text that each wanted key contains after its prefix. Redis evaluates it. */
  readonly infix: string;
  readonly accepts: (key: string) => boolean;
}

/** A page ends when it has this many keys, so that decoding and encoding it does not delay requests. */
export const PAGE_KEYS = 200;

/** Methods reject with an OperationError. */
export interface CounterSource {
  /** When the store started empty. Absent if its counters outlive this process. */
  readonly createdAt?: WallMs;
  /** Returns the time on the store's clock, which determines the windows. */
  now(): Promise<WallMs>;
  /**
   * Continues a scan, or starts one if `cursor` is ''. A key that starts with one of `prefixes` is returned at least
   * once, provided that it exists during the whole scan. Other keys may be returned too.
   */
  scan(prefixes: readonly string[], cursor: string, filter?: KeyFilter): Promise<ScanPage>;
  /** Finds the servers. Call this before a `read` that does not follow a `scan`. */
  prepare?(): Promise<void>;
  /** Returns the counts in order, with 0 for a missing counter. */
  read(counters: readonly CounterAddress[]): Promise<number[]>;
  close(): void;
}
