/**
 * Replays observed traffic through the real limiter, with in-memory counters. The replay starts at the beginning of a
 * window. If lasting traffic exceeds what a limit sustains, the excess is added to the replay's rejections.
 */
import { createDescriptor, type Descriptor } from '../../../core/rules/request.ts';
import type { RuleSet } from '../../../core/rules/rule-set.ts';
import { isConcurrencyWindow } from '../../../core/rules/window.ts';
import type { WallMs } from '../../../core/time.ts';
import { Check } from '../../../core/verdict/check.ts';
import { Code } from '../../../core/verdict/response.ts';
import { MemoryCounterStore } from '../../../counters/memory/memory-counter-store.ts';
import type { ActiveOverrides } from '../../../customers/overrides/active-overrides.ts';
import { hasCounter } from '../../../limiter/costs.ts';
import { type ChargeGroup, ChargePolicy } from '../../../limiter/counter-store.ts';
import { Decision } from '../../../limiter/decision.ts';
import { Limiter } from '../../../limiter/limiter.ts';
import { createLimiterOptions, NOOP_LISTENER } from '../test-runner.ts';
import {
  type Activity,
  type Bound,
  computeSustainedRate,
  isClearlyOver,
  startsFromStoredCount,
} from './projection.ts';
import {
  type Client,
  computeHoldMs,
  computeLaterHits,
  isSampled,
  type ReplayRequest,
  type Traffic,
} from './traffic.ts';

/** Midnight UTC, when every short window begins. */
const START_TIME: WallMs = Date.UTC(2026, 0);

export interface ReplayInput {
  readonly traffic: Traffic;
  readonly bound: Bound;
  readonly ruleSet: RuleSet;
  readonly overrides: ActiveOverrides;
  /** By counter key. `factor` is the result of `projectRate`, and `scale` makes up for clients that were not sampled. */
  readonly counters: ReadonlyMap<string, { activity: Activity; factor: number; scale: number }>;
  /** The clients whose exemption the edit ends. Their shares include the limits of their requests' other descriptors. */
  readonly formerlyExempt: ReadonlySet<Client>;
}

/** The shares of a client's requests that its limits reject, from 0 to 1. */
export interface Shares {
  readonly rejected: number;
  /** Includes the limits in shadow mode. */
  readonly exceeded: number;
}

interface ClientState {
  /** A formerly exempt client's calls that match no limit, not even a lifted one, as in a filter that only checks a blocklist. */
  unlimited: number;
  rejected: number;
  exceeded: number;
  /** The fraction of a later hit that is not charged yet. */
  owedHits: number;
  /** By key. */
  readonly counters: Map<string, CounterUse>;
}

/** The requests of a client that reached one counter, and that the replay does not count as `rejected` or `exceeded`. */
interface CounterUse {
  readonly isShadow: boolean;
  allowed: number;
  within: number;
}

interface CounterState {
  allowedHits: number;
  /** `allowedHits` when the first lockout began. */
  hitsAtLockout: number | null;
}

export class Replay {
  readonly #input: ReplayInput;
  readonly #store: MemoryCounterStore;
  readonly #limiter: Limiter;
  readonly #clients = new Map<Client, ClientState>();
  readonly #counters = new Map<string, CounterState>();
  /** The slots in flight, sorted by the time of their release. */
  readonly #releases: { readonly at: WallMs; readonly check: Check }[] = [];
  /** By domain, a descriptor that matches no rule and has the required keys that sampling may have removed from a request. */
  readonly #sampledKeys = new Map<string, Descriptor>();
  #now = START_TIME;

  constructor(input: ReplayInput) {
    this.#input = input;
    const now = (): WallMs => this.#now;
    this.#store = new MemoryCounterStore({ now });
    this.#limiter = new Limiter({
      ...createLimiterOptions(input.ruleSet, input.overrides, now),
      store: {
        charge: (groups, listener) => {
          for (const group of groups) if (group instanceof Decision) this.#prepare(group);
          this.#store.charge(groups, listener);
        },
      },
    });
    for (const [domain, { requiredKeys }] of input.ruleSet.domains) {
      const keys = (requiredKeys ?? [])
        .map(({ key }) => key)
        .filter((key) => isSampled(input.traffic, domain, key));
      const entries = ['', ...keys].map((key) => ({ key, value: '' }));
      if (keys.length > 0) this.#sampledKeys.set(domain, createDescriptor(entries));
    }
    for (const request of input.traffic.requests) this.#send(request);
  }

  getShares(client: Client): Shares {
    const state = this.#clients.get(client);
    if (state === undefined) return { rejected: 0, exceeded: 0 };
    let [laterRejected, laterExceeded] = [0, 0];
    for (const [key, { isShadow, allowed, within }] of state.counters) {
      const excess = this.#computeExcess(key);
      if (!isShadow) laterRejected = Math.max(laterRejected, excess * allowed);
      laterExceeded = Math.max(laterExceeded, excess * within);
    }
    const requests = Math.max(1, client.requests - state.unlimited);
    return {
      rejected: (state.rejected + laterRejected) / requests,
      exceeded: (state.exceeded + laterExceeded) / requests,
    };
  }

  #send(request: ReplayRequest): void {
    this.#now = START_TIME + request.atMs;
    while ((this.#releases[0]?.at ?? Infinity) <= this.#now)
      this.#charge(this.#releases.shift()?.check as Check, { isRefund: true });
    const keys = this.#sampledKeys.get(request.domain);
    const descriptors = keys === undefined ? request.descriptors : [...request.descriptors, keys];
    this.#limiter.decide(
      { ...request, descriptors },
      {
        ...NOOP_LISTENER,
        decided: (decision) => this.#record(request, decision as Decision),
      },
    );
  }

  /** Gives a counter its stored count before its first charge. */
  #prepare({ charges }: Decision): void {
    const { counters, traffic } = this.#input;
    for (const check of charges) {
      const counter = counters.get(check.key);
      if (counter === undefined || isConcurrencyWindow(check.limit.window)) continue;
      const { activity, factor, scale } = counter;
      check.hits *= scale;
      if (this.#counters.has(check.key)) continue;
      this.#counters.set(check.key, { allowedHits: 0, hitsAtLockout: null });
      if (!startsFromStoredCount(activity, factor > 0, traffic.durationMs)) continue;
      check.resetMs = check.limit.window.computeRemainingMs(this.#now);
      const options = { shouldCreate: true, isLowerBound: false };
      this.#store.adopt(check, activity.stored?.used ?? 0, options);
    }
  }

  #record({ descriptors, clients }: ReplayRequest, decision: Decision): void {
    const isAllowed = decision.overallCode === Code.OK;
    for (const [index, client] of clients.entries()) {
      const state = this.#clients.get(client) ?? {
        unlimited: 0,
        rejected: 0,
        exceeded: 0,
        owedHits: 0,
        counters: new Map(),
      };
      this.#clients.set(client, state);
      const checks = decision.checks
        .filter((_, i) => decision.descriptors[i] === descriptors[index])
        .filter(hasCounter);
      const isWhole = this.#input.formerlyExempt.has(client);
      if (isWhole && hasNoLimit(decision)) state.unlimited += 1;
      countOutcome(state, isWhole ? decision.checks.filter(hasCounter) : checks, decision);
      if (isAllowed) state.owedHits += computeLaterHits(client);
      const laterHits = Math.trunc(state.owedHits);
      state.owedHits -= laterHits;
      for (const check of checks) {
        if (!isConcurrencyWindow(check.limit.window)) this.#settle(check, laterHits);
        else if (isAllowed && check.appliedHits > 0) this.#hold(check, client);
      }
    }
  }

  /** Charges the hits that follow a request, and adds up what the counter allowed. */
  #settle(check: Check, laterHits: number): void {
    const counter = this.#counters.get(check.key);
    if (counter === undefined) return;
    const hits = laterHits * (this.#input.counters.get(check.key)?.scale ?? 1);
    if (hits !== 0)
      this.#charge(check, { hits: Math.abs(hits), isRefund: hits < 0, isPayment: hits > 0 });
    if (check.isLockedOut) counter.hitsAtLockout ??= counter.allowedHits;
    if (check.code === Code.OK && !check.isShadowOver)
      counter.allowedHits += check.appliedHits + hits;
  }

  #hold(check: Check, client: Client): void {
    const at = this.#now + (computeHoldMs(client) ?? 0);
    const index = this.#releases.findLastIndex((release) => release.at <= at) + 1;
    this.#releases.splice(index, 0, { at, check });
  }

  #charge(check: Check, change: Partial<Check>): void {
    const charges = [Object.assign(new Check(), check, { requiresQuota: false }, change)];
    const group: ChargeGroup = {
      charges,
      policy: ChargePolicy.ALL,
      deadlineMs: 0,
      requestId: '',
      failure: null,
    };
    this.#store.charge([group], { onComplete: () => {} });
  }

  /** Returns the share of the hits that the replay allowed, but that the limit would reject in the long run. */
  #computeExcess(key: string): number {
    const { counters, traffic, bound } = this.#input;
    const [counter, state] = [counters.get(key), this.#counters.get(key)];
    if (counter === undefined || state === undefined) return 0;
    const { limit, hits, stored } = counter.activity;
    // A running lockout survives a reload.
    if (stored?.isLockedOut && limit.lockoutMs > 0 && stored.resetMs > traffic.durationMs) return 1;
    const allowedRate = (counter.factor * state.allowedHits) / traffic.durationMs;
    const isCertain =
      state.hitsAtLockout !== null || isClearlyOver(counter.activity, traffic.durationMs);
    if (allowedRate <= 0 || (bound === 'low' && !isCertain)) return 0;
    let sustainedRate = computeSustainedRate(limit);
    const isLockedOut = state.hitsAtLockout !== null || allowedRate > sustainedRate;
    // A short lockout repeats often enough in the replay itself.
    if (isLockedOut && limit.lockoutMs > traffic.durationMs / 4) {
      const hitsPerCycle = Math.max(limit.capacity, state.hitsAtLockout ?? 0);
      const cycleMs =
        (hitsPerCycle * traffic.durationMs) / (counter.factor * hits) + limit.lockoutMs;
      sustainedRate = Math.min(sustainedRate, hitsPerCycle / cycleMs);
    }
    return Math.max(0, 1 - sustainedRate / allowedRate);
  }
}

function hasNoLimit({ checks, isRejectedForMissingKey }: Decision): boolean {
  return (
    !isRejectedForMissingKey &&
    checks.every((check) => !hasCounter(check) && check.liftedBy === null)
  );
}

function countOutcome(state: ClientState, checks: readonly Check[], decision: Decision): void {
  const isRejected =
    decision.isRejectedForMissingKey ||
    (decision.overallCode !== Code.OK && checks.some(({ code }) => code === Code.OVER_LIMIT));
  const isExceeded = isRejected || checks.some(({ isShadowOver }) => isShadowOver);
  state.rejected += Number(isRejected);
  state.exceeded += Number(isExceeded);
  for (const { key, rule } of checks) {
    const use = state.counters.get(key) ?? { isShadow: !!rule?.shadowMode, allowed: 0, within: 0 };
    use.allowed += Number(!isRejected);
    use.within += Number(!isExceeded);
    state.counters.set(key, use);
  }
}
