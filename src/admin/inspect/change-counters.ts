/** Credits and resets the counters of one descriptor, and lifts their lockouts. */

import { createInvalidError } from '../../core/operation-error.ts';
import { formatStartDay } from '../../core/rules/start-day.ts';
import type { Check } from '../../core/verdict/check.ts';
import { COUNT_MAX } from '../../limiter/counter-store.ts';
import { createReturnedHitsCharge, isPaidCheck } from '../../limiter/paid-quota.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { CounterChange, CounterReading, CounterSelection } from '../replica/replica.ts';
import type { DayInUse } from './billing-days.ts';
import { chargeCheck } from './descriptor-checks.ts';
import { checkLowerable, lowerCount } from './lower-count.ts';
import {
  addLockout,
  addNextQuota,
  type CounterSources,
  readCount,
  resolveSelection,
  visitCounters,
} from './read-counters.ts';
import { type LockoutSources, liftLockout } from './read-lockout.ts';
import { ReadOnlyStore, Reads } from './read-only-store.ts';

/** Returns one reading for each limit. Throws an OperationError if there is no such limit. */
export async function changeCounters(
  selection: CounterSelection,
  change: CounterChange,
  isDryRun: boolean,
  live: CounterSources,
): Promise<readonly CounterReading[]> {
  const sources = isDryRun ? { ...live, store: new ReadOnlyStore(new Reads(live)) } : live;
  const resolved = await resolveSelection(selection, sources);
  const isCredit = change.kind !== 'lift';
  const lifts = change.kind === 'lift' || change.kind === 'reset';
  if (isCredit) checkBillingDayUnambiguous(resolved.inferred);
  const visit = async (check: Check): Promise<CounterReading> => {
    // The counter is credited first. Otherwise a request could find it exhausted, and start a new lockout.
    let reading = await creditCounter(check, change, sources);
    if (change.kind === 'credit' && change.lowersBill)
      reading = await creditBill(reading, check, isDryRun ? 0 : change.hits, sources);
    reading = await addLockout(reading, check, sources);
    return lifts ? await endLockout(reading, check, sources) : reading;
  };
  // Limits that share a counter can have separate lockouts, for example if one is in shadow mode.
  const visitSkipped = (check: Check): Promise<unknown> => liftLockout(check, sources);
  return await visitCounters(resolved, sources, {
    isCredit,
    ...(change.kind === 'lower' && { validate: checkLowerable }),
    visit,
    ...(lifts && { visitSkipped }),
  });
}

function checkBillingDayUnambiguous(inferred: readonly DayInUse[]): void {
  const ambiguous = inferred.find(({ days }) => days.length > 1);
  if (ambiguous === undefined) return;
  const days = ambiguous.days.map(formatStartDay).join(', ');
  throw createInvalidError(
    `the customer has usage under several billing days (${days}): add ${ambiguous.key}=DAY to the descriptor`,
  );
}

async function creditCounter(
  check: Check,
  change: CounterChange,
  sources: CounterSources,
): Promise<CounterReading> {
  const current = await readCount(check, sources);
  if (current.error !== null) return current;
  if (change.kind === 'lift') return await addNextQuota(current, check, sources);
  // Even an empty counter is announced, because a replica may remember a count from before a refund.
  const [untilMs, { lengthMs }] = [wallNow() + Math.ceil(current.resetMs), check.limit.window];
  const reading = { ...current, creditedCounter: { key: check.key, untilMs, lengthMs } };
  if (change.kind === 'lower' && reading.before <= change.count)
    return await addNextQuota(reading, check, sources);
  // Earlier rejections must not cancel the refunds of the requests that the credit lets in.
  if (isPaidCheck(check))
    await chargeCheck(createReturnedHitsCharge(check, -COUNT_MAX, sources), sources.store);
  if (reading.before === 0) return reading;
  let error: string | null;
  if (change.kind === 'lower') error = await lowerCount(check, change.count, sources.store);
  else {
    check.hits = Math.min(change.kind === 'credit' ? change.hits : Infinity, reading.before);
    check.isRefund = true;
    error = await chargeCheck(check, sources.store);
  }
  if (error !== null) return { ...reading, error, isOutcomeUnknown: true };
  const { before } = change.kind === 'lower' ? check : reading;
  return await addNextQuota({ ...reading, before, after: check.after }, check, sources);
}

/** With 0 hits, only reads the bill. */
async function creditBill(
  reading: CounterReading,
  check: Check,
  hits: number,
  { billing }: CounterSources,
): Promise<CounterReading> {
  const keepsUsage = billing !== null && check.rule?.options.keptPeriods !== undefined;
  if (!keepsUsage || reading.error !== null) return reading;
  const before = await billing.credit(check, hits);
  if (before !== null) return { ...reading, billed: { before, after: Math.max(0, before - hits) } };
  const error = 'the store failed, so the recorded usage was not lowered';
  return { ...reading, error, isOutcomeUnknown: reading.after < reading.before };
}

async function endLockout(
  reading: CounterReading,
  check: Check,
  sources: LockoutSources,
): Promise<CounterReading> {
  if (reading.error !== null) return reading;
  const error = await liftLockout(check, sources);
  if (error !== null)
    return { ...reading, error: `cannot lift the lockout: ${error}`, isOutcomeUnknown: true };
  return reading.lockoutRemainingMs === undefined ? reading : { ...reading, isLockoutLifted: true };
}
