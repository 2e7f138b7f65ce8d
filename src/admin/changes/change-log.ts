/** Records changes in the history, the log and the event stream. */

import { getErrorMessage } from '../../core/error-text.ts';
import type { WallMs } from '../../core/time.ts';
import type { OverrideAuthor } from '../../customers/overrides/override-set.ts';
import { compareBlocks } from '../../customers/records/customer-record.ts';
import { ANY_DATED_PLAN, DATED_PLAN_FIELDS } from '../../customers/records/record-fields.ts';
import type {
  ChangeCounts,
  HistoryNote,
  ImportOutcome,
  RecordChange,
} from '../../customers/store/customer-store.ts';
import type { AppliedChange } from '../advice/describe-change.ts';
import { readRecord, summarizeChange } from '../clients/customer-target.ts';
import { type Change, toHistoryNote } from '../history.ts';
import type { WriteContext } from './write-context.ts';

/** The maximum length of the JSON list of changes in an import's history entry. About 100 changes fit. */
const LISTED_CHANGES_LENGTH_MAX = 4000;

/** Who changes which domain, and why. */
export interface ChangeOrigin extends OverrideAuthor {
  readonly domain: string;
  /** When the change happened in the caller's system, if the caller said so. */
  readonly eventAtMs?: WallMs;
  /** For an undo: the undo ID of the import. */
  readonly undoneId?: string;
}

/** Never throws, because the changes have already been applied. On failure, returns a warning for the caller. */
export async function recordChanges(
  { writers: { history, logger } }: WriteContext,
  changes: readonly Change[],
): Promise<string[]> {
  try {
    for (const change of changes) await history.appendHistory(toHistoryNote(change));
    return [];
  } catch (cause) {
    const [text, error] = [
      'the change was applied, but not recorded in the history',
      getErrorMessage(cause),
    ];
    logger.announce(text, { error });
    return [`${text}: ${error}`];
  }
}

export function buildHistoryNotes(origin: ChangeOrigin, change: AppliedChange): HistoryNote[] {
  // An event is recorded even if it changes nothing, because it makes older events obsolete.
  const isEvent = origin.eventAtMs !== undefined && change.fields.length > 0;
  if (change.before === change.after && !isEvent) return [];
  return [
    toHistoryNote({
      ...origin,
      ...summarizeChange(change),
      ...compareBlocks(change.before, change.after),
      // A new plan would have ended a dated plan whose event has not arrived yet.
      fields:
        readRecord(change.before).plan === readRecord(change.after).plan
          ? change.fields
          : [...new Set([...change.fields, ANY_DATED_PLAN, ...DATED_PLAN_FIELDS])],
      action: change.before !== '' && change.after === '' ? 'customer-deleted' : 'customer-set',
    }),
  ];
}

/** The history entry lists the individual changes only if `sample` holds all of them and is short enough. */
export function buildImportNote(
  origin: ChangeOrigin,
  counts: ChangeCounts,
  { sample, accessChanges }: Pick<ImportOutcome, 'sample' | 'accessChanges'>,
  undoId = '',
): HistoryNote {
  const { added, changed, unchanged, removed } = counts;
  const after = `${added} added, ${changed} changed, ${unchanged} unchanged, ${removed} removed`;
  const changes = sample.map((change) => [change.descriptor, change.before, change.after] as const);
  const isListed =
    sample.length === added + changed + removed &&
    JSON.stringify(changes).length <= LISTED_CHANGES_LENGTH_MAX;
  return toHistoryNote({
    ...origin,
    action: 'customers-imported',
    after,
    counts,
    accessChanges,
    ...(isListed && { changes }),
    ...(undoId !== '' && { undoId }),
  });
}

/** Logs the change and emits its audit event. Pass `change` if the request concerned only one customer. */
export function announceChange(
  { writers: { logger, audit } }: WriteContext,
  { domain, by, reason }: ChangeOrigin,
  counts: ChangeCounts,
  change?: RecordChange,
): void {
  const customer = change && { ...summarizeChange(change), plan: readRecord(change.after).plan };
  const details = { domain, ...customer, ...counts, by, reason };
  logger.announce('customer limits were set', details);
  audit({ name: 'standing-limits-set', details });
}
