/** Notices an edit that took the limit from traffic which keeps arriving, as a mistyped `value` does. */
import { describeEdit } from '../../core/limits-edit.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { WatchedDescriptor } from '../replica/replica.ts';
import { identifyLimit, type LastChange } from './last-changes.ts';

/** Each unmatched descriptor is compared with this many removed limits at most. */
const WATCHED_MAX = 20;
/** The last requests of a route that was removed with its limit are no problem. */
const REQUESTS_MIN = 5;
const WINDOW_MS: DurationMs = 300_000;

/** Returns the descriptors whose unmatched requests the serving processes must count. */
export function listWatchedDescriptors(
  changes: ReadonlyMap<string, LastChange>,
): WatchedDescriptor[] {
  return [...changes]
    .flatMap(([id, { domain, atMs, unlimited }]) =>
      unlimited === undefined ? [] : [{ id, domain, atMs, entries: unlimited }],
    )
    .toSorted((a, b) => b.atMs - a.atMs)
    .slice(0, WATCHED_MAX);
}

export class LostLimits {
  /** By the ID of the watched descriptor. */
  #arrivals = new Map<string, RecentIncrease>();

  /** `totals` has the requests of each watched descriptor. `isUsed` tells whether a limit has had any request. */
  update(
    changes: ReadonlyMap<string, LastChange>,
    totals: ReadonlyMap<string, number>,
    isUsed: (id: string) => boolean,
    now: MonotonicMs,
  ): ServiceProblem[] {
    this.#arrivals = new Map(
      Array.from(totals.keys(), (id) => [
        id,
        this.#arrivals.get(id) ?? new RecentIncrease(WINDOW_MS),
      ]),
    );
    return [...this.#arrivals].flatMap(([id, arrivals]): ServiceProblem[] => {
      const removed = changes.get(id);
      if (arrivals.update(totals.get(id) ?? 0, now) < REQUESTS_MIN || !removed?.unlimited)
        return [];
      const { domain, atMs } = removed;
      const added = [...changes.values()].filter(
        (change) => change.domain === domain && change.atMs === atMs && change.isAdded,
      );
      // If every rule that the edit added has traffic, the edit narrowed the limit on purpose.
      const unused = added.find(({ rule }) => !isUsed(identifyLimit(domain, rule)));
      if (added.length > 0 && unused === undefined) return [];
      const successor = unused ? `. The new limit '${unused.name}' has had no request` : '';
      const text = `requests keep arriving for the limit '${removed.name}' in ${domain}, which ${describeEdit(removed, atMs)}${successor}`;
      return [{ kind: 'limit_lost', domain, text: escapeInvisible(text) }];
    });
  }
}
