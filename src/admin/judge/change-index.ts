/** Keeps what follows from the record of edits between polls, because a week of edits takes long to index. */
import { isDeepStrictEqual } from 'node:util';
import { type LimitsEdit, listAllChanges } from '../../core/limits-edit.ts';
import { pace } from '../../runtime/pacer.ts';
import type { Watch } from '../replica/replica.ts';
import { identifyLimit, indexLastChanges, type LastChange, listBaselines } from './last-changes.ts';
import { listWatchedDescriptors } from './lost-limits.ts';

export interface ChangeIndex {
  readonly edits: readonly LimitsEdit[];
  readonly unlistedCuts: readonly LastChange[];
  readonly editsByDomain: ReadonlyMap<string, readonly LimitsEdit[]>;
  /** See `indexLastChanges`. */
  readonly changes: ReadonlyMap<string, LastChange>;
  /** For the dashboards: only the latest change of each limit, which may be an entry of a blocklist. */
  readonly latest: readonly (readonly [id: string, LastChange])[];
  readonly watch: Watch;
}

/** Returns `index` itself if it has the same edit objects, and equal cuts. */
export async function updateChangeIndex(
  index: ChangeIndex | null,
  edits: readonly LimitsEdit[],
  unlistedCuts: readonly LastChange[],
): Promise<ChangeIndex> {
  if (index?.edits.length === edits.length && isDeepStrictEqual(index.unlistedCuts, unlistedCuts)) {
    const known = new Set(index.edits);
    if (edits.every((edit) => known.has(edit))) return index;
  }
  const editsByDomain = Map.groupBy(edits, ({ domain }) => domain);
  const cutsByDomain = Map.groupBy(unlistedCuts, ({ domain }) => domain);
  const changes = new Map<string, LastChange>();
  const latest = new Map<string, readonly [string, LastChange]>();
  for (const [domain, own] of editsByDomain) {
    await pace();
    const cuts = cutsByDomain.get(domain);
    const judged = indexLastChanges(own, cuts);
    for (const [id, change] of judged) changes.set(id, change);
    const shown = own.some(({ blocklistChanges }) => blocklistChanges)
      ? indexLastChanges(
          own.map((edit) => ({ ...edit, limits: listAllChanges(edit) })),
          cuts,
        )
      : judged;
    for (const entry of [...shown].sort(([, a], [, b]) => a.atMs - b.atMs))
      latest.set(identifyLimit(domain, entry[1].rule), entry);
  }
  await pace();
  const watch = { descriptors: listWatchedDescriptors(changes), baselines: listBaselines(changes) };
  await pace();
  const inputs = { edits: [...edits], unlistedCuts };
  return { ...inputs, editsByDomain, changes, latest: [...latest.values()], watch };
}
