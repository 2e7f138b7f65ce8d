import { pace } from '../../runtime/pacer.ts';
import {
  formatWriteId,
  mergeItem,
  type VersionVector,
  type WriteId,
} from '../replication/version-vector.ts';
import { formatOverrideTarget, type Override, type OverrideSet } from './override-set.ts';

export interface OverrideCopy extends OverrideSet {
  readonly vector: VersionVector;
}

interface Item {
  readonly override: Override;
  readonly writeId: WriteId;
}

/** Merges two sets after concurrent writes. If either set has cleared an override, the override stays cleared. */
export async function mergeOverrides(a: OverrideCopy, b: OverrideCopy): Promise<OverrideSet> {
  const [older, newer] = a.version < b.version ? [a, b] : [b, a];
  // A stored override may lack a write ID. Only the newer set keeps such overrides, under a synthetic ID.
  const olderItems = await indexByTarget(older, null);
  const newerItems = await indexByTarget(newer, formatWriteId(newer.version * 1000, 'v3'));
  const overrides = [...new Set([...olderItems.keys(), ...newerItems.keys()])].flatMap((target) => {
    const items = [olderItems.get(target), newerItems.get(target)];
    const kept = mergeItem([items[0], older.vector], [items[1], newer.vector]);
    if (kept === undefined) return [];
    // Clearing one domain changes an override of every domain, but not its write ID.
    const except = items.flatMap((item) =>
      item?.writeId === kept.writeId ? (item.override.except ?? []) : [],
    );
    return except.length === 0 ? kept.override : { ...kept.override, except: [...new Set(except)] };
  });
  return { version: newer.version + 1, overrides, credits: newer.credits };
}

async function indexByTarget({ overrides }: OverrideSet, fallbackId: WriteId | null) {
  const items = new Map<string, Item>();
  for (const override of overrides) {
    const writeId = override.writeId ?? fallbackId;
    if (writeId !== null) items.set(formatOverrideTarget(override), { override, writeId });
    await pace();
  }
  return items;
}
