/** Finds the lockouts of one client, or of a whole domain. */

import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import {
  createNotFoundError,
  ignoreNotFound,
  OperationError,
  rethrowAsUnavailable,
} from '../../core/operation-error.ts';
import { isLimitName } from '../../core/rules/limit-name.ts';
import { formatLimitPath } from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { Target } from '../../gen/weir/admin/v1/admin_pb.ts';
import { type Lockout, LockoutSchema } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { mapInBatches } from '../../runtime/pacer.ts';
import type { ReadContext } from '../access/context.ts';
import type { CounterReading, CounterSelection } from '../replica/replica.ts';
import { requireDomain } from './customer-target.ts';
import { checkCountersShared } from './read-counters.ts';

/** The counters of one client under one rule path. A request-supplied limit shares the path of its counterpart. */
export interface FoundLockouts {
  readonly selection: CounterSelection;
  readonly lockouts: readonly Lockout[];
}

/**
 * Also returns the limits without a running lockout. They may have a stored one, which would apply again if a reload
 * restored `block_for`.
 */
export async function findLockouts(context: ReadContext, target: Target, pageToken: string) {
  const { domain } = target;
  const { rules } = requireDomain(context.ruleSource, domain);
  // `weir status` prints the path that overrides use, which may end in `.rate_limit`.
  const limit = rules.find((rule) => formatLimitPath(rule) === target.rule)?.path ?? target.rule;
  checkCountersShared(context, domain);
  const read = async (entries: readonly Entry[]): Promise<FoundLockouts[]> => {
    const selection = { domain, entries, limit, lockouts: true };
    const readings = await requireReadings(context.replica.readCounters(selection));
    return [...new Set(readings.map(({ rule }) => rule))].map((path) => ({
      selection: { ...selection, limit: path },
      lockouts: readings
        .filter(({ rule, lockoutRemainingMs }) => rule === path && lockoutRemainingMs !== undefined)
        .map((reading) => toLockoutMessage(context, entries, reading)),
    }));
  };
  if (target.entries.length > 0) {
    const entries = target.entries.map(({ key, value }) => ({ key, value }));
    return { found: await read(entries), nextPageToken: '', skipped: 0 };
  }
  if (limit !== '' && !rules.some((rule) => rule.path === limit || isLimitName(rule, limit)))
    throw createNotFoundError(
      `limit: the domain '${domain}' has no limit with the name or path '${limit}'`,
    );
  const { clients, ...page } = await context.scanLockouts(domain, pageToken);
  const found = await mapInBatches(clients, (entries) => read(entries).catch(ignoreNotFound));
  return { ...page, found: found.flat() };
}

/** Rejects with an OperationError if any counter or lockout could not be read or changed. */
export async function requireReadings(
  query: Promise<readonly CounterReading[]>,
): Promise<readonly CounterReading[]> {
  const readings = await query.catch(rethrowAsUnavailable);
  const error = readings.find((reading) => reading.error !== null)?.error;
  if (typeof error === 'string') throw new OperationError('unavailable', error);
  return readings;
}

function toLockoutMessage(
  { wallNow }: ReadContext,
  entries: readonly Entry[],
  {
    rule,
    displayName,
    lockoutRemainingMs = 0,
    resetMs,
    after: used,
    capacity,
    isShadowMode: isShadow,
  }: CounterReading,
): Lockout {
  const now = wallNow();
  const until = timestampFromMs(now + Math.ceil(lockoutRemainingMs));
  const waitMs = Math.max(lockoutRemainingMs, capacity > 0 && used >= capacity ? resetMs : 0);
  return create(LockoutSchema, {
    descriptor: formatDescriptor(entries),
    rule,
    displayName,
    until,
    retryAt: timestampFromMs(now + Math.ceil(waitMs)),
    used,
    capacity,
    isShadow,
  });
}
