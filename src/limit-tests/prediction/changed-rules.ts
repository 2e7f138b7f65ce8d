/** Relates the changes that `compareLimits` lists to rules and to clients. */

import { compareDomain, type LimitsChange } from '../../config/edits/compare-limits.ts';
import type { Domains } from '../../config/edits/samples.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { createDescriptor, type Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { computeSustainedRate } from './projection.ts';

export interface RuleSets {
  readonly old: Domains;
  readonly next: Domains;
}

export interface ChangedRule {
  readonly change: LimitsChange;
  /** The limits of the rule in each version, without `unlimited` ones. */
  readonly old: readonly Rule[];
  readonly next: readonly Rule[];
}

export class ChangedRules {
  readonly all: ChangedRule[] = [];
  /** By domain and name. A change that is named by a sample request is also listed under the rules that it matches. */
  readonly #index = new Map<string, ChangedRule>();

  constructor(ruleSets: RuleSets) {
    for (const domain of new Set([...ruleSets.old.keys(), ...ruleSets.next.keys()])) {
      const versions = [ruleSets.old.get(domain), ruleSets.next.get(domain)] as const;
      for (const { entries, old, next, changes } of compareDomain(domain, ...versions)) {
        for (const change of changes) {
          const changed = { change, old, next };
          this.all.push(changed);
          this.#index.set(`${domain} ${change.rule}`, changed);
          const paths = versions.map(
            (version) =>
              version?.rules.matchEach(createDescriptor(entries))[0]?.rule?.descriptorPath ?? '',
          );
          if (!paths.includes(change.rule))
            this.#index.set(`${domain} ${paths.join('\n')}`, changed);
        }
      }
    }
  }

  /** Returns the changes that apply to a client, the most specific first. An edit can both add and remove its rule. */
  find(
    domain: string,
    entries: readonly Entry[],
    oldPath: string,
    nextPath: string,
  ): ChangedRule[] {
    const get = (name: string): ChangedRule | undefined => this.#index.get(`${domain} ${name}`);
    const [before, after] = [get(oldPath), get(nextPath)];
    return [
      get(formatDescriptor(entries)) ?? get(`${oldPath}\n${nextPath}`),
      (oldPath === nextPath || after?.change.change === 'new') && after,
      before?.change.change === 'gone' && before,
    ].filter((changed) => changed !== undefined && changed !== false);
  }
}

/** Whether the new limits are known to reject nothing that the old ones allow, whatever the traffic. */
export function isOnlyLoosened({ change, old, next }: ChangedRule): boolean {
  // The rates are the same, so another setting has changed.
  if (change.allows === change.before) return false;
  return next.every((after) => after.shadowMode || old.some((before) => isLooser(after, before)));
}

function isLooser(after: Rule, before: Rule): boolean {
  return (
    !before.shadowMode &&
    after.limit.window.meter?.algorithm === before.limit.window.meter?.algorithm &&
    after.limit.capacity >= before.limit.capacity &&
    after.limit.blockMs <= before.limit.blockMs &&
    computeSustainedRate(after.limit) >= computeSustainedRate(before.limit) &&
    JSON.stringify(after.plans) === JSON.stringify(before.plans)
  );
}
