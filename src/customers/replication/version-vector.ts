/**
 * A version vector records which writes a copy of shared state includes. A single version number is not enough: after
 * Redis loses data, replicas may write on top of different copies, and neither result is then newer than the other.
 */

import { randomUUID } from 'node:crypto';

/** Has the form `VERSION.WRITER`. The version is microseconds since 1970, raised if needed to exceed earlier writes. */
export type WriteId = string;

/** The latest version of each writer. A copy that includes a write also includes that writer's earlier ones. */
export type VersionVector = Readonly<Record<string, number>>;

/**
 * Each process is a writer. A vector lists at most this many writers. The least recent ones are replaced by one entry,
 * `ALL_WRITERS`, and every write up to its version counts as included. A merge therefore cannot recover a lost write
 * after this many other processes have written.
 */
const WRITERS_MAX = 32;
const ALL_WRITERS = '*';
const RADIX = 36;

export function formatWriteId(version: number, writer: string): WriteId {
  return `${version.toString(RADIX)}.${writer}`;
}

export function parseVersion(id: WriteId): number {
  return Number.parseInt(id, RADIX);
}

function parseWriter(id: WriteId): string {
  return id.slice(id.indexOf('.') + 1);
}

export function findLatestVersion(vector: VersionVector): number {
  return Math.max(0, ...Object.values(vector));
}

function findVersion(vector: VersionVector, writer: string): number {
  return Math.max(vector[writer] ?? 0, vector[ALL_WRITERS] ?? 0);
}

export function includesWrite(vector: VersionVector, id: WriteId): boolean {
  return parseVersion(id) <= findVersion(vector, parseWriter(id));
}

export function includesAll(vector: VersionVector, other: VersionVector): boolean {
  return Object.entries(other).every(([writer, version]) => version <= findVersion(vector, writer));
}

export function addWrite(vector: VersionVector, id: WriteId): VersionVector {
  return joinVectors(vector, { [parseWriter(id)]: parseVersion(id) });
}

export function joinVectors(a: VersionVector, b: VersionVector): VersionVector {
  const latestFirst = Object.keys({ ...a, ...b })
    .filter((writer) => writer !== ALL_WRITERS)
    .map((writer) => [writer, Math.max(a[writer] ?? 0, b[writer] ?? 0)] as const)
    .sort(([, x], [, y]) => y - x);
  const folded = latestFirst[WRITERS_MAX]?.[1] ?? 0;
  const floor = Math.max(a[ALL_WRITERS] ?? 0, b[ALL_WRITERS] ?? 0, folded);
  const kept = Object.fromEntries(latestFirst.filter(([, version]) => version > floor));
  return floor === 0 ? kept : { ...kept, [ALL_WRITERS]: floor };
}

export function isVersionVector(value: unknown): value is VersionVector {
  return (
    typeof value === 'object' && value !== null && Object.values(value).every(Number.isSafeInteger)
  );
}

/**
 * Merges one item from two copies of the state. If only one copy has the item, the other copy's vector decides. If that
 * vector includes the item's write, the item was removed. Otherwise, the item is new. Of two concurrent writes, the
 * later wins.
 */
export function mergeItem<T extends { readonly writeId: WriteId }>(
  [a, vectorA]: readonly [T | undefined, VersionVector],
  [b, vectorB]: readonly [T | undefined, VersionVector],
): T | undefined {
  const isNewInA = a !== undefined && !includesWrite(vectorB, a.writeId);
  const isNewInB = b !== undefined && !includesWrite(vectorA, b.writeId);
  if (isNewInA !== isNewInB) return isNewInA ? a : b;
  if (a === undefined || b === undefined) return undefined;
  const [later, earlier] = parseVersion(a.writeId) > parseVersion(b.writeId) ? [a, b] : [b, a];
  // If neither item is new, the copy with the earlier item has seen the later item and discarded it. The earlier item
  // then wins.
  return isNewInA || a.writeId === b.writeId ? later : earlier;
}

/** Creates the write IDs of one process. */
export class Writer {
  #name = createWriterName();

  /** `timeUs` is the time of the write in microseconds since 1970. */
  createId(after: VersionVector, timeUs: number): WriteId {
    return formatWriteId(Math.max(findLatestVersion(after) + 1, Math.floor(timeUs)), this.#name);
  }

  /**
   * Gives this process a new writer name. Call this when the outcome of a write is unknown. Under the old name, the
   * next write would mark all earlier writes as included, even the one that may have failed.
   */
  rename(): void {
    this.#name = createWriterName();
  }
}

function createWriterName(): string {
  return randomUUID().slice(0, 8);
}
