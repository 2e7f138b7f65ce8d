/** Generates a fleet, its limits and its faults from a seed. */
import { createSeededRandom } from '../../../support/simulated-disk.ts';

/** `at` is in ms since the first request. */
export type Fault =
  | { readonly kind: 'down' | 'stalled' | 'full' | 'partition'; at: number; readonly ms: number }
  | { readonly kind: 'start' | 'stop'; at: number };

export interface Story {
  readonly seed: number;
  readonly replicas: number;
  readonly windowMs: number;
  /** In requests per window. */
  readonly limit: number;
  readonly isAllOrNothing: boolean;
  readonly routing: 'random' | 'round robin' | 'pinned';
  /** Envoy's timeout. */
  readonly timeoutMs: number;
  /** Faults of Redis and partitions follow each other. Starts and stops overlap them. */
  readonly faults: readonly Fault[];
  /** Two windows after the last fault. */
  readonly endsAt: number;
}

export function generateStory(seed: number): Story {
  const randomBelow = createSeededRandom(seed);
  const pick = <const T>(...choices: T[]): T => choices[randomBelow(choices.length)]!;
  const windowMs = pick(10_000, 60_000);
  const faults: Fault[] = [];
  let end = 0;
  let at = windowMs / 2 + randomBelow(windowMs);
  for (let count = 2 + randomBelow(4); count > 0; count -= 1) {
    const kind = pick('down', 'down', 'stalled', 'stalled', 'full', 'partition');
    // The longest faults outlast a window, and a stopping replica's wait for Redis.
    const ms = 15 + randomBelow(pick(300, 5000, windowMs + 30_000));
    faults.push({ kind, at, ms });
    for (const change of pick([], [], ['start'], ['stop'], ['start', 'stop']))
      faults.push({ kind: change, at: at - 1500 + randomBelow(1500 + Math.ceil(ms / 2)) });
    end = at + ms;
    at = end + 1 + randomBelow(pick(1000, 5000, windowMs));
  }
  return {
    seed,
    replicas: pick(1, 2, 3, 3, 5),
    windowMs,
    limit: pick(20, 100),
    isAllOrNothing: pick(false, true),
    routing: pick('random', 'round robin', 'pinned'),
    timeoutMs: pick(20, 100),
    faults: faults.toSorted((a, b) => a.at - b.at),
    endsAt: end + 2 * windowMs,
  };
}
