/**
 * Computes the effect of a change to limits files. A text diff is not enough, because moving one rule can activate
 * another. A sample request is therefore generated for every rule in either version, and matched against both versions.
 * A search then adds the requests that those samples miss.
 */

import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { comparePlans, type PlanChange } from './compare-plans.ts';
import { listDomainDifferences, type Versions } from './compare-settings.ts';
import {
  type ChangeDetails,
  type Difference,
  describeChange,
  nameRules,
} from './describe-change.ts';
import { PairSearch, PairSet } from './pair-search.ts';
import { type Match, SampleMatcher } from './sample-matcher.ts';
import {
  type CompiledDomain,
  type Domains,
  type Entries,
  listSamples,
  type RuleSample,
} from './samples.ts';

const UNKNOWN_EFFECT =
  'the rules differ, and requests that match several of them may change in ways that are not listed';
const LITERAL_STAR =
  '. This affects only a value with a literal *, because an earlier wildcard matches the others';

export interface LimitsChange extends ChangeDetails {
  readonly domain: string;
  /**
   * The rule's name in `weir explain`. A rule with a list of values is named by its sample request (`key=value`),
   * and the whole domain by ''.
   */
  readonly rule: string;
  /** The name that people see: the limit's `name`, or else the descriptor. */
  readonly name: string;
  /** The plans whose numbers change. Absent if there are none. */
  readonly plans?: readonly PlanChange[];
}

export interface Comparison {
  readonly changes: readonly LimitsChange[];
  readonly unchanged: number;
}

/** What an edit does to one sample request. */
export interface SampleComparison {
  readonly entries: Entries;
  /** Whether only the new version has the descriptor or list item that the sample stands for. */
  readonly isNew: boolean;
  /** The finite limits that the request matches in each version. */
  readonly old: readonly Rule[];
  readonly next: readonly Rule[];
  readonly changes: readonly LimitsChange[];
  /** Whether the request matches a rule that the edit leaves as it is. */
  readonly isUnchanged: boolean;
  /** With `unknown`, the changes stand for requests that have no sample. */
  readonly affects: Difference['affects'] | 'unknown';
  /** The settings that the changes name. */
  readonly settings: readonly string[];
  /** The search found the request, so it may stand for only a part of a rule's traffic. */
  readonly isOverlap?: true;
}

/** Whether the file's limits may allow other requests. Other changes must not reach predictions or the judge of harm. */
export function affectsDecisions({ affects }: SampleComparison): boolean {
  return affects === 'limits' || affects === 'unknown';
}

/** The changes that affect decisions come first, and only those are passed to `onChange`. */
export function compareLimits(
  before: Domains,
  after: Domains,
  onChange?: (change: LimitsChange, sample: SampleComparison) => void,
): Comparison {
  const changes: LimitsChange[] = [];
  const minor: LimitsChange[] = [];
  let unchanged = 0;
  for (const domain of new Set([...before.keys(), ...after.keys()])) {
    for (const sample of new DomainComparison(
      domain,
      before.get(domain),
      after.get(domain),
    ).run()) {
      if (sample === null) continue;
      if (sample.isUnchanged) unchanged += 1;
      (affectsDecisions(sample) ? changes : minor).push(...sample.changes);
      if (affectsDecisions(sample)) for (const change of sample.changes) onChange?.(change, sample);
    }
  }
  return { changes: [...changes, ...minor], unchanged };
}

/** The names in all `replaces` of each whole version, which may have more descriptors than are compared. */
type ReplacedNames = readonly [old: Iterable<string>, next: Iterable<string>];

export class DomainComparison {
  readonly #domain: string;
  readonly #old: CompiledDomain | undefined;
  readonly #next: CompiledDomain | undefined;
  readonly #matchers: readonly [SampleMatcher, SampleMatcher];
  readonly #replaced: ReadonlySet<string>;
  /** The old and new `Match.identity` of each request so far. */
  readonly #compared = new PairSet();
  #hasChanges = false;
  #hasMovedRequests = false;

  constructor(
    domain: string,
    old: CompiledDomain | undefined,
    next: CompiledDomain | undefined,
    [oldReplaced, nextReplaced]: ReplacedNames = [listReplaced(old), listReplaced(next)],
  ) {
    this.#domain = domain;
    this.#old = old;
    this.#next = next;
    this.#matchers = [new SampleMatcher(old), new SampleMatcher(next)];
    // Renaming a limit detaches it from a `replaces` that the edit leaves as it is.
    const wasReplaced = new Set(oldReplaced);
    this.#replaced = new Set([...nextReplaced].filter((name) => wasReplaced.has(name)));
  }

  /** Yields null between steps, so that the caller can pause. */
  *run(): Generator<SampleComparison | null> {
    const named = new Set<string>();
    const defaults: SampleComparison[] = [];
    for (const sample of this.#compareAll()) {
      if (sample?.affects === 'defaults') defaults.push(sample);
      else for (const name of sample?.settings ?? []) named.add(name);
      yield sample?.affects === 'defaults' ? null : sample;
    }
    if (this.#old === undefined || this.#next === undefined) {
      const change = this.#old === undefined ? 'new' : 'gone';
      if (!this.#hasChanges) yield this.#describeDomain('it has no limits', 'defaults', change);
      return;
    }
    // An inherited setting reaches every descriptor. Those without a limit get a line only if no other line names it.
    const topLevel = listDomainDifferences(this.#match([])).filter((name) => !named.has(name));
    if (topLevel.length > 0)
      yield this.#describeDomain(`${topLevel.join(', ')} changed`, 'defaults');
    for (const sample of defaults) {
      const isNamed = sample.settings.every((name) => named.has(name) || topLevel.includes(name));
      yield isNamed ? { ...sample, changes: [] } : { ...sample, isUnchanged: false };
    }
  }

  *#compareAll(): Generator<SampleComparison | null> {
    for (const sample of listSamples(this.#old, this.#next)) yield this.#compareSample(sample);
    const search = new PairSearch(this.#matchers);
    const literalStars: Versions[] = [];
    for (const pair of search.run()) {
      const [old, next] = pair?.nodes ?? [];
      const isKnown = old?.rule && next?.rule && this.#compared.has(old.rule, next.rule);
      const versions = pair && !isKnown ? this.#match(pair.entries) : null;
      if (versions && pair?.hasLiteralStar) literalStars.push(versions);
      else yield versions && this.#compareOverlap(versions);
    }
    // A listed move already tells the reader that requests match other rules.
    if (search.isTruncated || (search.isUncertain && !this.#hasMovedRequests))
      yield this.#describeDomain(UNKNOWN_EFFECT, 'unknown');
    else if (search.hasUnlistedExemptions) yield this.#describeDomain(UNKNOWN_EFFECT, 'labels');
    if (!this.#hasChanges) yield* this.#compareLiteralStars(literalStars);
  }

  #compareSample({ rule, entries, isNew, isKept }: RuleSample): SampleComparison {
    const versions = this.#match(entries);
    const isRepeat = isKept && this.#isRepeat(versions);
    const sample = this.#compare(rule, versions, isNew);
    // All values of a list share its labels, so the first value's line stands for the others.
    const isCovered = isRepeat && sample.affects === 'labels' && sample.changes.length === 1;
    return isCovered ? { ...sample, changes: [], isUnchanged: true } : sample;
  }

  *#compareLiteralStars(requests: readonly Versions[]): Generator<SampleComparison | null> {
    for (const versions of requests) {
      const sample = this.#compareOverlap(versions);
      const changes =
        sample?.changes.map((own) => ({ ...own, text: own.text + LITERAL_STAR })) ?? [];
      yield sample && { ...sample, changes, affects: 'labels' };
    }
  }

  #match(entries: Entries): Versions {
    const [old, next] = this.#matchers;
    return { old: old.match(entries), next: next.match(entries), replaced: this.#replaced };
  }

  /** Whether an earlier request has matched the same two rules. */
  #isRepeat({ old, next }: Versions): boolean {
    return old.path !== '' && next.path !== '' && this.#compared.has(old.identity, next.identity);
  }

  #compareOverlap(versions: Versions): SampleComparison | null {
    const { old, next } = versions;
    if (this.#compared.has(old.identity, next.identity)) return null;
    const sample = this.#compare(formatDescriptor(old.entries), versions, false);
    return { ...sample, isUnchanged: false, isOverlap: true };
  }

  #compare(rule: string, versions: Versions, isNew: boolean): SampleComparison {
    const { old, next } = versions;
    const [domain, { entries }] = [this.#domain, old];
    this.#compared.add(old.identity, next.identity);
    const difference = describeChange(rule === formatDescriptor(entries) ? null : rule, versions);
    const { affects = 'labels', settings = [] } = difference ?? {};
    const changes: LimitsChange[] = [];
    if (difference !== null) {
      const plans = comparePlans(old.limits, next.limits);
      const own = [next, old].find(({ path }) => path === rule);
      const name = own === undefined ? nameSample(entries) : nameRules(own.rules);
      changes.push({
        domain,
        rule,
        name,
        ...difference.details,
        ...(plans.length > 0 && { plans }),
      });
      this.#hasChanges ||= affects !== 'defaults';
      this.#hasMovedRequests ||= affects === 'limits' && old.path !== next.path;
    }
    for (const key of findChangedDayKeys(old, next)) {
      const withDay = [...entries, { key, value: '15' }];
      const details = describeChange(null, this.#match(withDay))?.details;
      if (details !== undefined)
        changes.push({
          domain,
          rule: formatDescriptor(withDay),
          name: nameSample(withDay),
          ...details,
        });
    }
    const isUnchanged = (difference === null || affects === 'defaults') && next.path !== '';
    return {
      entries,
      isNew,
      old: old.limits,
      next: next.limits,
      changes,
      isUnchanged,
      affects,
      settings,
    };
  }

  #describeDomain(
    text: string,
    affects: SampleComparison['affects'],
    change: LimitsChange['change'] = 'changed',
  ): SampleComparison {
    const details = { change, allows: '', before: '', countersGoOn: null, text };
    const changes = [{ domain: this.#domain, rule: '', name: '(domain)', ...details }];
    return {
      entries: [],
      isNew: false,
      old: [],
      next: [],
      changes,
      isUnchanged: false,
      affects,
      settings: [],
    };
  }
}

function listReplaced(domain: CompiledDomain | undefined): string[] {
  return domain?.rules.hasReplaces ? domain.rules.rules.flatMap(({ replaces }) => replaces) : [];
}

function nameSample(entries: Entries): string {
  return formatDescriptor(
    entries.map(({ key, pattern, value }) => ({ key, value: pattern ?? value })),
  );
}

/**
 * Returns the entry keys that only one version names in `starts_on`. The other version treats such an entry as part of
 * the descriptor, so a request with that entry gets a different limit or none.
 */
function findChangedDayKeys(old: Match, next: Match): string[] {
  if (old.limits.length === 0 || next.limits.length === 0) return [];
  const [before, after] = [listDayKeys(old), listDayKeys(next)];
  return [...new Set([...before, ...after])].filter(
    (key) => before.includes(key) !== after.includes(key),
  );
}

function listDayKeys({ limits }: Match): string[] {
  return limits.flatMap(({ startsOn }) => startsOn?.key || []);
}

/** Returns the keys without which a request is rejected. */
export function listEnforcedKeys(rules: DomainRules | undefined): string[] {
  return (rules?.requiredKeys ?? []).filter(({ isOpen }) => !isOpen).map(({ key }) => key);
}

export function requiresMoreKeys(
  old: DomainRules | undefined,
  next: DomainRules | undefined,
): boolean {
  return listEnforcedKeys(next).some((key) => !listEnforcedKeys(old).includes(key));
}
