/** Indexes the last change of each limit, from the recent edits. */

import type { Baseline } from '../../core/counting/recorded-traffic.ts';
import { computeShortfall } from '../../core/limit-size.ts';
import type { EditedLimit, LimitsEdit } from '../../core/limits-edit.ts';
import type { WallMs } from '../../core/time.ts';

/** The newest changes are compared with the traffic. */
const BASELINES_MAX = 2000;
/** Each costs the requests of the limit that took over one more match. */
const PREDECESSORS_MAX = 20;

export interface LastChange extends EditedLimit {
  readonly domain: string;
  readonly atMs: WallMs;
  /** The limits that the same edit added. */
  readonly additions: readonly EditedLimit[];
}

export function identifyLimit(domain: string, rule: string): string {
  return `${domain.length}:${domain}${rule}`;
}

/** The requests that a limit took over from a removed one have a history of their own, under this name. */
function nameHistory({ rule, predecessor, inherited }: EditedLimit): string {
  return inherited ? `${predecessor} ${JSON.stringify(inherited)}` : rule;
}

/** Returns the changes by `identifyLimit` of the history that shows their effect. `edits` must be in order, oldest first. */
export function indexLastChanges(edits: readonly LimitsEdit[]): Map<string, LastChange> {
  const changes = new Map<string, LastChange>();
  /** By removed limit. Its return ends them. */
  const takeovers = new Map<string, string[]>();
  for (const { domain, atMs, limits } of edits) {
    const additions = limits.filter(({ isAdded }) => isAdded);
    for (const { rule } of limits)
      for (const id of takeovers.get(identifyLimit(domain, rule)) ?? []) changes.delete(id);
    for (const limit of limits) {
      const id = identifyLimit(domain, nameHistory(limit));
      const removed = limit.inherited && identifyLimit(domain, limit.predecessor ?? '');
      if (removed) takeovers.set(removed, [...(takeovers.get(removed) ?? []), id]);
      const earlier = changes.get(id);
      // A second edit must not end the watch over the first, so the way back leads to the largest earlier size.
      const keepsEarlier =
        earlier?.rule === limit.rule &&
        limit.previous !== null &&
        computeShortfall(earlier.previous, limit.previous) > 1;
      const previous = keepsEarlier ? earlier.previous : limit.previous;
      changes.set(id, { ...limit, domain, atMs, additions, previous });
    }
  }
  return changes;
}

export function listBaselines(changes: ReadonlyMap<string, LastChange>): Baseline[] {
  let predecessors = 0;
  return [...changes.values()]
    .sort((a, b) => b.atMs - a.atMs)
    .filter(({ inherited }) => inherited === undefined || ++predecessors <= PREDECESSORS_MAX)
    .slice(0, BASELINES_MAX)
    .map((change) => {
      const { domain, rule, previous, planFactor = 1, inherited: entries } = change;
      const predecessor = entries && { rule: nameHistory(change), entries };
      return { domain, rule, previous, planFactor: planFactor || Infinity, predecessor };
    });
}
