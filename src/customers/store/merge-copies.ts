/**
 * Merges two copies of the customer records that each have writes the other lacks, which happens after Redis loses
 * data. For each field of each record, the newest write that meant to set the field wins. A removal sets all fields.
 */

import { createHash } from 'node:crypto';
import { combineRecords, includesField, UNDATED_FIELDS } from '../records/record-fields.ts';
import { findKeepReason } from '../records/replace-scope.ts';
import {
  findLatestVersion,
  formatWriteId,
  includesAll,
  includesWrite,
  mergeItem,
  parseVersion,
  type VersionVector,
  type WriteId,
} from '../replication/version-vector.ts';
import type { Copy } from './copy.ts';
import type { Intent } from './intent-log.ts';
import { hashText, parseRecordName, type StoredRecord } from './record-bucket.ts';
import { addRecordWrite, joinRecordVectors } from './record-vector.ts';

/** Starts the writer name of a record that has fields from both copies. */
const MERGE_WRITER = 'merge-';

/** A record that both copies have changed. The texts are those of Redis, the other copy, and the result. */
export interface Conflict {
  readonly name: string;
  readonly stored: string;
  readonly own: string;
  readonly merged: string;
}

/** A write that set `fields`, or all fields if they are absent. */
interface Claim {
  readonly version: number;
  readonly fields?: readonly string[] | undefined;
  /** True if the claim covers only the fields that have a value. */
  readonly needsValue?: boolean;
}

/** Returns a copy with the writes of both. Returns `stored` itself if it already includes all writes of `own`. */
export async function mergeCopies(
  own: Copy,
  stored: Copy,
  listIntents: () => readonly Intent[],
  onConflict: (conflict: Conflict) => void,
): Promise<Copy> {
  if (includesAll(stored.vector, own.vector)) return stored;
  if (includesAll(own.vector, stored.vector)) return own;
  const intents = listIntents();
  const ownSide = new Side(own.vector, stored.vector, intents);
  const storedSide = new Side(stored.vector, own.vector, intents);
  let vector = joinRecordVectors(own.vector, stored.vector);
  // Replicas that merge the same copies get the same ID, and so the same result.
  const hash = createHash('sha256').update(JSON.stringify([own.vector, stored.vector]));
  const writer = MERGE_WRITER + hash.digest('hex').slice(0, 8);
  const writeId = formatWriteId(findLatestVersion(vector), writer);
  const resolve = (a: StoredRecord | undefined, b: StoredRecord | undefined) => {
    const winner = mergeItem([a, own.vector], [b, stored.vector]);
    const texts = [a?.text ?? '', b?.text ?? ''] as const;
    if (texts[0] === texts[1]) return winner;
    const claims = [ownSide.listClaims(a, b), storedSide.listClaims(b, a)] as const;
    const winnerIndex = winner === a ? 0 : 1;
    if (claims[winnerIndex === 0 ? 1 : 0].length === 0) return winner;
    const merged =
      combineRecords(texts, (fields, hasValue) => {
        const lead =
          findLatestClaim(claims[0], fields, hasValue[0]) -
          findLatestClaim(claims[1], fields, hasValue[1]);
        return lead === 0 ? winnerIndex : lead > 0 ? 0 : 1;
      }) ?? texts[winnerIndex];
    const { name } = (a ?? b) as StoredRecord;
    onConflict({ name, own: texts[0], stored: texts[1], merged });
    if (texts.includes(merged)) return merged === texts[0] ? a : b;
    if (merged === '') return undefined;
    if (!includesWrite(vector, writeId)) vector = addRecordWrite(vector, writeId);
    return { name, text: merged, writeId };
  };
  const records = await own.records.combine(
    stored.records,
    resolve,
    (a, b) => a.digest === b.digest,
  );
  const lost = joinRecordVectors(own.lost ?? {}, stored.lost ?? {});
  return { records, vector, lost: includesAll(vector, lost) ? null : lost };
}

function findLatestClaim(
  claims: readonly Claim[],
  wanted: readonly string[],
  hasValue: boolean,
): number {
  let latest = -1;
  for (const { version, fields, needsValue = false } of claims) {
    const isCovered = needsValue
      ? hasValue
      : fields === undefined || wanted.some((field) => includesField(fields, field));
    if (isCovered) latest = Math.max(latest, version);
  }
  return latest;
}

/** An import that says nothing about dated values would have kept the trial of a customer that it did not list. */
function toRemoval({ id, fields }: Intent): Intent {
  return fields?.includes('dated') === false ? { id, fields: UNDATED_FIELDS } : { id };
}

/** The writes that one copy has and the other lacks. */
class Side {
  readonly #otherVector: VersionVector;
  /** False if one copy began with an empty Redis. Its writes then knew nothing of the other copy's records. */
  readonly #isRelated: boolean;
  readonly #updatesByRecord = new Map<number, Intent[]>();
  readonly #importsById = new Map<WriteId, Intent>();
  /** The newest replacing import of each kind. It supersedes the older ones. */
  readonly #replacements: Intent[];

  constructor(vector: VersionVector, otherVector: VersionVector, intents: readonly Intent[]) {
    this.#otherVector = otherVector;
    this.#isRelated = Object.keys(vector).some((writer) => Object.hasOwn(otherVector, writer));
    const replacements = new Map<string, Intent>();
    const unseen = intents.filter(
      ({ id }) => includesWrite(vector, id) && !includesWrite(otherVector, id),
    );
    for (const intent of unseen.sort((a, b) => parseVersion(a.id) - parseVersion(b.id))) {
      const { id, records, replaced, fields } = intent;
      if (records === undefined) this.#importsById.set(id, intent);
      if (replaced !== undefined) replacements.set(JSON.stringify([replaced, fields]), intent);
      for (const record of records ?? []) {
        this.#updatesByRecord.getOrInsertComputed(record, () => []).push(intent);
      }
    }
    this.#replacements = [...replacements.values()];
  }

  /** `record` is this copy's, and `other` is the other copy's. At least one is defined. */
  listClaims(record: StoredRecord | undefined, other: StoredRecord | undefined): Claim[] {
    const { name } = (record ?? other) as StoredRecord;
    const intents = [...(this.#updatesByRecord.get(hashText(name)) ?? [])];
    const { domain, descriptor } = parseRecordName(name);
    for (const intent of this.#replacements) {
      if (intent.replaced?.domain !== domain) continue;
      // The import has removed an absent record. It has listed an existing one, unless that was out of its scope.
      const { text } = (record ?? other) as StoredRecord;
      if (findKeepReason(intent.replaced.scope, descriptor, text) === null)
        intents.push(record === undefined ? toRemoval(intent) : intent);
    }
    const imported = record && this.#importsById.get(record.writeId);
    if (imported !== undefined) intents.push(imported);
    const claims: Claim[] = intents.map(({ id, fields }) => ({
      version: parseVersion(id),
      fields,
    }));
    if (record === undefined || includesWrite(this.#otherVector, record.writeId)) return claims;
    const version = parseVersion(record.writeId);
    const isMerged = record.writeId.includes(MERGE_WRITER);
    // A value that no known write explains may be outdated. It beats only the absence of a value.
    if (!this.#isRelated && !isMerged) claims.push({ version, needsValue: true });
    else if (isMerged || intents.some(({ id }) => id === record.writeId))
      claims.push({ version: 0, needsValue: true });
    else claims.push({ version });
    return claims;
  }
}
