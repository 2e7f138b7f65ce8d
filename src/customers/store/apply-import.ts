/** Computes the customer records that result from an import, and detects conflicts with concurrent writes. */
import { OperationError } from '../../core/operation-error.ts';
import { truncate } from '../../core/visible-text.ts';
import { listAccessChanges, rankChange } from '../records/access-changes.ts';
import type { AccessCounts } from '../records/removals.ts';
import { findKeepReason, WHOLE_DOMAIN } from '../records/replace-scope.ts';
import { includesWrite, type WriteId } from '../replication/version-vector.ts';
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
/** Each cut takes several Redis reads to check. */
const CUTS_LISTED_MAX = 500;

/** Returns the records after an import. Rejects if the import would undo a write that was made after it began. */
export async function applyImport(
  { records: current, vector, lost }: Copy,
  { domain, base, rows, fields }: StagedImport,
  options: ImportOptions,
  writeId: WriteId,
): Promise<{ records: RecordSet; counts: ChangeCounts }> {
  const { isReplace, scope = WHOLE_DOMAIN, review, reduceUnlisted, toVisible = String } = options;
  const counts = { added: 0, changed: 0, unchanged: 0, removed: 0 };
  const samples: RecordChange[][] = [[], [], [], []];
  const cuts = { total: 0, listed: [] as RecordChange[] };
  const accessChanges: AccessCounts = {};
  const undo = new UndoCollector();
  const kept = { otherKeys: 0, blocked: 0 };
  let [covered, reduced, removals] = [0, 0, 0];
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
  const tally = ({ before, after }: RecordChange, isListed: boolean): void => {
    if (before !== '') covered += 1;
    if (!isListed && after !== '') reduced += 1;
    if (before === after) counts.unchanged += Number(isListed);
    else if (after === '') counts.removed += 1;
    else counts[before === '' ? 'added' : 'changed'] += 1;
  };
  const addToSample = (change: RecordChange, isListed: boolean): void => {
    const kinds = listAccessChanges(change.before, change.after);
    if (change.after === '' || !isListed || kinds.includes('plansRemoved')) removals += 1;
    for (const kind of kinds) accessChanges[kind] = (accessChanges[kind] ?? 0) + 1;
    const sample = samples[rankChange(change, kinds)] as RecordChange[];
    if (sample.length < SAMPLE_MAX) sample.push(change);
    if (change.before !== '' && options.isCut?.(change) && ++cuts.total <= CUTS_LISTED_MAX)
      cuts.listed.push(change);
  };
  const resolve = (record: StoredRecord | undefined, row: StoredRecord | undefined) => {
    const { name } = (record ?? row) as StoredRecord;
    const stored = record?.text ?? '';
    if (row === undefined && !isInScope(name, stored)) return record;
    const descriptor = name.slice(prefix.length);
    const text = row?.text ?? reduceUnlisted?.(descriptor, stored, fields) ?? '';
    const change = { descriptor, before: toVisible(stored), after: toVisible(text) };
    tally(change, row !== undefined);
    // A record from before a data loss may be outdated. A new write ID shows that the import has confirmed it.
    if (text === stored)
      return record && predatesLoss(record, lost) ? { ...record, writeId } : record;
    // A record that was removed during the import has no write ID to compare. Only MERGED_FLAG reveals the removal: it
    // means that the record still existed when the row was staged.
    if (record === undefined ? row?.writeId === MERGED_FLAG : isWrittenDuringImport(record))
      throw createConflict(name);
    if (change.before !== change.after) {
      addToSample(change, row !== undefined);
      undo.add({ descriptor, before: stored, after: text });
    }
    return text === '' ? undefined : { name, text, writeId };
  };
  const records = await current.combine(rows, resolve, (_, { count }) => count === 0 && !isReplace);
  const sample = samples.flat();
  review?.({ counts, covered, kept, reduced, removals, accessChanges, sample, cuts, undo });
  return { records, counts };
}

function createConflict(name: string): OperationError {
  const descriptor = truncate(parseRecordName(name).descriptor, DESCRIPTOR_SHOWN_MAX);
  return new OperationError(
    'conflict',
    `nothing was changed: '${descriptor}' was changed during the import, and the import would undo that. Export the file again before you retry, so that it includes the change`,
  );
}
