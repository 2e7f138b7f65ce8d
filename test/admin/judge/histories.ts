/** Written histories for the judge. By default, the limit is 6/minute for each of 15 clients. */
import { expect } from 'vitest';
import type { Doubt } from '../../../src/admin/judge/doubts.ts';
import type { LimitFacts, Reduction } from '../../../src/admin/judge/facts.ts';
import type { Verdict } from '../../../src/admin/judge/verdict.ts';
import { type Episode, HOUR_MS } from '../../../src/core/counting/limit-history.ts';
import { ago, type Minute, NOW, perMinute, times, toCounts } from '../problems/fixtures.ts';

interface WrittenMinute extends Minute {
  /** Identifies the limit in effect, which by default is the current one. */
  readonly size?: string;
  /** The chance of a rejection over time, which differs from the requests' in a burst. */
  readonly percent?: number;
}

/** The last minute ends at NOW. */
export type Traffic = readonly WrittenMinute[];

export interface Given extends Partial<LimitFacts> {
  /** By default, 20 s after the last minute. */
  readonly now?: number;
  readonly episode?: Episode;
  /** The requests of earlier hours. They began at `hoursMs`, by default a day before the last 5 minutes. */
  readonly hours?: number[];
  readonly hoursMs?: number;
}

type Judge = (facts: LimitFacts, now: number) => Verdict | null;
export type Case = [title: string, Traffic, Given, expected: Doubt | 'page' | null];

export function judgeHistory(judge: Judge, traffic: Traffic, given: Given): Verdict | null {
  const { now = NOW + 20_000, episode, hoursMs = ago(1445), limit = perMinute(6) } = given;
  const minutes = traffic.map(({ size = 'now', percent, ...minute }, index) => {
    const counts = toCounts(minute, limit.capacity);
    const chance =
      (100 * (counts.rejected - counts.deliberate)) / (counts.allowed + counts.rejected);
    const readings = { readings: 12, rejectedPercents: 12 * (percent ?? chance) };
    return { ...counts, ...readings, size, startMs: ago(traffic.length - index) };
  });
  const hour = { startMs: hoursMs, window: 'm', counts: [], capped: 0, cappedAt: 0 };
  const hours = (given.hours ?? []).map((requests) => ({ ...hour, requests }));
  const history = { sinceMs: ago(traffic.length), minutes, hours, episode };
  const defaults = {
    version: 'now',
    counters: 'perClient',
    hasPlans: false,
    isMetered: false,
    hitsPerRequest: 1,
  } as const;
  return judge({ ...defaults, history, limit, reduction: null, ...given }, now);
}

export const checkWith =
  (judge: Judge) =>
  (...[, traffic, given, expected]: Case): void => {
    const verdict = judgeHistory(judge, traffic, given);
    expect(verdict && (verdict.doubt ?? 'page')).toBe(expected);
  };

/** By default, the edit cut the limit from 60/minute. */
export const cut = (minutesAgo: number, more: Partial<Reduction> = {}) => ({
  reduction: {
    kind: 'edit',
    atMs: ago(minutesAgo),
    previous: perMinute(60),
    factor: 10,
    isException: false,
    ...more,
  } as Reduction,
});
export const OVERRIDE: Given = {
  reduction: { kind: 'override', previous: perMinute(60), factor: 10 },
};
export const SHARED: Given = { counters: 'shared' };
/** The last minute has not ended yet. */
export const UNFINISHED: Given = { now: NOW - 1 };

export const idle = (minutes: number): Traffic => times(minutes, { allowed: 1, clients: 3 });
export const perHour = (requests: number) => ({ ...perMinute(requests), windowMs: HOUR_MS });
export const slots = (requests: number) => ({ ...perMinute(requests), windowMs: 0 });
