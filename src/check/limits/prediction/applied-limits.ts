/** One version of the limits, applied to the observed clients. */

import { hasReferenceKey } from '../../../config/edits/compare-counters.ts';
import type { Domains } from '../../../config/edits/samples.ts';
import { hasSharedCounter } from '../../../core/counting/shared-counter.ts';
import type { Descriptor } from '../../../core/rules/request.ts';
import type { Rule } from '../../../core/rules/rule.ts';
import type { RuleSet } from '../../../core/rules/rule-set.ts';
import { isConcurrencyWindow } from '../../../core/rules/window.ts';
import type { Check } from '../../../core/verdict/check.ts';
import type { ActiveOverrides } from '../../../customers/overrides/active-overrides.ts';
import { hasCounter } from '../../../limiter/costs.ts';
import { Decision } from '../../../limiter/decision.ts';
import { match } from '../../../limiter/match.ts';
import { createLimiterOptions, NOOP_LISTENER } from '../test-runner.ts';
import {
  type Activity,
  type Bound,
  computeMemoryMs,
  computeSustainedRate,
  countRegulars,
  projectRate,
} from './projection.ts';
import { Replay } from './replay.ts';
import {
  type Client,
  computeLaterHits,
  isEvenlyPaced,
  type StoredCount,
  type Traffic,
} from './traffic.ts';

export type MatchedLimit = Check & { readonly rule: Rule };

/** Finds the limits of a call, and charges nothing. */
export type Matcher = (domain: string, descriptors: readonly Descriptor[]) => Decision;

export function createMatcher(domains: Domains, overrides: ActiveOverrides): Matcher {
  const options = createLimiterOptions(toRuleSet(domains), overrides, () => 0);
  return (domain, descriptors) => {
    const decision = new Decision({ domain, descriptors, hitsAddend: 0 }, NOOP_LISTENER, options);
    match(decision, options);
    return decision;
  };
}

function toRuleSet(domains: Domains): RuleSet {
  const rules = new Map([...domains].map(([name, domain]) => [name, domain.rules]));
  return { version: 1, domains: rules, brokenDomains: new Set() };
}

export class AppliedLimits {
  /** The stored counts that this version starts with, by counter key. */
  readonly counts = new Map<string, StoredCount>();
  /** The keys here are in the exact format. These counters are stored under an envoyproxy/ratelimit key instead. */
  readonly #referenceKeys = new Set<string>();
  readonly #ruleSet: RuleSet;
  readonly #traffic: Traffic;
  readonly #overrides: ActiveOverrides;
  readonly #matches = new Map<Client, readonly Check[]>();

  /** `active` is the version that served the traffic, unless this one did. */
  constructor(
    domains: Domains,
    traffic: Traffic,
    overrides: ActiveOverrides,
    active?: AppliedLimits,
  ) {
    this.#traffic = traffic;
    this.#overrides = overrides;
    this.#ruleSet = toRuleSet(domains);
    const matchCall = createMatcher(domains, overrides);
    for (const client of traffic.clients) {
      this.#matches.set(client, matchCall(client.domain, [client.descriptor]).checks);
      const keyFormat = domains.get(client.domain)?.keyFormat ?? 'exact';
      for (const { key, rule } of this.listLimits(client)) {
        const isReferenceKey = hasReferenceKey({ rule, keyFormat });
        if (isReferenceKey) this.#referenceKeys.add(key);
        if (active !== undefined && active.#referenceKeys.has(key) !== isReferenceKey) continue;
        const count = active
          ? active.counts.get(key)
          : client.descriptor.counts.find((stored) => stored.rule === rule.path);
        if (count !== undefined && !this.counts.has(key)) this.counts.set(key, count);
      }
    }
  }

  /** Returns the path of the client's rule, or '' if no rule matches. */
  findRule(client: Client): string {
    return this.#matches.get(client)?.[0]?.rule?.descriptorPath ?? '';
  }

  /** Customer limits and overrides are applied. */
  listLimits(client: Client): MatchedLimit[] {
    return this.#matches.get(client)?.filter(hasCounter) ?? [];
  }

  /** Whether the client would exceed a new counter if it came back regularly, which only a stored count could tell. */
  lacksHistory(client: Client): boolean {
    const { durationMs } = this.#traffic;
    return this.listLimits(client).some(
      ({ key, rule, limit }) =>
        !this.counts.has(key) &&
        !isConcurrencyWindow(limit.window) &&
        !hasSharedCounter(rule) &&
        computeMemoryMs(limit) > durationMs &&
        computeSustainedRate(limit) * durationMs < sumHits(client),
    );
  }

  /** `ReplayInput` documents `formerlyExempt`. */
  replay(bound: Bound, formerlyExempt: ReadonlySet<Client>): Replay {
    const { durationMs } = this.#traffic;
    const counters = new Map<string, { activity: Activity; factor: number; scale: number }>();
    for (const { isShared, clients: byKey } of this.#groupCounters()) {
      const all = [...byKey].map(([key, { limit, clients }]) => {
        const sum = (count: (client: Client) => number): number =>
          clients.reduce((total, client) => total + count(client), 0);
        const requests = sum((client) => client.requests);
        // If several clients share a counter, the sampled ones are charged for the others too.
        const scale =
          clients.length > 1 && requests > 0
            ? Math.round(sum((client) => client.requests * client.descriptor.weight) / requests)
            : 1;
        const activity = {
          limit,
          stored: this.counts.get(key),
          isShared,
          firstMs: clients[0]?.firstMs ?? 0,
          lastMs: clients.reduce((last, { lastMs }) => Math.max(last, lastMs), 0),
          requests,
          isEvenlyPaced: clients.every(isEvenlyPaced),
          hits: scale * sum(sumHits),
        };
        return { key, activity, scale };
      });
      const regulars = countRegulars(
        all.map(({ activity }) => activity),
        durationMs,
      );
      for (const { key, activity, scale } of all)
        counters.set(key, {
          activity,
          scale,
          factor: projectRate(activity, regulars, durationMs, bound),
        });
    }
    return new Replay({
      traffic: this.#traffic,
      ruleSet: this.#ruleSet,
      overrides: this.#overrides,
      counters,
      bound,
      formerlyExempt,
    });
  }

  /** Returns, for each limit, the clients of each counter in the order of their arrival. */
  #groupCounters() {
    const limits = new Map<
      string,
      { isShared: boolean; clients: Map<string, Pick<Check, 'limit'> & { clients: Client[] }> }
    >();
    for (const client of this.#traffic.clients) {
      for (const { key, rule, limit } of this.listLimits(client)) {
        const id = `${client.domain} ${rule.path}`;
        const isShared = hasSharedCounter(rule);
        const group = limits.getOrInsertComputed(id, () => ({ isShared, clients: new Map() }));
        group.clients.getOrInsertComputed(key, () => ({ limit, clients: [] })).clients.push(client);
      }
    }
    return limits.values();
  }
}

/** Returns the hits that the client would use if all its requests were allowed. */
function sumHits(client: Client): number {
  return client.hits + client.requests * computeLaterHits(client);
}
