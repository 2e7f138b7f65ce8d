/** A Telemetry for tests, with its captured log lines. */
import type { Mapping } from '../../src/telemetry/mapping/metric-mapping.ts';
import type { SeriesBounds } from '../../src/telemetry/rule-stats-registry.ts';
import { Telemetry } from '../../src/telemetry/telemetry.ts';
import { createTestLogger } from '../support/test-logger.ts';

const WIDE_BOUNDS: SeriesBounds = {
  seriesPerDomainMax: 10_000,
  domainsMax: 1000,
  seriesMax: 100_000,
};

export interface TestTelemetry {
  readonly telemetry: Telemetry;
  readonly logged: string[];
  /** Returns the sorted page lines that start with one of the prefixes. */
  lines(...prefixes: string[]): Promise<string[]>;
}

export function createTestTelemetry(
  options: {
    bounds?: Partial<SeriesBounds>;
    responseTimeAsMs?: boolean;
    withProcessMetrics?: boolean;
    withMillisecondBuckets?: boolean;
    tags?: Record<string, string>;
    mapping?: Mapping;
  } = {},
): TestTelemetry {
  const { logger, lines: logged } = createTestLogger();
  const telemetry = new Telemetry({
    bounds: { ...WIDE_BOUNDS, ...options.bounds },
    responseTimeAsMs: options.responseTimeAsMs ?? false,
    logger,
    version: '1.2.3',
    withProcessMetrics: options.withProcessMetrics ?? false,
    withMillisecondBuckets: options.withMillisecondBuckets ?? false,
    tags: options.tags ?? {},
    mapping: options.mapping ?? null,
  });
  const lines = async (...prefixes: string[]): Promise<string[]> => {
    const page = await telemetry.page();
    const matches = (line: string): boolean => prefixes.some((prefix) => line.startsWith(prefix));
    return page.split('\n').filter(matches).sort();
  };
  return { telemetry, logged, lines };
}

export async function joinChunks(chunks: AsyncIterable<string>): Promise<string> {
  let page = '';
  for await (const chunk of chunks) page += chunk;
  return page;
}
