/**
 * Detects counts that could not be read from the store. Such a count makes the command fail. Leased limits are exempt,
 * because they have no single count.
 */
import type { GetCountersResponse } from '../gen/weir/admin/v1/admin_pb.ts';

/** The fields of the debug port's `/explain?format=json` that report failures. */
export interface JsonExplanation {
  readonly requestLimitsFailure?: string;
  readonly limits?: readonly { readonly leased?: boolean; readonly countFailure?: string }[];
}

export function hasUnreadCounter({ counters }: Pick<GetCountersResponse, 'counters'>): boolean {
  // `unknown` says why a count is missing. The API does not flag leased limits, but their reason mentions /leases.
  return counters.some(({ unknown }) => unknown !== '' && !unknown.includes('/leases'));
}

export function hasUnreadLimit({ requestLimitsFailure, limits = [] }: JsonExplanation): boolean {
  const hasFailed = limits.some(
    ({ leased, countFailure }) => countFailure !== undefined && !leased,
  );
  return hasFailed || requestLimitsFailure !== undefined;
}

/**
 * Checks the text of an explanation. The text comes from a separate store read, so it can report a failure that the
 * JSON does not.
 */
export function mentionsUnreadCount(lines: readonly string[]): boolean {
  return lines.some((line) => /^count(?: of .+)?: (?:not known|unknown)\b/.test(line));
}
