/** Indexes the last change of each limit, from the recent edits. */

import { computeShortfall } from '../../core/limit-size.ts';
import type { EditedLimit, LimitsEdit } from '../../core/limits-edit.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';

/** Changes of one limit within this time are attempts at one goal, so the way back leads to the largest earlier size. */
const ATTEMPTS_MS: DurationMs = 3_600_000;

export interface LastChange extends EditedLimit {
  readonly domain: string;
  readonly atMs: WallMs;
  /** By `identifyLimit`, every limit that the edit removed in favor of this one. */
  readonly predecessors: readonly string[];
  /** The limits that the same edit added. */
  readonly additions: readonly EditedLimit[];
}

export function identifyLimit(domain: string, rule: string): string {
  return `${domain.length}:${domain}${rule}`;
}

/** Returns the changes by `identifyLimit`. `edits` must be in order, oldest first. */
export function indexLastChanges(edits: readonly LimitsEdit[]): Map<string, LastChange> {
  const changes = new Map<string, LastChange>();
  for (const { domain, atMs, limits } of edits) {
    const additions = limits.filter(({ isAdded }) => isAdded);
    for (const limit of limits) {
      const id = identifyLimit(domain, limit.rule);
      const earlier = changes.get(id);
      const keepsEarlier =
        earlier?.previous &&
        limit.previous &&
        atMs - earlier.atMs < ATTEMPTS_MS &&
        computeShortfall(limit.previous, earlier.previous) === 1;
      const predecessors = [
        ...(earlier?.atMs === atMs ? earlier.predecessors : []),
        ...(limit.predecessor === undefined ? [] : [identifyLimit(domain, limit.predecessor)]),
      ];
      changes.set(id, {
        ...limit,
        domain,
        atMs,
        predecessors,
        additions,
        ...(keepsEarlier && { previous: earlier.previous }),
      });
    }
  }
  return changes;
}
