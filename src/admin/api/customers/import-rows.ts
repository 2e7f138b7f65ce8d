/** Validates import rows, merges each with the customer's record, and stages (stores) them until the commit. */
import { OperationError } from '../../../core/operation-error.ts';
import type { DomainRules } from '../../../core/rules/domain-rules.ts';
import type {
  CustomerStore,
  ImportTarget,
  RecordChange,
} from '../../../customers/store/customer-store.ts';
import type { ImportRow } from '../../../gen/weir/admin/v1/customer_pb.ts';
import { nextTurn } from '../../../runtime/pacer.ts';
import { CUSTOMERS_PER_TURN } from './apply-changes.ts';
import {
  type CustomerTarget,
  changeRecordText,
  resolveChangedCustomer,
} from './customer-target.ts';

export interface MergedRow {
  readonly row: number;
  readonly target: CustomerTarget;
  readonly change: RecordChange;
}

interface RowError {
  readonly row: number;
  readonly text: string;
}

export async function mergeRows(
  store: CustomerStore,
  rules: DomainRules,
  rows: readonly ImportRow[],
): Promise<{ merged: MergedRow[]; errors: RowError[] }> {
  const errors: RowError[] = [];
  const domain = { name: rules.domain, rules };
  const resolved = await mapRows(rows, errors, ({ row, descriptor, change = {} }) => ({
    row,
    change,
    target: resolveChangedCustomer(domain, descriptor, change),
  }));
  const texts = await store.read(
    rules.domain,
    resolved.map(({ target }) => target.descriptor),
  );
  const merged = await mapRows(resolved, errors, ({ row, target, change }, index) => {
    const before = texts[index] ?? '';
    const after = changeRecordText(before, change, target.rules);
    return { row, target, change: { descriptor: target.descriptor, before, after } };
  });
  return { merged, errors };
}

/** Leaves out the rows for which `map` throws an OperationError, and appends them to `errors`. */
async function mapRows<Row extends { readonly row: number }, Result>(
  rows: readonly Row[],
  errors: RowError[],
  map: (row: Row, index: number) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const [index, row] of rows.entries()) {
    try {
      results.push(map(row, index));
    } catch (error) {
      if (!(error instanceof OperationError)) throw error;
      errors.push({ row: row.row, text: error.message });
    }
    if ((index + 1) % CUSTOMERS_PER_TURN === 0) await nextTurn();
  }
  return results;
}

/** Returns the staged rows, and appends duplicates to `errors`. */
export async function stageRows(
  store: CustomerStore,
  openImport: ImportTarget,
  rows: readonly MergedRow[],
  errors: RowError[],
): Promise<readonly MergedRow[]> {
  const texts = rows.map(({ change }) => ({
    descriptor: change.descriptor,
    text: change.after,
    isMerged: change.before !== '',
  }));
  const duplicates = rows.length === 0 ? [] : await store.addImportRows(openImport, texts);
  if (duplicates.length === 0) return rows;
  for (const index of duplicates) {
    const { row, target } = rows[index] as MergedRow;
    errors.push({ row, text: `'${target.descriptor}' is listed more than once: combine its rows` });
  }
  // One duplicate makes the store reject the whole batch. Stage the other rows anyway, so that the store notices if a
  // later batch repeats one of them.
  return stageRows(
    store,
    openImport,
    rows.filter((_, index) => !duplicates.includes(index)),
    errors,
  );
}
