/** Undoes an import. The undo is itself an import, so it is atomic and can be undone. */

import { create } from '@bufbuild/protobuf';
import { createNotFoundError } from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type {
  CustomerStore,
  ImportTarget,
  RecordChange,
} from '../../customers/store/customer-store.ts';
import {
  type UndoImportResponse,
  UndoImportResponseSchema,
} from '../../gen/weir/admin/v1/customer_pb.ts';
import { findDomain } from '../../limiter/rule-source.ts';
import { startsNewCounter } from '../advice/describe-change.ts';
import { resolveCustomer } from '../clients/customer-target.ts';
import type { ChangeOrigin } from './change-log.ts';
import { commitImport } from './commit-import.ts';
import { requireWritableStore, type WriteContext } from './write-context.ts';

const ROWS_PER_STEP = 1000;
const SKIPPED_SHOWN_MAX = 20;

export async function undoImport(
  context: WriteContext,
  origin: ChangeOrigin & { readonly undoneId: string },
  isDryRun: boolean,
): Promise<UndoImportResponse> {
  const [store, { domain, undoneId }] = [requireWritableStore(context), origin];
  const changes = await store.readUndo({ id: undoneId, domain });
  if (changes === null)
    throw createNotFoundError(
      'undoId: the domain has no such import, or its changes are no longer kept. See weir history, or import an export',
    );
  const target = { ...origin, id: await store.beginImport(domain) };
  try {
    const rules = findDomain(context.ruleSource, domain);
    const { rowCount, skipped, newCounters, hasChanges } = await stageReversal(
      store,
      target,
      changes,
      rules,
    );
    const result = await commitImport(context, target, {
      rowCount,
      isReplace: false,
      // A repeated undo changes nothing, so it adds no history entry or event.
      isDryRun: isDryRun || !hasChanges,
    });
    return create(UndoImportResponseSchema, {
      result: { ...result, newCounters },
      skipped: skipped.length,
      skippedSample: skipped.toSorted().slice(0, SKIPPED_SHOWN_MAX),
    });
  } finally {
    // A failure is harmless, because an abandoned import expires.
    await store.abortImport(target).catch(() => {});
  }
}

/** Skips the records that have changed again, because the undo must not erase a newer change. */
async function stageReversal(
  store: CustomerStore,
  target: ImportTarget,
  changes: readonly RecordChange[],
  rules: DomainRules | undefined,
): Promise<{ rowCount: number; skipped: string[]; newCounters: number; hasChanges: boolean }> {
  let [newCounters, hasChanges] = [0, false];
  const skipped: string[] = [];
  for (let start = 0; start < changes.length; start += ROWS_PER_STEP) {
    const step = changes.slice(start, start + ROWS_PER_STEP);
    const texts = await store.read(
      target.domain,
      step.map(({ descriptor }) => descriptor),
    );
    const rows = step.flatMap(({ descriptor, before, after }, index) => {
      const text = texts[index];
      hasChanges ||= text === after;
      if (
        text === after &&
        rules?.customStartDays &&
        startsNewCounter(resolveCustomer(rules, descriptor).rules, { descriptor, before, after })
      )
        newCounters += 1;
      if (text === after || text === before)
        return [{ descriptor, text: before, isMerged: text !== '' }];
      skipped.push(descriptor);
      return [];
    });
    await store.addImportRows(target, rows);
  }
  return { rowCount: changes.length - skipped.length, skipped, newCounters, hasChanges };
}
