/**
 * Lowers a count to a number. The stores can only add and subtract, and the count may change between a read and the
 * write. So the write's own reading decides whether a second write must correct the result.
 */
import { createInvalidError } from '../../core/operation-error.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { Check } from '../../core/verdict/check.ts';
import { COUNT_MAX, type CounterStore } from '../../limiter/counter-store.ts';
import { chargeCheck, chargeChecks } from './descriptor-checks.ts';
import { ReadOnlyStore } from './read-only-store.ts';

/** Throws an OperationError unless the checks are of one limit, whose count is not of requests in flight. */
export function checkLowerable(checks: readonly Check[]): void {
  const names = [...new Set(checks.map(({ rule }) => formatLimitName(rule as Rule)))];
  if (names.length > 1)
    throw createInvalidError(
      `cannot lower several limits to one count: select one of ${names.join(', ')} with --limit`,
    );
  if (checks.some(({ limit }) => isConcurrencyWindow(limit.window)))
    throw createInvalidError(
      `cannot lower the count of ${names[0]}, because it is a concurrency limit: free its slots with --hits, or reset it`,
    );
}

/**
 * `check` must hold a reading above `count`. Afterward, it holds the new state, and `before` is the count that the write
 * found. Resolves to an error message, or to null on success.
 */
export async function lowerCount(
  check: Check,
  count: number,
  store: Pick<CounterStore, 'charge'>,
): Promise<string | null> {
  const { key, scope, suffix, limit } = check;
  const create = (hits: number): Check =>
    Object.assign(new Check(), {
      key,
      scope,
      suffix,
      limit,
      hits: Math.abs(hits),
      isRefund: hits < 0,
    });
  // Retries raise a fixed window's count at any moment, so one atomic call replaces it. That would make the hits of a
  // sliding window younger, and a preview forgets added hits. Neither of those counts grows with rejections.
  const isReplaced = !limit.window.isMetered && !(store instanceof ReadOnlyStore);
  const writes = isReplaced ? [create(-COUNT_MAX), create(count)] : [create(count - check.after)];
  let error = await chargeChecks(writes, store);
  const [{ before }, written] = [writes[0] as Check, writes.at(-1) as Check];
  // Another credit, a refund or the end of the window may have come first.
  const correction = create(Math.min(count, before) - written.after);
  if (error === null && correction.hits > 0) error = await chargeCheck(correction, store);
  const { after, resetMs } = correction.hits > 0 ? correction : written;
  Object.assign(check, { before, after, resetMs });
  return error;
}
