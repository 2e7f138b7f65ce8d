/** Converts the deltas in a CountsReport to statsd stats, named and counted as in envoyproxy/ratelimit. */
import { type CountsReport, removeIndexes } from '../counts-exchange.ts';
import { getMillisecondBuckets } from '../duration-histogram.ts';
import {
  formatCallNames,
  formatNotFoundName,
  formatRuleStatName,
  getServiceStatName,
  RULE_FIELDS,
  SERVICE_FIELDS,
} from '../reference-stats.ts';
import { sanitizeStatName, toPrintableName } from '../stat-name.ts';
import type { Stat } from './line-format.ts';

/**
 * The maximum number of timer lines per report: 1,000 per second at the default flush interval. Each call normally gets
 * one line. Above this many calls, durations are sampled.
 */
export const DURATION_LINES_MAX = 10_000;

/** Each CountsReporter needs its own converter, because a report refers by index to paths from earlier reports. */
export class ReportConverter {
  #paths: string[] = [];

  *convert(report: CountsReport): Iterable<Stat> {
    yield* this.#convertPaths(report);
    for (const [domain, value] of report.notFound) {
      yield createCounter(toPrintableName(formatNotFoundName(domain)), value);
    }
    for (const [index, field] of SERVICE_FIELDS.entries()) {
      const value = report.service[index] ?? 0;
      if (value !== 0) yield createCounter(getServiceStatName(field), value);
    }
    yield* convertComponents(report);
    yield* convertCalls(report);
  }

  *#convertPaths({ removed, paths, added }: CountsReport): Iterable<Stat> {
    this.#paths = removeIndexes(this.#paths, removed);
    for (const { domain, path } of paths) {
      this.#paths.push(toPrintableName(sanitizeStatName(`${domain}.${path}`)));
    }
    for (let index = 0; index < added.length; index += 1 + RULE_FIELDS.length) {
      const path = this.#paths[added[index] as number] as string;
      for (const [offset, field] of RULE_FIELDS.entries()) {
        const value = added[index + 1 + offset] as number;
        if (value !== 0) yield createCounter(formatRuleStatName(path, field), value);
      }
    }
  }
}

/** Gauges are sent in every report, as in envoyproxy/ratelimit. */
function* convertComponents({ components }: CountsReport): Iterable<Stat> {
  for (const { name, kind, value, added } of components) {
    if (kind === 'gauge') yield { name, type: 'g', value };
    else if (added !== 0) yield createCounter(name, added);
  }
}

function* convertCalls({ times, poolTimes }: CountsReport): Iterable<Stat> {
  const timers = [
    ...times.map(([method, snapshot]) => {
      const { times: name, total } = formatCallNames(method);
      return createTimer(name, total, snapshot);
    }),
    ...poolTimes.map(([name, snapshot]) => createTimer(name, null, snapshot)),
  ];
  const calls = timers.reduce((sum, item) => sum + item.calls, 0);
  const linesPerCall = Math.min(1, DURATION_LINES_MAX / calls);
  for (const { name, counterName, millisecondBuckets, calls: callCount } of timers) {
    if (callCount > 0 && counterName !== null) yield createCounter(counterName, callCount);
    for (const [ms, count] of millisecondBuckets.entries()) {
      const lines = Math.ceil(count * linesPerCall);
      const stat = { name, type: 'ms', value: ms } as const;
      for (let line = 0; line < lines; line += 1) yield { ...stat, sampleRate: lines / count };
    }
  }
}

function createTimer(name: string, counterName: string | null, snapshot: readonly number[]) {
  const millisecondBuckets = getMillisecondBuckets(snapshot);
  return {
    name,
    counterName,
    millisecondBuckets,
    calls: millisecondBuckets.reduce((sum, count) => sum + count, 0),
  };
}

function createCounter(name: string, value: number): Stat {
  return { name, type: 'c', value };
}
