/** The rows of one open import, in this process's memory. Each batch is compressed, and never changes. */

import { crc32 } from 'node:zlib';
import { pace } from '../../runtime/pacer.ts';
import { ALL_FIELDS } from '../records/record-fields.ts';
import { compress, compressBucket, decompress } from './compression.ts';
import type { ImportRow } from './customer-store.ts';
import { formatRecordName, hashText } from './record-bucket.ts';
import { type RecordSet, RecordSetBuilder } from './record-set.ts';

/** Each record takes about 85 bytes in every replica, and all are loaded at startup. */
export const CUSTOMER_LIMITS_MAX = 1_000_000;
/** The index is a hash table with open addressing, so it needs free slots. Untouched pages take no memory. */
const INDEX_SLOTS = 1.25 * CUSTOMER_LIMITS_MAX;

/** Set as a row's `writeId` if `ImportRow.isMerged` is true. */
export const MERGED_FLAG = '~';
const NEW_FLAG = '+';

interface Batch {
  /** The fields that any of the rows sets. */
  readonly fields: readonly string[];
  readonly descriptors: readonly string[];
  /** Each starts with MERGED_FLAG or NEW_FLAG. */
  readonly texts: readonly string[];
}

export function packBatch(rows: readonly ImportRow[]): string {
  const batch: Batch = {
    fields: [...new Set(rows.flatMap(({ fields = ALL_FIELDS }) => fields))],
    descriptors: rows.map(({ descriptor }) => descriptor.toWellFormed()),
    texts: rows.map(({ text, isMerged }) => (isMerged === true ? MERGED_FLAG : NEW_FLAG) + text),
  };
  return compress(JSON.stringify(batch));
}

function unpackBatch(packed: string): Batch {
  return JSON.parse(decompress(packed)) as Batch;
}

export class StagedRows {
  /** Results of `packBatch`. Callers may append. */
  readonly packed: string[] = [];
  /** The hashes of the descriptors in the first `#indexedBatches` batches. Null while it is not needed. */
  #index: Float64Array | null = null;
  #indexedBatches = 0;
  #indexedRows = 0;

  /** Returns the positions of the rows that repeat a descriptor, or null if the import would have too many rows. */
  async findDuplicates(rows: readonly ImportRow[]): Promise<number[] | null> {
    this.#index ??= new Float64Array(INDEX_SLOTS);
    const index = this.#index;
    for (; this.#indexedBatches < this.packed.length; this.#indexedBatches += 1) {
      const { descriptors } = unpackBatch(this.packed[this.#indexedBatches] as string);
      for (const descriptor of descriptors)
        index[findSlot(index, descriptor)] = hashText(descriptor) + 1;
      this.#indexedRows += descriptors.length;
      await pace();
    }
    if (this.#indexedRows + rows.length > CUSTOMER_LIMITS_MAX) return null;
    const seen = new Set<string>();
    return rows.flatMap((row, position) => {
      const descriptor = row.descriptor.toWellFormed();
      const isDuplicate = seen.has(descriptor) || index[findSlot(index, descriptor)] !== 0;
      seen.add(descriptor);
      return isDuplicate ? [position] : [];
    });
  }

  /** Also frees the index, because a commit needs the most memory. */
  async build(domain: string): Promise<{ rows: RecordSet; fields: string[] }> {
    [this.#index, this.#indexedBatches, this.#indexedRows] = [null, 0, 0];
    const builder = new RecordSetBuilder();
    const allFields = new Set<string>();
    for (const packed of this.packed) {
      const { fields, descriptors, texts } = unpackBatch(packed);
      for (const field of fields) allFields.add(field);
      for (const [position, text] of texts.entries()) {
        const name = formatRecordName(domain, descriptors[position] as string);
        builder.add({ name, text: text.slice(1), writeId: text.charAt(0) });
      }
      await pace();
    }
    return { rows: await builder.build(compressBucket), fields: [...allFields] };
  }
}

/**
 * Returns the slot that holds the descriptor, or else the free slot for it. The position and the stored value are
 * independent hashes, so fewer than one in 10 million full imports reports a false duplicate.
 */
function findSlot(index: Float64Array, descriptor: string): number {
  const value = hashText(descriptor) + 1;
  let slot = crc32(descriptor) % INDEX_SLOTS;
  while (index[slot] !== 0 && index[slot] !== value) slot = (slot + 1) % INDEX_SLOTS;
  return slot;
}
