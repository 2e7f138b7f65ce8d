import { parseLimits } from '../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../src/config/parsed-limits.ts';
import type { TestDescriptor } from './rules.ts';

/** Parses a limits file for tests that compile rules in memory. Nested descriptors are not supported. */
export function parseTestDescriptors(text: string): TestDescriptor[] {
  const parsed = parseLimits('d.yaml', text);
  const { config, problems } = parsed;
  if (config === null) throw new Error(JSON.stringify(problems));
  const { isAllOrNothing } = mergeDomainSettings([parsed]);
  return config.descriptors.map(({ limit, ...rest }) => ({
    ...rest,
    isAllOrNothing,
    ...(limit !== null && { limit }),
  }));
}
