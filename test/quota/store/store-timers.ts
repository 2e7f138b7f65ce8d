/**
 * Watches the timers that `src/quota/store` sets during a test. Other timers are left alone, so unlike fake timers, this
 * needs no process of its own.
 */
import { getCallSites } from 'node:util';
import { expect, onTestFinished } from 'vitest';

/** Node sets `_destroyed` when a timer has fired or was cleared. */
type Timer = NodeJS.Timeout & { readonly _destroyed?: boolean };

/** The longest delay that Node accepts. */
const NEVER_MS = 2 ** 31 - 1;
/** A timer that keeps setting itself to 0 ms would otherwise hang the test. */
const FIRINGS_MAX = 10_000;

/** Something that holds charges while they wait for the leader. */
export interface WaitingRoom {
  readonly waitingCount: number;
  close(): unknown;
}

/** The instance that gets new timers. Null between tests. */
let current: StoreTimers | null = null;

export class StoreTimers {
  readonly #manualClock: (() => number) | undefined;
  readonly #timers = new Map<Timer, { readonly at: number; readonly fire: () => void }>();

  /** With a manual clock, timers fire only in `runDue`. */
  constructor(manualClock?: () => number) {
    this.#manualClock = manualClock;
  }

  /** Closes `room` when the test finishes, and fails the test if a place stays taken or a timer stays set. */
  watch<Room extends WaitingRoom>(room: Room): Room {
    if (current === null) this.#intercept();
    if (current !== this) this.#activate();
    onTestFinished(async () => {
      await room.close();
      expect(room.waitingCount, 'places that are still taken').toBe(0);
    });
    return room;
  }

  runDue(): void {
    const now = this.#manualClock?.() ?? -Infinity;
    let firings = 0;
    for (const [timer, { at, fire }] of this.#timers) {
      if (at > now && isSet(timer)) continue;
      this.#timers.delete(timer);
      if (!isSet(timer)) continue;
      if (timer.hasRef()) throw new Error('a timer keeps the process alive');
      clearTimeout(timer);
      if (++firings > FIRINGS_MAX) throw new Error('a timer keeps firing although no time passes');
      fire();
    }
  }

  /** The hooks run in reverse order, so this one follows the closing of the rooms. */
  #activate(): void {
    // oxlint-disable-next-line typescript/no-this-alias -- there is only one `setTimeout` to share
    current = this;
    onTestFinished(() => {
      const left = [...this.#timers.keys()].filter(isSet);
      for (const timer of left) clearTimeout(timer);
      expect(left.length, 'timers that are still set').toBe(0);
    });
  }

  #intercept(): void {
    const original = globalThis.setTimeout;
    globalThis.setTimeout = new Proxy(original, {
      apply(start, self, args: [fire: () => void, ms: number]) {
        if (current === null || !isCalledByStore())
          return Reflect.apply(start, self, args) as Timer;
        const [fire, ms] = args;
        const now = current.#manualClock?.();
        const timer = start(fire, now === undefined ? ms : NEVER_MS);
        current.#timers.set(timer, { at: (now ?? Infinity) + ms, fire });
        return timer;
      },
    });
    onTestFinished(() => {
      globalThis.setTimeout = original;
      current = null;
    });
  }
}

// oxlint-disable-next-line no-underscore-dangle -- the name is Node's
const isSet = (timer: Timer): boolean => timer._destroyed !== true;

/** The first two frames are this function and the proxy. Source maps would make each timer cost a millisecond. */
function isCalledByStore(): boolean {
  const caller = getCallSites(3, { sourceMap: false })[2];
  return caller?.scriptName.includes('src/quota/store/') === true;
}
