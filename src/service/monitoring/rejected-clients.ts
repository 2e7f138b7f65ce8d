/**
 * Estimates how many clients each limit has rejected in the last one to two minutes, to tell a wrong limit from an
 * abuser. A client is one counter of the limit.
 */

import { ClientSample, hashClient } from '../../core/counting/client-sample.ts';
import type { RuleTally } from '../../core/counting/rule-stats.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import { getListedPath, type Rule } from '../../core/rules/rule.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import type { Check } from '../../core/verdict/check.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { RejectedClientLog } from '../../limiter/rejections.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import { buildRuleLabels } from './rule-page.ts';

const PERIOD_MS: DurationMs = 60_000;
/** A further limit is tracked once another has had no rejection for a period. */
const LIMITS_TRACKED_MAX = 1000;
/** Only the limits that reject the most clients get metrics. */
const LIMITS_EXPORTED_MAX = 100;
const PROBLEMS_MAX = 10;
const MANY_CLIENTS = 20;
/** A busy login page always has some lockouts, so they must also affect this fraction of the requests. */
const MASS_LOCKOUT_RATIO = 0.1;

class Period {
  readonly rejected = new ClientSample();
  readonly lockedOut = new ClientSample();
  readonly allowedAtStart: number;
  /** The largest limit that has rejected a client, or -1 if none has. */
  capacity = -1;

  constructor(tally: RuleTally) {
    this.allowedAtStart = tally.allowedCharges;
  }
}

interface TrackedLimit {
  readonly domain: string;
  readonly path: string;
  readonly name: string;
  readonly isShadow: boolean;
  current: Period;
  previous: Period;
}

interface Impact {
  readonly clients: number;
  /** The fraction of the limit's requests, if every affected client had as many as the median one. */
  readonly ratio: number;
}

interface LimitImpact {
  readonly limit: TrackedLimit;
  readonly tally: RuleTally;
  readonly rejected: Impact;
  readonly lockedOut: Impact;
}

export class RejectedClients implements RejectedClientLog {
  readonly #limits = new Map<RuleTally, TrackedLimit>();
  /** Random, so that clients cannot choose values that are always sampled. */
  readonly #seed = (Math.random() * 2 ** 32) | 0;
  readonly #now: () => MonotonicMs;
  #periodStartedAt: MonotonicMs;

  constructor(telemetry: Pick<Telemetry, 'register' | 'addProblemSource'>, now: () => MonotonicMs) {
    this.#now = now;
    this.#periodStartedAt = now();
    telemetry.addProblemSource(() => this.#measure().flatMap(findProblems).slice(0, PROBLEMS_MAX));
    telemetry.register('weir_rule_rejected_clients', () => this.#listSamples('clients'));
    telemetry.register('weir_rule_rejected_ratio', () => this.#listSamples('ratio'));
  }

  record(domain: string, check: Check, isShadow: boolean, requests: number): void {
    const rule = check.rule as Rule;
    const tally = rule.tally as RuleTally;
    let limit = this.#limits.get(tally);
    if (limit === undefined && this.#limits.size >= LIMITS_TRACKED_MAX) return;
    if (limit?.isShadow !== isShadow) {
      const [current, previous] = [new Period(tally), new Period(tally)];
      limit = {
        domain,
        path: getListedPath(rule),
        name: formatLimitName(rule),
        isShadow,
        current,
        previous,
      };
      this.#limits.set(tally, limit);
    }
    const hash = hashClient(check.key, this.#seed);
    limit.current.capacity = Math.max(limit.current.capacity, rule.limit.capacity);
    limit.current.rejected.add(hash, requests);
    if (check.isLockedOut && !isShadow) limit.current.lockedOut.add(hash, requests);
  }

  /** Lets `weir status` confirm a lift at once. A client that is still locked out reappears with its next request. */
  forgetLockouts(): void {
    for (const { tally, lockedOut } of this.#measure())
      if (lockedOut.clients > 0) this.#limits.delete(tally);
  }

  /** Returns the limits with the most clients first. The problem monitor's polls keep the periods advancing. */
  #measure(): LimitImpact[] {
    if (this.#now() - this.#periodStartedAt >= PERIOD_MS) this.#startPeriod();
    return Array.from(this.#limits, ([tally, limit]) => {
      const { previous, current } = limit;
      const allowed = tally.allowedCharges - previous.allowedAtStart;
      const estimate = (field: 'rejected' | 'lockedOut'): Impact => {
        const { clients, typicalRequests } = ClientSample.estimate([
          previous[field],
          current[field],
        ]);
        return { clients, ratio: typicalRequests / (typicalRequests + allowed || 1) };
      };
      return { limit, tally, rejected: estimate('rejected'), lockedOut: estimate('lockedOut') };
    }).sort((a, b) => b.rejected.clients - a.rejected.clients);
  }

  #startPeriod(): void {
    this.#periodStartedAt = this.#now();
    for (const [tally, limit] of this.#limits) {
      if (limit.current.capacity < 0) this.#limits.delete(tally);
      else [limit.previous, limit.current] = [limit.current, new Period(tally)];
    }
  }

  #listSamples(field: keyof Impact) {
    return this.#measure()
      .filter(({ limit }) => Math.max(limit.current.capacity, limit.previous.capacity) > 0)
      .slice(0, LIMITS_EXPORTED_MAX)
      .flatMap(({ limit: { domain, path, isShadow }, tally, rejected, lockedOut }) => {
        const labels = buildRuleLabels(domain, path, tally);
        return Object.entries(
          isShadow ? { shadowed: rejected } : { rejected, locked_out: lockedOut },
        )
          .filter(([, { clients }]) => clients > 0)
          .map(([outcome, impact]) => ({ labels: { ...labels, outcome }, value: impact[field] }));
      });
  }
}

/** The text has no counts, so that `weir status` can merge those of all replicas. */
function findProblems({ limit: { domain, name }, lockedOut }: LimitImpact): ServiceProblem[] {
  if (lockedOut.clients < MANY_CLIENTS || lockedOut.ratio <= MASS_LOCKOUT_RATIO) return [];
  const text = `the limit '${name}' in ${domain} has locked out ${MANY_CLIENTS} or more clients. Raising the limit does not lift lockouts`;
  return [{ kind: 'mass_lockouts', domain, text: escapeInvisible(text) }];
}
