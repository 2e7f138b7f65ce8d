/** Asks `weir diff`, the hash behind `weir status` and the limiter itself whether two versions of a file differ. */
import { compareLimits } from '../../../src/config/edits/compare-limits.ts';
import { compileDomains } from '../../../src/config/edits/compile-descriptors.ts';
import { formatChange } from '../../../src/config/edits/format-comparison.ts';
import { hashVersion } from '../../../src/config/edits/hash-version.ts';
import { mergeDomainSettings, type ParsedLimits } from '../../../src/config/parsed-limits.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { DomainCompiler } from '../../../src/core/rules/domain-rules.ts';
import { createExactKeyFormat } from '../../../src/core/rules/key-format.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import type { Check } from '../../../src/core/verdict/check.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { createWorld, sendRequest } from '../../limiter/world.ts';
import { captureParsed } from './limits.ts';

const NOW = Date.parse('2028-02-20T12:10:00Z');

export const diffFiles = (old: ParsedLimits, next: ParsedLimits): string[] =>
  compareLimits(compileDomains([old]), compileDomains([next])).changes.flatMap(formatChange);

export const hashFile = async (parsed: ParsedLimits): Promise<string> =>
  hashVersion(await captureParsed(parsed));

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
