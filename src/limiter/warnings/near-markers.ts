/**
 * Records which `warn_near` warnings any replica has already sent. A marker is a counter in the shared store, and a
 * request claims it by adding 1 hit. The request that finds the marker at 0 sends the warning.
 */
import type { Limit } from '../../core/rules/limit.ts';
import { createMeteredWindow, type LimitWindow } from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { createMarkerCharge, createMarkerLimit } from '../markers.ts';

/** Each counter has up to three markers. The table in near-warnings.ts shows which requests claim each. */
export type MarkerKind = 'first' | 'second' | 'check';

/**
 * The maximum number of entries in each of `#current` and `#previous`. A forgotten marker costs one more store call,
 * not a second warning.
 */
const REMEMBERED_MAX = 20_000;
const REMEMBERED_CHARACTERS_MAX = 2_000_000;

export class NearMarkers {
  readonly #keyPrefix: string;
  readonly #limits = new WeakMap<LimitWindow, Limit>();
  /**
   * The expiry times of the markers that are known to be claimed, by key. When `#current` is full, it replaces
   * `#previous`.
   */
  #current = new Map<string, WallMs>();
  #previous = new Map<string, WallMs>();
  #keyCharacters = 0;

  /** `keyPrefix` is CACHE_KEY_PREFIX. */
  constructor(keyPrefix: string) {
    this.#keyPrefix = keyPrefix;
  }

  /**
   * Returns the charge that claims a marker, or null if this process knows that the marker is already claimed. The
   * marker is remembered immediately, so concurrent requests make only one store call.
   */
  claim(kind: MarkerKind, counter: Check, now: WallMs): Check | null {
    const { window } = counter.limit;
    // The key contains the start of the counter's window, so a claim that arrives late cannot take the next window's
    // marker. `now + resetMs` is the window's end, but clock skew could put it in the next window, so the start is
    // looked up from the middle. A locked-out check uses `now`, because its `resetMs` is the end of the lockout.
    const middle = counter.isLockedOut ? now : now + counter.resetMs - window.lengthMs / 2;
    const start = window.isMetered ? 0 : window.findStart(middle);
    const name = counter.key.slice(this.#keyPrefix.length);
    // Each size of a customer's limit has its own markers, so the warning comes again after an upgrade or a top-up.
    const size = counter.rule?.customerCapacity ?? '';
    const key = `${this.#keyPrefix}near,${kind}${size},${window.id},${start},${name}`;
    if (now < (this.#current.get(key) ?? this.#previous.get(key) ?? 0)) return null;
    this.#remember(key, now + window.lengthMs);
    return createMarkerCharge({ key, limit: this.#getMarkerLimit(window), hits: 1 });
  }

  /**
   * Returns whether this request claimed the marker. If the store call failed, the result is true, because a duplicate
   * warning is better than a lost one.
   */
  complete({ key, before, resetMs }: Check, claimedAt: WallMs): boolean {
    if (resetMs > 0) this.#remember(key, claimedAt + resetMs);
    return before === 0;
  }

  #remember(key: string, expiresAt: WallMs): void {
    if (!this.#current.has(key)) {
      if (
        this.#current.size >= REMEMBERED_MAX ||
        this.#keyCharacters >= REMEMBERED_CHARACTERS_MAX
      ) {
        this.#previous = this.#current;
        this.#current = new Map();
        this.#keyCharacters = 0;
      }
      this.#keyCharacters += key.length;
    }
    this.#current.set(key, expiresAt);
  }

  /**
   * If the counter does not use fixed windows, its marker is a sliding window that allows one hit. A sliding window
   * does not count rejected hits, so failed claims do not extend the marker's lifetime.
   */
  #getMarkerLimit(window: LimitWindow): Limit {
    let limit = this.#limits.get(window);
    if (limit === undefined) {
      const meter = { algorithm: 'sliding_window', requests: 1, capacity: 1 } as const;
      const markerWindow = window.isMetered
        ? createMeteredWindow(window.unit, window.multiplier, meter)
        : window;
      limit = createMarkerLimit({ capacity: 1, window: markerWindow });
      this.#limits.set(window, limit);
    }
    return limit;
  }
}
