/**
 * Computes the effect of a change to limits files. A text diff is not enough, because moving one rule can activate
 * another. A sample request is therefore generated for every rule in either version, and matched against both versions.
 */

import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { formatLimitName, listLevels } from '../../core/rules/limit-name.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import { createDescriptor } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { findCustomerEntry } from '../../customers/records/customer-record.ts';
import { PASSTHROUGH_KEYS } from '../descriptors/passthrough-keys.ts';
import { type CountedLimit, describeUsageEffect, explainReset } from './compare-counters.ts';
import { comparePlans, type PlanChange } from './compare-plans.ts';
import { describeFactors } from './compare-rates.ts';
import { type CompiledDomain, type Domains, type Entries, listSamples } from './samples.ts';

export interface LimitsChange {
  readonly domain: string;
  /** The rule's name in `weir explain`. A rule with a list of values is named by its sample request (`key=value`). */
  readonly rule: string;
  /** The name that people see: the limit's `name`, or else the descriptor. */
  readonly name: string;
  readonly change: 'new' | 'changed' | 'gone';
  /** The new limits, such as `5/minute`, or '' if there are none. `before` has the old limits in the same format. */
  readonly allows: string;
  readonly before: string;
  /** Whether the counters carry over. Null if either version has no counter. The name is a released JSON field. */
  readonly countersGoOn: boolean | null;
  readonly text: string;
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
}

export function compareLimits(
  before: Domains,
  after: Domains,
  onChange?: (change: LimitsChange, sample: SampleComparison) => void,
): Comparison {
  const changes: LimitsChange[] = [];
  let unchanged = 0;
  for (const domain of new Set([...before.keys(), ...after.keys()])) {
    for (const sample of compareDomain(domain, before.get(domain), after.get(domain))) {
      changes.push(...sample.changes);
      for (const change of sample.changes) onChange?.(change, sample);
      if (sample.isUnchanged) unchanged += 1;
    }
  }
  return { changes, unchanged };
}

/** The names in all `replaces` of each whole version, which may have more descriptors than are compared. */
type ReplacedNames = readonly [old: Iterable<string>, next: Iterable<string>];

export function* compareDomain(
  domain: string,
  old: CompiledDomain | undefined,
  next: CompiledDomain | undefined,
  [oldReplaced, nextReplaced]: ReplacedNames = [listReplaced(old), listReplaced(next)],
): Generator<SampleComparison> {
  // Renaming a limit detaches it from a `replaces` that the edit leaves as it is.
  const wasReplaced = new Set(oldReplaced);
  const replaced = new Set([...nextReplaced].filter((name) => wasReplaced.has(name)));
  const matchBoth = (entries: Entries) =>
    [matchSample(old, entries, replaced), matchSample(next, entries, replaced)] as const;
  for (const { rule, entries, isNew } of listSamples(old, next)) {
    const results = matchBoth(entries);
    const change = describeChange(rule === formatDescriptor(entries) ? null : rule, results);
    const changes: LimitsChange[] = [];
    if (change !== null) {
      const plans = comparePlans(results[0].limits, results[1].limits);
      const name = results.findLast((result) => result.rule === rule)?.name ?? nameSample(entries);
      changes.push({ domain, rule, name, ...change, ...(plans.length > 0 && { plans }) });
    }
    for (const key of findChangedDayKeys(results)) {
      const withDay = [...entries, { key, value: '15' }];
      const text = formatDescriptor(withDay);
      const difference = describeChange(null, matchBoth(withDay));
      if (difference !== null)
        changes.push({ domain, rule: text, name: nameSample(withDay), ...difference });
    }
    const isUnchanged = change === null && results[1].rule !== '';
    yield { entries, isNew, old: results[0].limits, next: results[1].limits, changes, isUnchanged };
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

/** A descriptor with several limits is not named after one of them. */
function nameRules([first, second]: readonly Rule[]): string {
  if (first?.position === undefined) return '';
  if (second === undefined) return formatLimitName(first);
  return formatDescriptor(listLevels(first.position).map(({ spec }) => spec));
}

/** How one version handles a request. */
interface MatchResult {
  /** Empty if no rule matches. */
  readonly rule: string;
  readonly name: string;
  /** For example, `5/minute and 100/day`. Empty if there is no limit. */
  readonly allows: string;
  /** The same limits as `allows`, worded for people. `allows` is JSON output, so its wording cannot change. */
  readonly displayText: string;
  /** The matching rules, without `unlimited` ones. */
  readonly limits: readonly Rule[];
  readonly counted: readonly CountedLimit[];
  /** The smallest capacity of the matching limits. */
  readonly capacity: number;
  /** The keys of the request entries that supply a billing day, as named by `starts_on`. */
  readonly dayKeys: readonly string[];
  /** The settings other than the rate, by their key in the limits file. */
  readonly settings: Readonly<Record<string, unknown>>;
}

function matchSample(
  domain: CompiledDomain | undefined,
  entries: Entries,
  replaced: ReadonlySet<string>,
): MatchResult {
  const found = (domain?.rules.matchEach(createDescriptor(entries)) ?? []).flatMap(
    ({ rule, key }) => (rule === null ? [] : [{ rule, key }]),
  );
  const counted = found.filter(({ rule }) => !rule.unlimited);
  const rules = found.map(({ rule }) => rule);
  const limits = counted.map(({ rule }) => rule);
  return {
    rule: found[0]?.rule.descriptorPath ?? '',
    name: nameRules(rules),
    allows: formatLimits(rules, JSON_OUTPUT_TERMS),
    displayText: formatLimits(rules, DISPLAY_TERMS),
    limits,
    counted,
    dayKeys: counted.flatMap(({ rule }) => rule.startsOn?.key || []),
    capacity: Math.min(...counted.map(({ rule }) => rule.limit.capacity)),
    settings: {
      ...collectSettings(domain, limits),
      'the name by which another limit replaces it': limits.map(({ name }) =>
        replaced.has(name) ? name : '',
      ),
      customer_key: findCustomerEntry(entries, domain?.rules.customerKey ?? '')?.key,
    },
  };
}

const JSON_OUTPUT_TERMS = { replacing: 'in place of', shadowMode: 'on trial' };
const DISPLAY_TERMS = { replacing: 'replacing', shadowMode: 'in shadow mode' };

function formatLimits(rules: readonly Rule[], terms: typeof DISPLAY_TERMS): string {
  const texts = rules.flatMap((rule) => {
    if (rule.unlimited) {
      const names = rule.replaces.join(', ');
      return names === '' ? [] : [`unlimited, ${terms.replacing} ${names}`];
    }
    const { meter } = rule.limit.window;
    const algorithmSuffix =
      meter === null || meter.algorithm === 'concurrent' ? '' : ` by ${meter.algorithm}`;
    return [
      `${formatRuleLimit(rule)}${algorithmSuffix}${rule.shadowMode ? ` ${terms.shadowMode}` : ''}`,
    ];
  });
  return texts.join(' and ');
}

/**
 * Returns the entry keys that only one version names in `starts_on`. The other version treats such an entry as part of
 * the descriptor, so a request with that entry gets a different limit or none.
 */
function findChangedDayKeys([old, next]: readonly [MatchResult, MatchResult]): string[] {
  if (old.counted.length === 0 || next.counted.length === 0) return [];
  const all = new Set([...old.dayKeys, ...next.dayKeys]);
  return [...all].filter((key) => old.dayKeys.includes(key) !== next.dayKeys.includes(key));
}

function collectSettings(
  domain: CompiledDomain | undefined,
  rules: readonly Rule[],
): Readonly<Record<string, unknown>> {
  const collect = (select: (rule: Rule) => unknown): unknown => rules.map(select);
  return {
    ...Object.fromEntries(
      PASSTHROUGH_KEYS.map(({ name, property }) => [
        name,
        collect(({ options }) => options[property]),
      ]),
    ),
    block_for: collect(({ options }) => options.blockMs),
    // `burst` and `calendar` are compared by their effect, because different spellings can be equivalent.
    burst: collect(({ limit }) => limit.capacity),
    calendar: collect(({ limit }) => limit.window.id),
    charge: [domain?.rules.isAllOrNothing, collect(({ countsRejected }) => countsRejected)],
    costs: collect(({ costs }) => costs),
    critical: collect(({ limit }) => limit.isCritical),
    on_limit: collect(({ onLimit }) => onLimit),
    on_store_failure: collect(({ limit }) => limit.failureMode),
    plans: collect(({ plans }) => plans),
    quota_mode: collect(({ quotaMode }) => quotaMode),
    replaces: collect(({ replaces }) => replaces),
    required_keys: domain?.rules.requiredKeys ?? null,
    starts_on: collect(({ startsOn }) => startsOn?.key),
  };
}

type ChangeDetails = Omit<LimitsChange, 'domain' | 'rule' | 'name'>;

/** `rule` is the path of the sampled rule, or null if only the request names the sample. Returns null if nothing differs. */
function describeChange(
  rule: string | null,
  [old, next]: readonly [MatchResult, MatchResult],
): ChangeDetails | null {
  // Adding or removing `unlimited` changes nothing if no other limit applies.
  if (old.allows === '' && next.allows === '') return null;
  const resetCause = explainReset(old.counted, next.counted);
  const keepsCounters = resetCause === null;
  const isSameRule = old.rule === next.rule || rule === null;
  if (
    isSameRule &&
    old.allows === next.allows &&
    keepsCounters &&
    old.counted.length === next.counted.length
  ) {
    return describeSettingsChange(old, next);
  }
  const isNew = next.rule === rule && old.rule !== rule;
  const isGone = old.rule === rule && next.rule !== rule;
  const countersGoOn = old.counted.length === 0 || next.counted.length === 0 ? null : keepsCounters;
  const change = isNew ? 'new' : isGone ? 'gone' : 'changed';
  const details = { change, allows: next.allows, before: old.allows, countersGoOn } as const;
  // A limit with a new counter starts at 0, and one in shadow mode rejects nobody.
  const carried = next.counted.filter(
    (limit) => !limit.rule.shadowMode && old.counted.some(({ key }) => key === limit.key),
  );
  const carriedCapacity = Math.min(...carried.map((limit) => limit.rule.limit.capacity));
  const counters =
    countersGoOn === null
      ? ''
      : !countersGoOn
        ? `. Counters reset, because ${resetCause}`
        : carriedCapacity < old.capacity
          ? `. Counters carry over, so clients that have already used ${carriedCapacity} are rejected immediately`
          : '. Counters carry over';
  const limits = isGone
    ? `${formatResult(old, rule)} (now ${formatResult(next, rule)})`
    : `${formatResult(next, rule)} (was ${formatResult(old, rule)})`;
  return {
    ...details,
    text: `${limits}${describeFactors(old.limits, next.limits)}${counters}${describeUsageEffect(old.counted, next.counted)}`,
  };
}

/** Compares the other settings of a limit whose rate is unchanged. */
function describeSettingsChange(old: MatchResult, next: MatchResult): ChangeDetails | null {
  if (next.counted.length === 0) return null;
  const names = Object.keys(next.settings)
    .toSorted()
    .filter((name) => JSON.stringify(old.settings[name]) !== JSON.stringify(next.settings[name]));
  if (names.length === 0) return null;
  const { allows } = next;
  const text = `still ${next.displayText}, but ${names.join(', ')} changed${describeUsageEffect(old.counted, next.counted)}`;
  return { change: 'changed', allows, before: old.allows, countersGoOn: true, text };
}

/** Also names the matching rule, if the sample was generated for a different one. */
function formatResult(
  { rule, name, displayText: text }: MatchResult,
  sampledRule: string | null,
): string {
  if (text === '') return 'no limit';
  return rule === sampledRule || sampledRule === null ? text : `${text} under rule ${name}`;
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
