/** Applies changes to customer records atomically, together with their history entries. */
import type { CustomerChange } from '../../../customers/customer-change.ts';
import type { RecordChange } from '../../../customers/store/customer-store.ts';
import { nextTurn } from '../../../runtime/pacer.ts';
import type { AdminContext } from '../context.ts';
import { type CustomerTarget, changeRecordText, requireStore } from './customer-target.ts';
import {
  announceChange,
  buildHistoryNotes,
  type ChangeOrigin,
  countChanges,
} from './describe-change.ts';

/** Customers handled per event loop turn. With the longest descriptors, a turn takes a few milliseconds. */
export const CUSTOMERS_PER_TURN = 10;

export interface TargetedChange {
  readonly target: CustomerTarget;
  readonly change: CustomerChange;
}

/** Returns one result for each requested change. Changes to the same customer apply in order. */
export async function applyChanges(
  context: Pick<AdminContext, 'customerLimits' | 'logger' | 'audit'>,
  origin: ChangeOrigin,
  requested: readonly TargetedChange[],
  isDryRun: boolean,
): Promise<RecordChange[]> {
  const store = requireStore(context);
  const descriptors = [...new Set(requested.map(({ target }) => target.descriptor))];
  let results: RecordChange[] = [];
  const computeUpdate = async (current: readonly string[]) => {
    const texts = new Map(
      descriptors.map((descriptor, index) => [descriptor, current[index] ?? '']),
    );
    results = [];
    for (const { target, change } of requested) {
      const { descriptor, rules } = target;
      const before = texts.get(descriptor) ?? '';
      const after = changeRecordText(before, change, rules);
      texts.set(descriptor, after);
      if (results.push({ descriptor, before, after }) % CUSTOMERS_PER_TURN === 0) await nextTurn();
    }
    return { texts: [...texts.values()], history: buildHistoryNotes(origin, results) };
  };
  if (isDryRun) {
    await computeUpdate(await store.read(origin.domain, descriptors));
    return results;
  }
  await store.update(origin.domain, descriptors, computeUpdate);
  const onlyChange = results.length === 1 ? results[0] : undefined;
  announceChange(context, origin, countChanges(results), onlyChange);
  return results;
}
