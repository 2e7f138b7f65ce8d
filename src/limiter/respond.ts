/** The limiter's last step: adds headers, dynamic metadata and a body. It never changes the response code. */

import { NO_LIMIT_OPTIONS } from '../core/rules/limits-file.ts';
import type { WallMs } from '../core/time.ts';
import { Check, leavesNoRoom } from '../core/verdict/check.ts';
import { buildDynamicMetadata } from '../core/verdict/dynamic-metadata.ts';
import type { DegradedReason } from '../core/verdict/failure-mode.ts';
import {
  buildLimitHeaders,
  buildResponseHeaders,
  type HeaderOptions,
} from '../core/verdict/headers.ts';
import { buildRejection } from '../core/verdict/rejection.ts';
import { buildMissingKeyRejection } from '../core/verdict/rejection-text.ts';
import { Code } from '../core/verdict/response.ts';
import { computeRetryDelayMs, shortenGuessedResets } from '../core/verdict/retry-delay.ts';
import { SLOT_KEY } from '../core/verdict/slots.ts';
import type { Decision } from './decision.ts';
import { createRejectedChecks } from './required-keys.ts';

export interface RespondOptions {
  /** QUOTA_MODE */
  readonly isGlobalQuotaMode: boolean;
  /** Null if limit headers are disabled. */
  readonly headers: HeaderOptions | null;
  /** RESPONSE_DYNAMIC_METADATA */
  readonly addsMetadata: boolean;
  /** LIMIT_RETRY_AFTER */
  readonly addsRetryAfter?: boolean;
  readonly wallNow: () => WallMs;
}

/** Its value is a `DegradedReason`. */
const DEGRADED_HEADER = 'x-ratelimit-degraded';

/** Writes the response fields of `decision`. By default, an allowed request needs none. */
export function respond(decision: Decision, options: RespondOptions): void {
  if (decision.isRejectedForMissingKey) {
    addMissingKeyRejection(decision, options);
    return;
  }
  const { checks, request, overallCode, slotToken } = decision;
  const { headers, addsMetadata, isGlobalQuotaMode } = options;
  if (decision.usedFailureMode) shortenGuessedResets(checks);
  if (decision.statuses !== checks) decision.statuses = selectStatuses(decision);
  if (checks.length > 1 || decision.hasPayments) extendResetTimes(decision, options);
  const { statuses } = decision;
  if (headers !== null) addLimitHeaders(decision, headers, options);
  if (addsMetadata)
    decision.dynamicMetadata = buildDynamicMetadata(request, statuses, isGlobalQuotaMode);
  if (slotToken !== '') {
    decision.dynamicMetadata = { ...decision.dynamicMetadata, [SLOT_KEY]: slotToken };
  }
  if (decision.isDegraded) addDegradedReason(decision);
  if (overallCode === Code.OVER_LIMIT) addRejection(decision, options);
}

/** No limit has rejected the request, so the response names none, even if payments were charged. */
function addMissingKeyRejection(decision: Decision, options: RespondOptions): void {
  const { request, missingKey, overallCode } = decision;
  decision.statuses = createRejectedChecks(request);
  if (options.addsMetadata) {
    decision.dynamicMetadata = buildDynamicMetadata(
      request,
      decision.statuses,
      options.isGlobalQuotaMode,
    );
  }
  if (overallCode !== Code.OVER_LIMIT || !missingKey?.onLimit) return;
  const { headers, body } = buildMissingKeyRejection(missingKey.onLimit);
  decision.responseHeaders = headers;
  decision.rawBody = body;
}

function addLimitHeaders(
  decision: Decision,
  headers: HeaderOptions,
  options: RespondOptions,
): void {
  const { statuses } = decision;
  decision.responseHeaders = buildResponseHeaders(decision, headers, options);
  if (headers.request === null) return;
  decision.requestHeaders = buildLimitHeaders(statuses, headers.request, options.isGlobalQuotaMode);
}

/**
 * Reports why the decision was made without the shared counters. A response without headers gets no header, and one
 * without metadata gets no metadata.
 */
function addDegradedReason(decision: Decision): void {
  const { checks, responseHeaders: headers, dynamicMetadata: metadata } = decision;
  if (headers === null && metadata === null) return;
  const reason = checks.find(({ degraded }) => degraded !== null)?.degraded as DegradedReason;
  if (headers !== null) {
    decision.responseHeaders = [...headers, { key: DEGRADED_HEADER, value: reason }];
  }
  if (metadata !== null) metadata['degraded'] = reason;
}

/** Adds the `on_limit` headers and body, and `retry-after`. */
function addRejection(decision: Decision, options: RespondOptions): void {
  const { isGlobalQuotaMode, addsRetryAfter = false, wallNow } = options;
  const rejection = buildRejection(decision, {
    isGlobalQuotaMode,
    addsRetryAfter,
    wallNow,
  });
  if (rejection === null) return;
  decision.responseHeaders = [...(decision.responseHeaders ?? []), ...rejection.headers];
  decision.rawBody = rejection.body;
}

/**
 * Selects one check to report for each descriptor. It prefers a rejecting check, then the smallest fraction of quota
 * left, and then, among exhausted limits, the latest reset.
 */
function selectStatuses({ checks, descriptors, statuses }: Decision): Check[] {
  const selected = [...statuses];
  const indexes = new Map(selected.map((_, index) => [descriptors[index], index]));
  for (let checkIndex = selected.length; checkIndex < checks.length; checkIndex += 1) {
    const check = checks[checkIndex] as Check;
    // `checks` starts with one check per descriptor, so the lookup succeeds.
    const index = indexes.get(descriptors[checkIndex]) as number;
    const current = selected[index] as Check;
    const isShadowOver = current.isShadowOver || check.isShadowOver;
    const chosen = takesPrecedence(check, current) ? check : current;
    chosen.isShadowOver = isShadowOver;
    selected[index] = chosen;
  }
  return selected;
}

function takesPrecedence(check: Check, current: Check): boolean {
  if (check.rule === null || current.rule === null) return current.rule === null;
  if (check.code !== current.code) return check.code === Code.OVER_LIMIT;
  // Prefer a limit that is not `hidden`, because the client may see the reported limit.
  const isCurrentHidden = current.rule.options.isHidden === true;
  if ((check.rule.options.isHidden === true) !== isCurrentHidden) return isCurrentHidden;
  // Prefer an enforced limit to one in shadow mode.
  if (check.rule.shadowMode !== current.rule.shadowMode) return current.rule.shadowMode;
  if (leavesNoRoom(check) && leavesNoRoom(current)) return check.resetMs > current.resetMs;
  return computeRemainingFraction(check) < computeRemainingFraction(current);
}

function computeRemainingFraction({ remaining, limit }: Check): number {
  return limit.capacity === 0 ? 0 : remaining / limit.capacity;
}

/**
 * Envoy and the RateLimit-* headers show one limit, but another limit may keep rejecting the client for longer. So an
 * exhausted limit's reset time is extended until the whole request would be allowed again. Statuses are replaced with
 * copies, so `checks` keep the stores' readings.
 */
function extendResetTimes(decision: Decision, options: RespondOptions): void {
  if (!decision.statuses.some(isExhaustedLimit) || mustMatchReference(decision, options)) return;
  const resetMs = computeRetryDelayMs(decision, options.isGlobalQuotaMode);
  const statuses = [...decision.statuses];
  for (const [index, status] of statuses.entries()) {
    if (isExhaustedLimit(status) && status.resetMs < resetMs) {
      statuses[index] = Object.assign(new Check(), status, { resetMs });
    }
  }
  decision.statuses = statuses;
}

function isExhaustedLimit(check: Check): boolean {
  return check.rule !== null && leavesNoRoom(check);
}

/** Whether the request uses only features of envoyproxy/ratelimit, whose response Weir must then match. */
function mustMatchReference(
  { isAllOrNothing, wasAllOrNothing, checks }: Decision,
  options: RespondOptions,
): boolean {
  if (options.addsRetryAfter === true || options.headers?.policy === true) return false;
  return !isAllOrNothing && !wasAllOrNothing && !checks.some(usesWeirOnlyOptions);
}

function usesWeirOnlyOptions({ rule, limit }: Check): boolean {
  if (rule === null) return false;
  if (limit.window.isMetered || limit.isLeased) return true;
  if (rule.costs !== null) return true;
  return rule.options !== NO_LIMIT_OPTIONS || rule.onLimit !== null || rule.countsRejected;
}
