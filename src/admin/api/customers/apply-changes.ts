/** Applies changes to customer records atomically, together with their history entries. */
import type { CustomerChange } from '../../../customers/customer-change.ts';
import { listSetFields } from '../../../customers/record-fields.ts';
import { nextTurn } from '../../../runtime/pacer.ts';
import type { AdminContext } from '../context.ts';
import { type CustomerTarget, changeRecordText, requireStore } from './customer-target.ts';
import {
  type AppliedChange,
  announceChange,
  buildHistoryNotes,
  type ChangeOrigin,
  countChanges,
} from './describe-change.ts';
import { findNewerFields, omitFields } from './late-events.ts';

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
): Promise<AppliedChange[]> {
  const store = requireStore(context);
  const descriptors = [...new Set(requested.map(({ target }) => target.descriptor))];
  let results: AppliedChange[] = [];
  const computeUpdate = async (current: readonly string[]) => {
    const texts = new Map(
      descriptors.map((descriptor, index) => [descriptor, current[index] ?? '']),
    );
    const setFields = new Map<string, string[]>();
    results = [];
    for (const { target, change: wholeChange } of requested) {
      const { descriptor, rules } = target;
      const before = texts.get(descriptor) ?? '';
      const { domain, eventAtMs } = origin;
      const newer =
        eventAtMs === undefined
          ? []
          : await findNewerFields(store, { domain, descriptor }, eventAtMs);
      const change = omitFields(wholeChange, newer);
      const fields = listSetFields(change);
      const isSkipped = fields.join() !== listSetFields(wholeChange).join();
      const after = changeRecordText(before, change, rules);
      texts.set(descriptor, after);
      setFields.set(descriptor, [...(setFields.get(descriptor) ?? []), ...fields]);
      if (results.push({ descriptor, before, after, fields, isSkipped }) % CUSTOMERS_PER_TURN === 0)
        await nextTurn();
    }
    return {
      texts: [...texts.values()],
      fields: [...setFields.values()],
      history: buildHistoryNotes(origin, results),
    };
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
