/** Computes the customer records that result from an import, and detects conflicts with concurrent writes. */
import { OperationError } from '../../core/operation-error.ts';
import { truncate } from '../../core/visible-text.ts';
import { includesWrite, type WriteId } from '../../replication/version-vector.ts';
import { findKeepReason, WHOLE_DOMAIN } from '../replace-scope.ts';
import type { Copy } from './copy.ts';
import type { ChangeCounts, ImportOptions, RecordChange } from './customer-store.ts';
import { predatesLoss } from './loss-repair.ts';
import { formatRecordName, parseRecordName, type StoredRecord } from './record-bucket.ts';
import type { RecordSet } from './record-set.ts';
import type { StagedImport } from './staged-imports.ts';
import { MERGED_FLAG } from './staged-rows.ts';
import { UndoCollector } from './undo-log.ts';

const DESCRIPTOR_SHOWN_MAX = 200;
const SAMPLE_MAX = 100;

/** Returns the records after an import. Rejects if the import would undo a write that was made after it began. */
export async function applyImport(
  { records: current, vector, lost }: Copy,
  { domain, base, rows }: StagedImport,
  { isReplace, scope = WHOLE_DOMAIN, review }: ImportOptions,
  writeId: WriteId,
): Promise<{ records: RecordSet; counts: ChangeCounts }> {
  const counts = { added: 0, changed: 0, unchanged: 0, removed: 0 };
  const [removals, others]: [RecordChange[], RecordChange[]] = [[], []];
  const undo = new UndoCollector();
  const kept = { otherKeys: 0, blocked: 0 };
  let covered = 0;
  const prefix = formatRecordName(domain, '');
  // `base` lists the writes from before the import, and `vector` lists the current ones. A record recovered from
  // damaged Redis data may be in neither, which is not a conflict.
  const isWrittenDuringImport = (record: StoredRecord): boolean =>
    includesWrite(vector, record.writeId) && !includesWrite(base, record.writeId);
  const isInScope = (name: string, text: string): boolean => {
    if (!isReplace || !name.startsWith(prefix)) return false;
    const reason = findKeepReason(scope, name.slice(prefix.length), text);
    if (reason !== null) kept[reason] += 1;
    return reason === null;
  };
  const resolve = (record: StoredRecord | undefined, row: StoredRecord | undefined) => {
    const { name } = (record ?? row) as StoredRecord;
    const [before, text] = [record?.text ?? '', row?.text ?? ''];
    if (row === undefined && !isInScope(name, before)) return record;
    if (before !== '') covered += 1;
    if (text === before) {
      counts.unchanged += 1;
      // A record from before a data loss may be outdated. A new write ID shows that the import has confirmed it.
      return record !== undefined && predatesLoss(record, lost) ? { ...record, writeId } : record;
    }
    // A record that was removed during the import has no write ID to compare. Only MERGED_FLAG reveals the removal: it
    // means that the record still existed when the row was staged.
    if (record === undefined ? row?.writeId === MERGED_FLAG : isWrittenDuringImport(record))
      throw createConflict(name);
    const change = { descriptor: name.slice(prefix.length), before, after: text };
    const sample = text === '' ? removals : others;
    if (sample.length < SAMPLE_MAX) sample.push(change);
    undo.add(change);
    if (text === '') {
      counts.removed += 1;
      return undefined;
    }
    counts[record === undefined ? 'added' : 'changed'] += 1;
    return { name, text, writeId };
  };
  const records = await current.combine(rows, resolve, (_, { count }) => count === 0 && !isReplace);
  review?.({ counts, covered, kept, sample: [...removals, ...others], undo });
  return { records, counts };
}

function createConflict(name: string): OperationError {
  const descriptor = truncate(parseRecordName(name).descriptor, DESCRIPTOR_SHOWN_MAX);
  return new OperationError(
    'conflict',
    `nothing was changed: '${descriptor}' was changed during the import, and the import would undo that. Export the file again before you retry, so that it includes the change`,
  );
}
