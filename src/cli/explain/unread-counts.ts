/**
 * Detects counts that could not be read from the store. Such a count makes the command fail. Leased limits are exempt,
 * because they have no single count.
 */
import type { GetCountersResponse } from '../../gen/weir/admin/v1/admin_pb.ts';

/** The fields of the debug port's `/explain?format=json` that report failures. */
export interface JsonExplanation {
  readonly requestLimitsFailure?: string;
  readonly limits?: readonly { readonly leased?: boolean; readonly countFailure?: string }[];
}

export function hasUnreadCounter({ counters }: Pick<GetCountersResponse, 'counters'>): boolean {
  return counters.some(({ unknown, isLeased }) => unknown !== '' && !isLeased);
}

export function hasUnreadLimit({ requestLimitsFailure, limits = [] }: JsonExplanation): boolean {
  const hasFailed = limits.some(
    ({ leased, countFailure }) => countFailure !== undefined && !leased,
  );
  return hasFailed || requestLimitsFailure !== undefined;
}
