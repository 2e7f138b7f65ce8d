/** Applies a change to a customer's record atomically, together with its history entry. */

import type { ChangeContext } from '../../customers/records/change-record.ts';
import type { CustomerChange } from '../../customers/records/customer-change.ts';
import { toVisibleText } from '../../customers/records/record-timeline.ts';
import type { ChangeCounts, RecordChange } from '../../customers/store/customer-store.ts';
import { type AppliedChange } from '../advice/describe-change.ts';
import { type CustomerTarget, changeRecordText } from '../clients/customer-target.ts';
import { announceChange, buildHistoryNotes, type ChangeOrigin } from './change-log.ts';
import { NewerChanges } from './late-events.ts';
import { requireWritableStore, type WriteContext } from './write-context.ts';

export interface TargetedChange
  extends Pick<ChangeContext, 'receiptIds' | 'inheritedBillingDay' | 'isConsole'> {
  readonly target: CustomerTarget;
  readonly change: CustomerChange;
}

export async function writeRecord(
  context: WriteContext,
  origin: ChangeOrigin,
  { target: { descriptor, rules }, change, ...options }: TargetedChange,
  isDryRun: boolean,
): Promise<AppliedChange> {
  const store = requireWritableStore(context);
  const { domain, eventAtMs } = origin;
  // The attempts share this. If each read a long history again, another replica's write would always come first.
  const history =
    eventAtMs === undefined ? null : new NewerChanges(store, domain, eventAtMs, descriptor);
  let result!: AppliedChange;
  const computeUpdate = async ([stored = '']: readonly string[]) => {
    await history?.refresh();
    const now = context.wallNow();
    const newer = history?.find(descriptor) ?? [];
    const changeContext = { ...options, rules, now, eventAtMs, newer };
    const { text, fields, skipped } = changeRecordText(stored, change, changeContext);
    const [before, after] = [toVisibleText(stored, now), toVisibleText(text, now)];
    const isUnordered = history?.isComplete === false && before !== after;
    result = { descriptor, before, after, fields, skipped, isUnordered };
    return { texts: [text], fields: [fields], history: buildHistoryNotes(origin, result) };
  };
  if (isDryRun) {
    await computeUpdate(await store.read(domain, [descriptor]));
    return result;
  }
  await store.update(domain, [descriptor], computeUpdate);
  announceChange(context, origin, countChange(result), result);
  return result;
}

function countChange({ before, after }: RecordChange): ChangeCounts {
  const counts = { added: 0, changed: 0, unchanged: 0, removed: 0 };
  if (before === after) return { ...counts, unchanged: 1 };
  if (before === '') return { ...counts, added: 1 };
  return { ...counts, [after === '' ? 'removed' : 'changed']: 1 };
}
