/**
 * "Retry delay and reset times" in docs/reference/responses.md. Where the documentation promises only an upper bound, the range starts
 * at the exact time: a client that waits as long as a header says must be allowed.
 */
import type { Range } from '../transcript.ts';
import { msUntilCount } from './counters.ts';
import { hitsToFit, isViolated, type Reading } from './decide.ts';
import type { Lockout } from './lockouts.ts';
import { isAsking } from './plan.ts';

export interface TimeContext {
  readonly now: number;
  readonly isAtomic: boolean;
  /** An operator has opened or closed the domain. */
  readonly isForced: boolean;
  /** After a cache hit or during a lockout, the other limits of the call may only be read, which gives less exact times. */
  readonly hasCacheHit: boolean;
  /** The over-limit cache counts down by the real clock, so its reset times may be this much lower. */
  readonly cacheAgeMs: number;
}

/** One limit of a response. All times are in seconds. */
export interface Report extends Reading {
  readonly remaining: number;
  /** Until this limit allows the same request; 0 if it does now. */
  readonly delay: Range;
  /** The limit's own reset time. */
  readonly reset: Range;
  /** The `t` of the `ratelimit` header. */
  readonly nextQuota: Range;
}

const NONE: Range = { min: 0, max: 0 };
const ONE_SECOND: Range = { min: 1, max: 1 };
/** For cases in which no delay helps. */
const UNSPECIFIED: Range = { min: 1, max: Number.MAX_SAFE_INTEGER };
/** Weir rounds a bucket's times up to a millisecond more than once. */
const ROUNDING_MS = 2;

export function buildReport(reading: Reading, context: TimeContext): Report {
  const { limit, isOver, count, lockout } = reading;
  if (lockout !== undefined) return buildLockoutReport(reading, lockout, context);
  // A CHECK is not deducted, so its counter can reject it with quota left.
  const showsCount = !isOver || (isAsking(reading) && !reading.isCached && !context.isForced);
  const remaining = showsCount ? Math.max(0, limit.capacity - count) : 0;
  const delay = findDelay(reading, remaining, context);
  const reset = findReset(reading, remaining, delay, context);
  let nextQuota = reset;
  if ((remaining === 0 || isOver) && delay.max > 0) nextQuota = delay;
  else if (limit.kind === 'token_bucket' && count > 0) {
    nextQuota = untilCount(reading, Math.min(count, limit.capacity) - 1, context);
  }
  return { ...reading, remaining, delay, reset, nextQuota };
}

/** A locked-out client may retry when the lockout has ended and its counter allows the request. */
function buildLockoutReport(reading: Reading, lockout: Lockout, context: TimeContext): Report {
  const { limit, count } = reading;
  const withoutLockout = {
    ...reading,
    limit: { ...limit, isShadow: false },
    isOver: lockout.isCounterOver,
  };
  const seconds = toSeconds(lockout.endsAt - context.now);
  const reset = longest([
    { min: seconds, max: seconds },
    findDelay(withoutLockout, Math.max(0, limit.capacity - count), context),
  ]);
  return {
    ...reading,
    remaining: 0,
    delay: limit.isShadow ? NONE : reset,
    reset,
    nextQuota: reset,
  };
}

export function longest(ranges: readonly Range[]): Range {
  return {
    min: Math.max(0, ...ranges.map(({ min }) => min)),
    max: Math.max(0, ...ranges.map(({ max }) => max)),
  };
}

function findDelay(reading: Reading, remaining: number, context: TimeContext): Range {
  const { limit, action, count, countBefore } = reading;
  if (context.isForced) return isViolated(reading) ? UNSPECIFIED : NONE;
  if (limit.kind === 'concurrent') return isViolated(reading) ? ONE_SECOND : NONE;
  const cost = hitsToFit(reading, context.isAtomic);
  if (limit.isShadow || action === 'refund' || (!reading.isOver && remaining >= cost)) return NONE;
  if (limit.kind === 'fixed_window') return untilWindowEnds(reading, context);
  if (Math.max(1, cost) > limit.capacity) return UNSPECIFIED;
  const exact = untilCount(reading, limit.capacity - cost, context);
  // A CHECK and a reported cost of 0 only read the counter, so their delays are upper bounds too.
  const hasExactReset =
    count === countBefore && reading.declared !== 'reported' && !isAsking(reading);
  const isExact =
    limit.kind === 'token_bucket' || (reading.isOver && hasExactReset && !context.hasCacheHit);
  return isExact ? exact : { min: exact.min, max: toSeconds((limit.lengthMs * 21) / 20) };
}

function findReset(reading: Reading, remaining: number, delay: Range, context: TimeContext): Range {
  const { limit, action, countBefore } = reading;
  if (context.isForced) return UNSPECIFIED;
  if (limit.kind === 'concurrent') return ONE_SECOND;
  if (limit.kind === 'fixed_window') return untilWindowEnds(reading, context);
  if (limit.capacity === 0) return UNSPECIFIED;
  if (isAsking(reading) && reading.isOver)
    return findDelay({ ...reading, limit: { ...limit, isShadow: false } }, remaining, context);
  const untilEmpty = untilCount(reading, 0, context);
  // A cost that does not fit reports when it does, even where that limit does not reject the call.
  const cost = hitsToFit(reading, context.isAtomic);
  const isTooLarge = action === 'charge' && countBefore + cost > limit.capacity;
  if (remaining > 0 && !isTooLarge) return untilEmpty;
  // A check that needs no quota only reads an overdrawn counter, which then reports when it is empty.
  const isExact = action !== 'payment' && cost > 0 && !context.hasCacheHit;
  if (isViolated(reading) && isExact) return delay;
  return { min: untilCount(reading, limit.capacity - 1, context).min, max: untilEmpty.max };
}

function untilWindowEnds({ limit, isCached }: Reading, { now, cacheAgeMs }: TimeContext): Range {
  const ms = limit.window.end - now;
  return { min: toSeconds(isCached ? ms - cacheAgeMs : ms), max: toSeconds(ms) };
}

function untilCount({ counter, limit }: Reading, target: number, { now }: TimeContext): Range {
  const ms = msUntilCount(counter, limit, target, now);
  if (ms === Infinity || limit.requests === 0) return UNSPECIFIED;
  return {
    min: toSeconds(ms),
    max: toSeconds(limit.kind === 'token_bucket' ? ms + ROUNDING_MS : ms),
  };
}

function toSeconds(ms: number): number {
  return Math.max(1, Math.ceil(ms / 1000));
}
