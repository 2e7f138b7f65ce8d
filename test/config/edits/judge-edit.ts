/** Asks `weir diff`, the hash behind `weir status` and the limiter itself whether two versions of a file differ. */
import { createMatcher } from '../../../src/check/limits/prediction/applied-limits.ts';
import { buildOverrides } from '../../../src/check/limits/prediction/live-overrides.ts';
import { compareLimits } from '../../../src/config/edits/compare-limits.ts';
import { compileDomains } from '../../../src/config/edits/compile-descriptors.ts';
import { formatChange } from '../../../src/config/edits/format-comparison.ts';
import { hashVersion } from '../../../src/config/edits/hash-version.ts';
import { PairSearch } from '../../../src/config/edits/pair-search.ts';
import { SampleMatcher } from '../../../src/config/edits/sample-matcher.ts';
import { mergeDomainSettings, type ParsedLimits } from '../../../src/config/parsed-limits.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { DomainCompiler } from '../../../src/core/rules/domain-rules.ts';
import { createExactKeyFormat } from '../../../src/core/rules/key-format.ts';
import { createDescriptor, type Descriptor } from '../../../src/core/rules/request.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import type { Check } from '../../../src/core/verdict/check.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { hasCounter } from '../../../src/limiter/costs.ts';
import type { Decision } from '../../../src/limiter/decision.ts';
import {
  createWorld,
  parseDescriptor,
  sendRequest,
  splitDescriptors,
} from '../../limiter/world.ts';
import { captureParsed } from './limits.ts';

const NOW = Date.parse('2028-02-20T12:10:00Z');

export const diffFiles = (old: ParsedLimits, next: ParsedLimits): string[] =>
  compareLimits(compileDomains([old]), compileDomains([next])).changes.flatMap(formatChange);

export const hashFile = async (parsed: ParsedLimits): Promise<string> =>
  hashVersion(await captureParsed(parsed));

/**
 * Returns the requests that the two files limit differently, although the diff has no line for them. A line stands for the
 * requests that match the same old and new rule as its sample. docs/reference/predictions.md has the exceptions.
 */
export function findUnlisted(
  old: ParsedLimits,
  next: ParsedLimits,
  requests: readonly string[],
): string[] {
  const versions = [compileDomains([old]), compileDomains([next])] as const;
  const domains = [versions[0].get('d'), versions[1].get('d')] as const;
  const findRules = (descriptor: Descriptor) =>
    domains.map((domain) => domain?.rules.matchEach(descriptor)[0]?.rule?.descriptorPath);
  const listed: ReturnType<typeof findRules>[] = [];
  let isUnknown = false;
  compareLimits(...versions, (_, { affects, entries }) => {
    isUnknown ||= affects === 'unknown';
    listed.push(findRules(createDescriptor(entries)));
  });
  if (isUnknown) return [];
  const search = new PairSearch([new SampleMatcher(domains[0]), new SampleMatcher(domains[1])]);
  Array.from(search.run());
  const isListed = (descriptor: Descriptor): boolean => {
    const [from, to] = findRules(descriptor);
    const [before, after] = domains.map((own) => own?.rules.extractStartDays(descriptor, null));
    const isException =
      descriptor.limit !== null ||
      descriptor.entries.some(({ value }) => value.includes('*')) ||
      before?.entries.length !== after?.entries.length ||
      (search.isUncertain && from !== to && listed.some(([one, other]) => one !== other));
    return isException || listed.some(([one, other]) => one === from && other === to);
  };
  const matchers = versions.map((own) => createMatcher(own, buildOverrides([], [])));
  return requests.filter((request) => {
    const descriptors = splitDescriptors(request).map(parseDescriptor);
    const [before, after] = matchers.map((match) => describeLimits(match('d', descriptors)));
    return before !== after && !descriptors.some(isListed);
  });
}

function describeLimits({ checks }: Decision): string {
  return checks
    .filter(hasCounter)
    .map(({ key, limit, rule }) => JSON.stringify([key, limit, rule.shadowMode, rule.quotaMode]))
    .sort()
    .join();
}

/** Sends the requests to a limiter, and returns its responses, its charges of counters, and its metrics. */
export function observe(parsed: ParsedLimits, requests: readonly string[]): unknown {
  const stats = new Map<string, RuleStats>();
  const bindStats = (_domain: string, path: string): RuleStats =>
    stats.get(path) ?? (stats.set(path, new RuleStats()).get(path) as RuleStats);
  const compiler = new DomainCompiler('d', {
    keyFormat: createExactKeyFormat(''),
    calendar: EPOCH_CALENDAR,
    nearLimitRatio: 0.8,
    failureMode: 'local',
    bindStats,
    bindCallerSuppliedStats: bindStats,
  });
  for (const descriptor of parsed.config?.descriptors ?? []) compiler.add(descriptor);
  const domains = new Map([['d', compiler.finish(mergeDomainSettings([parsed]))]]);
  const store = new MemoryCounterStore({ now: () => NOW });
  const events: string[] = [];
  const world = createWorld([], {
    rules: { current: { version: 1, domains, brokenDomains: new Set() } },
    addsMetadata: true,
    onKeyMissing: (_, key) => events.push(key),
    store: {
      charge: (groups, listener) => {
        for (const { key, limit, hits } of groups.flatMap(({ charges }) => charges))
          events.push(JSON.stringify([key, limit, hits]));
        store.charge(groups, listener);
      },
    },
  });
  world.clock = NOW;
  for (const request of requests) {
    const { statuses, overallCode, responseHeaders, requestHeaders, dynamicMetadata, rawBody } =
      sendRequest(world, request);
    events.push(
      JSON.stringify([
        overallCode,
        responseHeaders,
        requestHeaders,
        dynamicMetadata,
        rawBody,
        (statuses as Check[]).map(describeStatus),
      ]),
    );
  }
  const unused = JSON.stringify(new RuleStats());
  return [events, new Map([...stats].filter(([, own]) => JSON.stringify(own) !== unused))];
}

/** Includes the options that only customer records, headers, events and usage recording would act on. */
function describeStatus({ code, remaining, resetMs, rule }: Check): unknown {
  if (rule === null || rule.unlimited) return [code, remaining];
  const { name, requestsPerUnit, plans, thresholds, costs, options } = rule;
  return [
    code,
    remaining,
    resetMs,
    name,
    requestsPerUnit,
    plans,
    thresholds,
    costs,
    options.isHidden,
    options.keptPeriods,
  ];
}
