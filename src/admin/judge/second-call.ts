/**
 * Notices a limit that gets only the first of Envoy's two calls per request: slots but no releases, or zero-hit checks
 * but no costs. The second call may reach another replica, so the counters' readings must confirm that it is missing.
 */
import type { RuleTally } from '../../core/counting/rule-stats.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';

const CHECKS_MIN = 100;
/** A streamed response reports its cost only when it ends. */
const COST_WAIT_MS: DurationMs = 120_000;
/** If costs are rare, a run without one must be this many times longer than any before. */
const RUN_FACTOR = 10;
/** A limit this small counts rare events, such as failed logins, and may see none for days. */
const RARE_EVENTS_CAPACITY_MAX = 20;
/** With sequential requests, a counter whose releases go to another replica stays below this. */
const HELD_SLOTS_MIN = 3;

export class SecondCallWatch {
  /** The tally's totals, and the time, when the current run of first calls began. */
  #firstCalls = 0;
  #secondCalls = 0;
  #sinceMs: MonotonicMs | null = null;
  #longestRun = 0;
  #areSlotsPiledUp = false;

  /** Returns a problem without a domain, whose text lacks its subject. */
  update(rule: Rule, tally: RuleTally, now: MonotonicMs): ServiceProblem | null {
    const { window, capacity, lockoutMs } = rule.limit;
    const isConcurrent = isConcurrencyWindow(window);
    const peak = Math.max(tally.peakUtilization, tally.previousPeakUtilization) * capacity;
    const secondCalls = isConcurrent ? tally.refunds : tally.within + tally.over + tally.shadowed;
    const run = tally.allowedCharges - this.#firstCalls;
    if (secondCalls > this.#secondCalls || (!isConcurrent && peak > 0)) {
      if (this.#sinceMs !== null && this.#secondCalls > 0)
        this.#longestRun = Math.max(this.#longestRun, run);
      [this.#firstCalls, this.#secondCalls] = [tally.allowedCharges, secondCalls];
      [this.#sinceMs, this.#areSlotsPiledUp] = [null, false];
      return null;
    }
    if (run === 0) return null;
    const waitedMs = now - (this.#sinceMs ??= now);
    if (isConcurrent) {
      this.#areSlotsPiledUp ||= Math.round(peak) >= Math.min(HELD_SLOTS_MIN, capacity + 1);
      if (!this.#areSlotsPiledUp) return null;
      const text = 'gets slots but no releases, so it rejects requests although few are in flight';
      if (waitedMs > window.lengthMs) return { kind: 'second_call_missing', text };
      const note = 'has had slots but no release yet';
      return secondCalls === 0 ? { kind: 'second_call_awaited', text: note } : null;
    }
    if (lockoutMs > 0 || capacity <= RARE_EVENTS_CAPACITY_MAX) return null;
    if (run < Math.max(CHECKS_MIN, RUN_FACTOR * this.#longestRun)) return null;
    return waitedMs > COST_WAIT_MS
      ? {
          kind: 'second_call_missing',
          text: 'gets zero-hit checks but no costs, so it limits nothing',
        }
      : { kind: 'second_call_awaited', text: 'has had zero-hit checks but no cost yet' };
  }
}
