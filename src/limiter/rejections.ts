/**
 * Counts rejected requests per limit and per counter key. Hit statistics cannot give that number. A rejected zero-hit
 * check has no hits, and a request with `hits_addend` has many. An over-limit payment has hits but rejects nothing,
 * because the work is already done.
 */
import type { RuleTally } from '../core/counting/rule-stats.ts';
import type { OverLimit } from '../core/events/abuse-monitor.ts';
import type { Descriptor } from '../core/rules/request.ts';
import type { MonotonicMs } from '../core/time.ts';
import { type GlobalModes, isAllowedOverLimit } from '../core/verdict/beyond-limit.ts';
import type { Check } from '../core/verdict/check.ts';
import { exceedsLimit } from '../core/verdict/evaluate.ts';
import { isInQuotaMode } from '../core/verdict/quota-groups.ts';
import { Code } from '../core/verdict/response.ts';
import type { Decision } from './decision.ts';
import { isSlotRelease } from './in-flight.ts';
import { isDeliberate, type TrafficRecorder } from './traffic-recorder.ts';
import type { UsageRecorder } from './usage/usage-recorder.ts';

/** Receives each counter that made a response OVER_LIMIT. `counter.requests` is 0 for a payment. */
export interface OverLimitMonitor {
  recordOverLimit(
    domain: string,
    counter: OverLimit,
    now: MonotonicMs,
    descriptor: Descriptor,
  ): void;
}

/** Receives the traffic of each client, for `weir top`. It must not throw. */
export interface ClientLog {
  /** `times` is the number of identical requests. */
  recordHits(decision: Decision, times: number): void;
  recordRejections(domain: string, check: Check, descriptor: Descriptor, requests: number): void;
}

/** Remembers which limits rejected which descriptors. It must not throw. */
export interface RejectionLog {
  beginRequest(): void;
  /** `index` selects one of `decision.checks`. */
  record(decision: Decision, index: number, times: number): void;
}

/** Receives each check that rejects a request, if its rule has a tally and the rejection is not deliberate. It must not throw. */
export interface RejectedClientLog {
  record(domain: string, check: Check, isShadow: boolean, requests: number): void;
}

export interface RejectionOptions extends GlobalModes {
  readonly rejectedClients?: RejectedClientLog;
  readonly traffic?: Pick<TrafficRecorder, 'record'>;
  readonly rejectionLog?: RejectionLog;
  /** Null when neither events nor per-key metrics are enabled. */
  readonly overLimitMonitor: OverLimitMonitor | null;
  readonly clientLog?: ClientLog;
  /** Called for each payment whose response is OVER_LIMIT. */
  readonly onPaymentOverLimit?: () => void;
  readonly usageRecorder?: Pick<UsageRecorder, 'record' | 'recordFailure'> | undefined;
  readonly monotonicNow: () => MonotonicMs;
}

/**
 * Counts a decision that is OVER_LIMIT, or would be without shadow mode. `times` is the number of identical requests that
 * received this response during an overload.
 */
export function countRejection(decision: Decision, options: RejectionOptions, times = 1): void {
  const isEndOfStreamCall = isEndOfStream(decision);
  if (!isEndOfStreamCall) countPerLimit(decision, options, times);
  if (decision.overallCode !== Code.OVER_LIMIT) return;
  if (isEndOfStreamCall) options.onPaymentOverLimit?.();
  countPerKey(decision, options, times, isEndOfStreamCall);
}

/**
 * Whether this is the call that Envoy makes after a request has finished, when OVER_LIMIT rejects nothing. The protocol
 * does not identify that call. Weir assumes it if the call releases a concurrency slot, or if all its charges are for
 * finished work. `Check.isPayment` alone is not enough, because it is also set for ordinary requests with `charge: all`.
 */
function isEndOfStream({ checks, descriptors }: Decision): boolean {
  if (descriptors.some(isSlotRelease)) return true;
  let hasPayment = false;
  for (const { rule, hits, isRefund, isPayment, cost } of checks) {
    if (rule === null || rule.unlimited || isRefund) continue;
    if (cost === 'reported' || (cost === 'inferred' && isPayment)) hasPayment = true;
    else if (hits > 0) return false;
  }
  return hasPayment;
}

/** A request counts once for every limit that rejects it, however many of its descriptors match that limit. */
function countPerLimit(decision: Decision, options: RejectionOptions, times: number): void {
  const { checks } = decision;
  const { rejectionLog, isGlobalShadowMode } = options;
  rejectionLog?.beginRequest();
  const counted = checks.length > 1 ? new Set<RuleTally>() : null;
  for (let index = 0; index < checks.length; index++) {
    const check = checks[index] as Check;
    const shadowMode = check.rule?.shadowMode === true;
    const isCause = shadowMode ? exceedsLimit(check) : isRejecting(check, decision, options);
    if (isCause || decision.isRejectedForMissingKey) rejectionLog?.record(decision, index, times);
    const tally = check.rule?.tally ?? null;
    if (!isCause || tally === null || counted?.has(tally)) continue;
    counted?.add(tally);
    const isShadow = shadowMode || isGlobalShadowMode;
    if (!isDeliberate(check))
      options.rejectedClients?.record(decision.request.domain, check, isShadow, times);
    addRejections(tally, check, isShadow, times);
  }
}

function addRejections(tally: RuleTally, check: Check, isShadow: boolean, times: number): void {
  if (isShadow) tally.shadowRejections += times;
  else tally.rejections += times;
  if (!isShadow && isDeliberate(check)) tally.deliberateRejections += times;
}

/** Counts one key per descriptor: the key of the limit that the response reports. */
function countPerKey(
  decision: Decision,
  options: RejectionOptions,
  times: number,
  isEndOfStreamCall: boolean,
): void {
  const { overLimitMonitor, clientLog } = options;
  if (overLimitMonitor === null && clientLog === undefined) return;
  const { statuses, request } = decision;
  const counted = statuses.length > 1 ? new Set<string>() : null;
  for (const [index, check] of statuses.entries()) {
    const { key, limit, rule, hits, degraded } = check;
    if (key === '' || !isRejecting(check, decision, options)) continue;
    const requests = isEndOfStreamCall || counted?.has(key) ? 0 : times;
    counted?.add(key);
    const descriptor = request.descriptors[index] as Descriptor;
    if (requests > 0) clientLog?.recordRejections(request.domain, check, descriptor, requests);
    // A rejection by a failure mode or a forced mode says nothing about the client's usage, so the monitor does not
    // receive it.
    if (overLimitMonitor === null || degraded !== null) continue;
    const counter = { key, limit, rule, hits: hits * times, requests };
    overLimitMonitor.recordOverLimit(request.domain, counter, options.monotonicNow(), descriptor);
  }
}

/**
 * Whether the check causes the rejection. In `quota_mode`, the request is allowed while any of its quota groups (the
 * limits of one backend) has quota left. SHADOW_MODE is ignored here.
 */
export function isRejecting(
  check: Check,
  decision: Decision,
  { isGlobalQuotaMode }: GlobalModes,
): boolean {
  if (check.code !== Code.OVER_LIMIT) return false;
  if (!isInQuotaMode(check.rule, isGlobalQuotaMode)) return true;
  const modes = { isGlobalShadowMode: false, isGlobalQuotaMode };
  return !isAllowedOverLimit(check, decision.checks, decision.descriptors, modes);
}
