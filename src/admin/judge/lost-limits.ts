/** Notices an edit that took the limit from traffic which keeps arriving, as a mistyped `value` does. */
import { describeEdit, type NamedLimit } from '../../core/limits-edit.ts';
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
/** A limit that is narrowed to 1% of its traffic gets none of this many requests in 1 of 23,000 cases. */
const NARROWED_REQUESTS_MIN = 1000;
const WINDOW_MS: DurationMs = 300_000;
/** Removing a younger limit reverts the edit that added it, and Envoy may send its descriptor for a while longer. */
const ESTABLISHED_MS: DurationMs = 3_600_000;

interface Watch {
  readonly arrivals: RecentIncrease;
  readonly startedAt: MonotonicMs;
  /** The edit's new limits have had traffic. It stays set if they go idle. */
  isDeliberate: boolean;
}

/** Returns the descriptors whose unmatched requests the serving processes must count. */
export function listWatchedDescriptors(
  changes: ReadonlyMap<string, LastChange>,
): WatchedDescriptor[] {
  return [...changes]
    .flatMap(([id, { domain, atMs, unlimited, introducedMs = -Infinity }]) =>
      unlimited === undefined || atMs - introducedMs < ESTABLISHED_MS
        ? []
        : [{ id, domain, atMs, entries: unlimited }],
    )
    .toSorted((a, b) => b.atMs - a.atMs)
    .slice(0, WATCHED_MAX);
}

export class LostLimits {
  /** By the ID of the watched descriptor. */
  #watches = new Map<string, Watch>();

  /** `totals` has the requests of each watched descriptor. `isUsed` tells whether a limit has recent requests. */
  update(
    changes: ReadonlyMap<string, LastChange>,
    totals: ReadonlyMap<string, number>,
    isUsed: (id: string) => boolean,
    now: MonotonicMs,
  ): ServiceProblem[] {
    this.#watches = new Map(
      Array.from(totals.keys(), (id) => [
        id,
        this.#watches.get(id) ?? {
          arrivals: new RecentIncrease(WINDOW_MS),
          startedAt: now,
          isDeliberate: false,
        },
      ]),
    );
    return [...this.#watches].flatMap(([id, watch]): ServiceProblem[] => {
      const removed = changes.get(id);
      if (!removed?.unlimited) return [];
      const { domain, atMs, additions, narrowedTo = [] } = removed;
      const total = totals.get(id) ?? 0;
      const hasTraffic = ({ rule }: NamedLimit): boolean => isUsed(identifyLimit(domain, rule));
      const narrower = listNarrowerLimits(removed, changes);
      // Any other new limit without traffic may be the removed one with a typo.
      const others = additions.filter(({ rule }) => !narrowedTo.some((to) => to.rule === rule));
      const suspects = narrower.some(hasTraffic) ? others : [...narrower, ...others];
      const unused = suspects.find((limit) => !hasTraffic(limit));
      watch.isDeliberate ||= narrower.length + others.length > 0 && unused === undefined;
      if (watch.isDeliberate || watch.arrivals.update(total, now) < REQUESTS_MIN) return [];
      const isEarly = total < NARROWED_REQUESTS_MIN || now - watch.startedAt < WINDOW_MS;
      if (narrower.length > 0 && isEarly) return [];
      const successor = unused ? `. The new limit '${unused.name}' has had no request` : '';
      const text = `requests keep arriving for the limit '${removed.name}' in ${domain}, which ${describeEdit(removed, atMs)}${successor}`;
      return [{ kind: 'limit_lost', domain, text: escapeInvisible(text) }];
    });
  }
}

/** Returns the limits that took over a part of a removed limit's requests, or their replacements from later edits. */
function listNarrowerLimits(
  { domain, atMs, narrowedTo = [] }: LastChange,
  changes: ReadonlyMap<string, LastChange>,
): NamedLimit[] {
  const limits = new Set(narrowedTo);
  const current: NamedLimit[] = [];
  // The loop also visits the limits that it adds, once each.
  for (const limit of limits) {
    const latest = changes.get(identifyLimit(domain, limit.rule));
    if (latest?.unlimited && latest.atMs > atMs) {
      for (const addition of latest.additions) limits.add(addition);
    } else current.push(limit);
  }
  return current;
}
