/**
 * Computes the effect of a change to limits files. A text diff is not enough, because moving one rule can activate
 * another. A sample request is therefore generated for every rule in either version, and matched against both versions.
 */

import { formatMatcherName } from '../config/descriptors/matchers.ts';
import { PASSTHROUGH_KEYS } from '../config/descriptors/passthrough-keys.ts';
import { formatRuleLimit } from '../core/rules/format-rule-limit.ts';
import type { DescriptorConfig } from '../core/rules/limits-file.ts';
import { formatDescriptor } from '../core/rules/parse-descriptor.ts';
import { createDescriptor, type Entry } from '../core/rules/request.ts';
import type { Rule } from '../core/rules/rule.ts';
import { isWildcard } from '../core/rules/wildcard.ts';

import { findCustomerEntry } from '../customers/customer-record.ts';

import { type CountedLimit, describeUsageEffect, explainReset } from './compare-counters.ts';

import { comparePlans, type PlanChange } from './compare-plans.ts';
import type { CompiledDomain, Domains } from './compile-checked.ts';

export interface LimitsChange {
  readonly domain: string;
  /** The rule's name in `weir explain`. A rule with a list of values is named by its sample request (`key=value`). */
  readonly rule: string;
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

interface Sample extends Pick<Entry, 'key' | 'value'> {
  /** Whether the rule matches only this value. */
  readonly isExact?: boolean;
}
type Entries = readonly Sample[];
/** Sample requests by rule name. */
type Samples = ReadonlyMap<string, Entries>;

/** The sample value for a descriptor that matches any value. No descriptor with a `value` should match it. */
const ANY_VALUE = '…';

export function compareLimits(before: Domains, after: Domains): Comparison {
  const changes: LimitsChange[] = [];
  let unchanged = 0;
  for (const domain of new Set([...before.keys(), ...after.keys()])) {
    const [old, next] = [before.get(domain), after.get(domain)];
    const [oldSamples, newSamples] = [
      new Map(generateSamples(old)),
      new Map(generateSamples(next)),
    ];
    const samples = new Map([...oldSamples, ...newSamples]);
    const sampled = new Set([...samples.values()].map(formatDescriptor));
    for (const path of [
      ...generateInterceptedSamples(newSamples, oldSamples),
      ...generateInterceptedSamples(oldSamples, newSamples),
    ]) {
      const text = formatDescriptor(path);
      if (!sampled.has(text)) samples.set(text, path);
    }
    const matchBoth = (entries: Entries) =>
      [matchSample(old, entries), matchSample(next, entries)] as const;
    for (const [rule, entries] of samples) {
      const results = matchBoth(entries);
      const change = describeChange(rule, results);
      const plans = comparePlans(results[0].limits, results[1].limits);
      if (change !== null)
        changes.push({ domain, rule, ...change, ...(plans.length > 0 && { plans }) });
      else if (results[1].rule !== '') unchanged += 1;
      for (const key of findChangedDayKeys(results)) {
        const withDay = [...entries, { key, value: '15' }];
        const difference = describeChange(formatDescriptor(withDay), matchBoth(withDay));
        if (difference !== null)
          changes.push({ domain, rule: formatDescriptor(withDay), ...difference });
      }
    }
  }
  return { changes, unchanged };
}

/** How one version handles a request. */
interface MatchResult {
  /** Empty if no rule matches. */
  readonly rule: string;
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

function matchSample(domain: CompiledDomain | undefined, entries: Entries): MatchResult {
  const found = (domain?.rules.matchEach(createDescriptor(entries)) ?? []).flatMap(
    ({ rule, key }) => (rule === null ? [] : [{ rule, key }]),
  );
  const counted = found.filter(({ rule }) => !rule.unlimited);
  const rules = found.map(({ rule }) => rule);
  const limits = counted.map(({ rule }) => rule);
  return {
    rule: found[0]?.rule.descriptorPath ?? '',
    allows: formatLimits(rules, JSON_OUTPUT_TERMS),
    displayText: formatLimits(rules, DISPLAY_TERMS),
    limits,
    counted,
    dayKeys: counted.flatMap(({ rule }) => rule.startsOn?.key || []),
    capacity: Math.min(...counted.map(({ rule }) => rule.limit.capacity)),
    settings: {
      ...collectSettings(domain, limits),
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
    quota: collect(({ limit }) => limit.isLeased),
    quota_mode: collect(({ quotaMode }) => quotaMode),
    replaces: collect(({ replaces }) => replaces),
    required_keys: domain?.rules.requiredKeys ?? null,
    starts_on: collect(({ startsOn }) => startsOn?.key),
  };
}

type ChangeDetails = Omit<LimitsChange, 'domain' | 'rule'>;

/** Returns null if nothing differs. */
function describeChange(
  rule: string,
  [old, next]: readonly [MatchResult, MatchResult],
): ChangeDetails | null {
  // Adding or removing `unlimited` changes nothing if no other limit applies.
  if (old.allows === '' && next.allows === '') return null;
  const resetCause = explainReset(old.counted, next.counted);
  const keepsCounters = resetCause === null;
  const isSameRule = old.rule === next.rule || rule.includes('=');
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
  const limits = isNew
    ? `${formatResult(next, rule)} (was ${formatResult(old, rule)})`
    : isGone
      ? `${formatResult(old, rule)} (now ${formatResult(next, rule)})`
      : `${formatResult(next, rule)} (was ${formatResult(old, rule)})`;
  return {
    ...details,
    text: `${limits}${counters}${describeUsageEffect(old.counted, next.counted)}`,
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
function formatResult({ rule, displayText: text }: MatchResult, sampledRule: string): string {
  if (text === '') return 'no limit';
  return rule === sampledRule || sampledRule.includes('=') ? text : `${text} under rule ${rule}`;
}

/**
 * Yields a sample request for every descriptor. Descriptors without a limit are included, because they divert requests
 * from other rules.
 */
function* generateSamples(
  domain: CompiledDomain | undefined,
): Generator<readonly [string, Entries]> {
  const names: string[] = [];
  const levels: Sample[][] = [];
  for (const descriptor of domain?.descriptors ?? []) {
    const { depth, values, cidr } = descriptor;
    names.length = depth;
    levels.length = depth;
    // Several `values` or `cidr` lists can have the same key, so their rule paths are ambiguous. Such a descriptor and
    // its children are named by the sample's `key=value` instead.
    names.push((values ?? cidr) === undefined ? formatMatcherName(descriptor) : '');
    levels.push(createSamples(descriptor));
    for (const path of expandPaths(levels)) {
      yield [names.includes('') ? formatDescriptor(path) : names.join('.'), path];
    }
  }
}

/** Returns one request for each sample of each nesting level. The request's other levels use their first sample. */
function expandPaths(levels: readonly (readonly Sample[])[]): Sample[][] {
  const first = levels.map(([entry]) => entry as Sample);
  return [
    first,
    ...levels.flatMap((samples, depth) =>
      samples.slice(1).map((sample) => first.with(depth, sample)),
    ),
  ];
}

/**
 * Yields sample requests for descriptors that exist in `version` but not in `other`. For example, a new `user=ann`
 * takes Ann's requests away from its sibling `user`. Matching does not backtrack, so her requests no longer reach the
 * rules nested under `user`.
 */
function* generateInterceptedSamples(version: Samples, other: Samples): Generator<Entries> {
  /** The nested paths under each descriptor that matches many values, keyed by that descriptor's path. */
  const subpaths = new Map<string, Map<string, Entries>>();
  const toParentKey = (path: Entries): string =>
    formatDescriptor([...path.slice(0, -1), { key: path.at(-1)?.key ?? '', value: '' }]);
  for (const path of other.values()) {
    for (let depth = 1; depth < path.length; depth += 1) {
      if (path[depth - 1]?.isExact === true) continue;
      const parentKey = toParentKey(path.slice(0, depth));
      const paths = subpaths.get(parentKey) ?? new Map<string, Entries>();
      subpaths.set(parentKey, paths.set(formatDescriptor(path.slice(depth)), path.slice(depth)));
    }
  }
  for (const [name, path] of version) {
    if (other.has(name)) continue;
    for (const rest of subpaths.get(toParentKey(path))?.values() ?? []) yield [...path, ...rest];
  }
}

function createSamples({ key, value, values, cidr }: DescriptorConfig): Sample[] {
  // The sample for a network is its CIDR text, because its first address might match a smaller network instead. The
  // sample for a single address omits `/32` or `/128`, so that it can also match a descriptor's `value`.
  if (cidr !== undefined)
    return cidr.map((network) => ({
      key,
      value: network.replace(/^([\d.]+)\/32$|^(.+)\/128$/, '$1$2'),
    }));
  const toSample = (text: string): Sample => ({
    key,
    value: text.replaceAll('*', 'x'),
    isExact: !isWildcard(text),
  });
  if (values !== undefined) return values.map(toSample);
  // A wildcard key is matched against the combined `key_value` string.
  if (isWildcard(key)) {
    const [name = '', ...rest] = (value === '' ? key : `${key}_${value}`)
      .replaceAll('*', 'x')
      .split('_');
    return [{ key: name, value: rest.join('_') }];
  }
  return [value === '' ? { key, value: ANY_VALUE } : toSample(value)];
}
