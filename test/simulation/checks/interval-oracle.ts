/**
 * Verifies the history of grants and consumption after a run, independently of the per-step checks. No interval may
 * exceed its limit, and no session may consume more than it was granted. It sees only the ledger's command outcomes.
 */

import { getQuotaUnitMs, type Quota } from '../../../src/core/rules/leased/quota.ts';
import type { Command, CommandOutcome, SessionId } from '../../../src/quota/ledger/command.ts';
import { SLEW_MAX } from '../scenario.ts';
import { violated } from '../violation.ts';

interface Consumption {
  readonly at: number;
  readonly session: SessionId;
  /** The window ID, or -1 for a rate. */
  readonly window: number;
  readonly hits: number;
}

interface Grant {
  readonly at: number;
  readonly session: SessionId;
  readonly amount: number;
}

interface QuotaChange {
  readonly at: number;
  readonly quota: Quota;
}

interface History {
  readonly quotas: QuotaChange[];
  readonly grants: Grant[];
  readonly consumed: Consumption[];
}

/** A lowered limit applies once earlier leases expire. Q8 checks how long that takes. */
const LOWERED_MS = 60_000;
const ROUNDING_HITS = 3;

export class IntervalOracle {
  readonly #histories = new Map<string, History>();
  readonly #endedAt = new Map<SessionId, number>();
  /** Maps a session to the session whose rates it inherited. */
  readonly #predecessors = new Map<SessionId, SessionId>();

  applied(at: number, command: Command, outcome: CommandOutcome): void {
    if (command.kind === 'set-quota' && command.quota !== null && outcome.kind === 'done') {
      this.#getHistory(command.resource).quotas.push({ at, quota: command.quota });
    } else if (command.kind === 'allocate' && outcome.kind === 'shared') {
      const { session } = command;
      this.#getHistory(command.resource).grants.push({ at, session, amount: outcome.amount });
    } else if (command.kind === 'expire-session' || command.kind === 'close-session') {
      if (outcome.kind === 'done') this.#endedAt.set(command.session, at);
    }
  }

  /** Records that a session continues under a new ID with the same rates. */
  renamed(from: SessionId, to: SessionId): void {
    this.#predecessors.set(to, from);
  }

  consumed(resource: string, consumption: Consumption): void {
    this.#getHistory(resource).consumed.push(consumption);
  }

  /** Throws a Violation at the first excess. */
  verify(): void {
    for (const [resource, history] of this.#histories) {
      this.#verifySessions(resource, history);
      const kind = history.quotas[0]?.quota.kind;
      if (kind === 'count') verifyWindows(resource, history);
      else if (kind === 'rate') verifyIntervals(resource, history);
    }
  }

  #getHistory(resource: string): History {
    let history = this.#histories.get(resource);
    if (history === undefined) {
      this.#histories.set(resource, (history = { quotas: [], grants: [], consumed: [] }));
    }
    return history;
  }

  /** A session may not consume before its first grant, after it ends, or beyond its granted count. */
  #verifySessions(resource: string, { quotas, grants, consumed }: History): void {
    const granted = new Map<SessionId, number>();
    const spent = new Map<SessionId, number>();
    const isCount = quotas[0]?.quota.kind === 'count';
    let next = 0;
    for (const { at, session, hits } of consumed) {
      for (; next < grants.length && grants[next]!.at <= at; next += 1) {
        const grant = grants[next]!;
        granted.set(grant.session, (granted.get(grant.session) ?? 0) + grant.amount);
      }
      if (at > (this.#endedAt.get(session) ?? Infinity)) {
        violated('oracle', `session ${session} consumed ${resource} after it ended`);
      }
      const sum = (spent.get(session) ?? 0) + hits;
      spent.set(session, sum);
      let given = granted.get(session) ?? 0;
      let before = isCount ? undefined : this.#predecessors.get(session);
      while (before !== undefined) {
        given += granted.get(before) ?? 0;
        before = this.#predecessors.get(before);
      }
      if (isCount ? sum > given : given === 0) {
        violated(
          'oracle',
          `session ${session} consumed ${sum} of ${resource} but was granted ${given}`,
        );
      }
    }
  }
}

/** Each window is bounded by the highest limit since the previous window began. */
function verifyWindows(resource: string, { quotas, consumed }: History): void {
  const sums = new Map<number, { hits: number; first: number; last: number }>();
  for (const { at, window, hits } of consumed) {
    const sum = sums.get(window) ?? { hits: 0, first: at, last: at };
    sums.set(window, { hits: sum.hits + hits, first: sum.first, last: at });
  }
  const unitMs = getQuotaUnitMs(quotas[0]!.quota);
  for (const [window, { hits, first, last }] of sums) {
    const limit = findHighestLimit(quotas, Math.min(first, last - unitMs), last);
    if (hits > limit) violated('oracle', `${hits} of ${limit} of ${resource} in window ${window}`);
  }
}

/**
 * For all i ≤ j, hits(i..j) ≤ burst + the integral of the rate between them. With cumulative hits S and integral R, one
 * pass checks S(j) - R(j) - min over i of (S(i-1) - R(i)) against the highest burst since i.
 */
function verifyIntervals(resource: string, { quotas, consumed }: History): void {
  let [sum, integral, before] = [0, 0, 0];
  let lowest = { value: Infinity, at: 0 };
  const unitMs = getQuotaUnitMs(quotas[0]!.quota);
  for (const { at, hits } of consumed) {
    integral += ((at - before) * findHighestLimit(quotas, before, at) * (1 + SLEW_MAX)) / unitMs;
    before = at;
    if (sum - integral <= lowest.value) lowest = { value: sum - integral, at };
    sum += hits;
    const excess = sum - integral - lowest.value;
    const burst = findHighestBurst(quotas, lowest.at, at);
    if (excess > burst + ROUNDING_HITS) {
      violated('oracle', `${excess.toFixed(1)} of ${resource} beyond its rate, burst ${burst}`);
    }
  }
}

function findHighestBurst(quotas: readonly QuotaChange[], from: number, to: number): number {
  const bursts = findActiveQuotas(quotas, from, to).map((quota) =>
    quota.kind === 'rate' ? quota.burst : 0,
  );
  return Math.max(0, ...bursts);
}

function findHighestLimit(quotas: readonly QuotaChange[], from: number, to: number): number {
  return Math.max(0, ...findActiveQuotas(quotas, from, to).map(({ limit }) => limit));
}

/** Returns the quotas active during the interval, plus those whose leases may not have expired. */
function findActiveQuotas(quotas: readonly QuotaChange[], from: number, to: number): Quota[] {
  return quotas
    .filter(({ at }, i) => at <= to && (quotas[i + 1]?.at ?? Infinity) + LOWERED_MS >= from)
    .map(({ quota }) => quota);
}
