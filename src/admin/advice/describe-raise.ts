/**
 * A fixed window also counts the requests that it rejects, so a raise does nothing for a client who kept retrying. Hits
 * above the old limit can also be real usage from before a cut. So a raise changes no count, and only suggests a credit.
 */

import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { DurationMs } from '../../core/time.ts';
import type { ReadContext } from '../access/context.ts';
import { askNextRequests, type Client, type Variant } from '../clients/next-requests.ts';
import type { CounterReading, NextRequest } from '../replica/replica.ts';
import { describeOutcome, formatCommand, type Settled } from './describe-outcome.ts';

/** The hits in a window this short are gone before anyone could act on the advice. */
const SHORT_WINDOW_MS: DurationMs = 60_000;

export interface ClientChange {
  readonly before: Variant;
  readonly after: Variant;
  readonly isDryRun: boolean;
}

/** Call it after a change of one client's limits. Never throws. */
export async function describeRaise(
  context: ReadContext,
  client: Client,
  { before, after, isDryRun }: ClientChange,
): Promise<Settled> {
  const answer = await askNextRequests(context, client, [before, after]);
  const outcome = describeOutcome(context, answer);
  const retries: string[] = [];
  const [earlier = [], later = []] = answer.decisions;
  for (const [index, next] of later.entries()) {
    const { entries, limit } = next;
    const old = findExceededLimit(earlier[index], next);
    if (limit === null || old === null) continue;
    retries.push(suggestCredit(context, client.domain, next, old));
    const descriptor = formatDescriptor(entries);
    const message = outcome.nextRequests.find((other) => other.descriptor === descriptor);
    if (message === undefined) continue;
    message.suggestedCredit = limit.before - old;
    message.suggestedCount = old;
  }
  const unread = later.find(({ limit }) => limit?.error && !limit.isLeased)?.limit;
  if (isDryRun && unread)
    outcome.warnings.unshift(`cannot tell whether the client would be rejected: ${unread.error}`);
  return { ...outcome, answer, retries };
}

/** Returns the old limit if the change raises it, and the counter holds hits above it that may have been rejected. */
function findExceededLimit(
  before: NextRequest | undefined,
  { limit, isAllOrNothing }: NextRequest,
): number | null {
  if (!limit?.keepsRejectedHits || isAllOrNothing) return null;
  if (limit.isUnlimited || (limit.windowMs ?? 0) <= SHORT_WINDOW_MS) return null;
  const old =
    before?.counters.find(({ counterId }) => counterId === limit.counterId)?.capacity ?? Infinity;
  // A limit of 0 does not count the requests that it rejects.
  return old > 0 && limit.capacity > old && limit.before > old ? old : null;
}

function suggestCredit(
  { isConsole }: ReadContext,
  domain: string,
  { entries, limit }: NextRequest,
  oldLimit: number,
): string {
  const { displayName: name, before: used, capacity } = limit as CounterReading;
  const hits = used - oldLimit;
  const amount = ['--down-to', String(oldLimit), '--quota-only'];
  const options = ['--limit', name, ...amount, '--reason', 'upgrade'];
  const command = formatCommand('counter', 'credit', domain, formatDescriptor(entries), ...options);
  const rest = used < capacity ? `, so only ${capacity - used} remain` : '';
  const advice =
    hits === 1
      ? 'The hit above the old limit may be a rejected retry. To forgive it'
      : `The ${hits} hits above the old limit may be rejected retries. To forgive them`;
  return `${name}: ${used} of ${capacity} already used${rest}. ${advice}, ${isConsole ? 'choose Forgive hits' : `run: ${command}`}`;
}
