/**
 * The supervisor retains the parsed descriptors of the active rules, in batches called slices. It sends each worker the
 * slices that the worker lacks. A replacement worker therefore gets the same rules as the others, even if a limits file
 * has since become invalid.
 */

import type { DescriptorSlice } from '../../config/reload/descriptor-slice.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { DomainRevision } from './protocol.ts';

export interface RetainedDomain extends DomainRevision {
  readonly rules: DomainRules;
  readonly slices: readonly DescriptorSlice[];
}

export interface RetainedRuleSet {
  /** 0 if no valid limits have been loaded. */
  readonly version: number;
  readonly domains: readonly RetainedDomain[];
  readonly broken: readonly string[];
}

export const NO_RULES: RetainedRuleSet = { version: 0, domains: [], broken: [] };

export class RetainedRules {
  /** The descriptors that the current load has parsed so far, by domain. */
  readonly #loadingSlices = new Map<string, DescriptorSlice[]>();
  #domains: ReadonlyMap<string, RetainedDomain> = new Map();
  #lastRevision = 0;

  /** Yields `slices` unchanged to the rule compiler, and records them for `retain`. */
  async *tap(
    domain: string,
    slices: AsyncIterable<DescriptorSlice>,
  ): AsyncGenerator<DescriptorSlice> {
    const recorded: DescriptorSlice[] = [];
    this.#loadingSlices.set(domain, recorded);
    for await (const slice of slices) {
      recorded.push(slice);
      yield slice;
    }
  }

  /** Pairs a newly active rule set with the descriptors of each domain. */
  retain({ version, domains, brokenDomains }: RuleSet): RetainedRuleSet {
    const retained = [...domains].map(([domain, rules]) => this.#retainDomain(domain, rules));
    this.#loadingSlices.clear();
    this.#domains = new Map(retained.map((entry) => [entry.domain, entry]));
    return { version, domains: retained, broken: [...brokenDomains] };
  }

  #retainDomain(domain: string, rules: DomainRules): RetainedDomain {
    const previous = this.#domains.get(domain);
    if (previous?.rules === rules) return previous;
    this.#lastRevision += 1;
    return {
      domain,
      rules,
      revision: this.#lastRevision,
      slices: this.#loadingSlices.get(domain) ?? [],
    };
  }
}
