/** Compiles descriptors to inspect them. The result is what the service builds with default settings. */
import { RuleStats } from '../../core/counting/rule-stats.ts';
import { DomainCompiler } from '../../core/rules/domain-rules.ts';
import { createExactKeyFormat, type KeyFormat } from '../../core/rules/key-format.ts';
import type { DescriptorConfig, DomainSettings } from '../../core/rules/limits-file.ts';
import { EPOCH_CALENDAR } from '../../core/rules/window.ts';
import { mergeDomainSettings, type ParsedLimits } from '../parsed-limits.ts';
import type { CompiledDomain, Domains } from './samples.ts';

/** The default of the NEAR_LIMIT_RATIO setting. */
export const NEAR_LIMIT_RATIO = 0.8;

export function compileDescriptors(
  domain: string,
  descriptors: readonly DescriptorConfig[],
  settings: DomainSettings,
  keyFormat: KeyFormat = createExactKeyFormat(''),
): CompiledDomain {
  const compiler = new DomainCompiler(domain, {
    keyFormat,
    calendar: EPOCH_CALENDAR,
    nearLimitRatio: NEAR_LIMIT_RATIO,
    bindStats: () => new RuleStats(),
    failureMode: 'error',
    bindCallerSuppliedStats: () => new RuleStats(),
  });
  for (const descriptor of descriptors) compiler.add(descriptor);
  return { rules: compiler.finish(settings), descriptors };
}

/** The files must be valid. Files of one domain are merged in the order given. */
export function compileDomains(
  files: readonly ParsedLimits[],
  keyFormat: KeyFormat['name'] = 'exact',
): Domains {
  const byDomain = new Map<string, ParsedLimits[]>();
  for (const file of files) {
    const name = file.domain ?? '';
    byDomain.getOrInsertComputed(name, () => []).push(file);
  }
  return new Map(
    [...byDomain].map(([domain, domainFiles]) => [
      domain,
      { ...compileChecked(domain, domainFiles), keyFormat },
    ]),
  );
}

/** `files` must be valid and belong to `domain`. */
export function compileChecked(
  domain: string,
  files: readonly ParsedLimits[],
  keyFormat?: KeyFormat,
): CompiledDomain {
  const descriptors = files.flatMap(({ config }) => config?.descriptors ?? []);
  return compileDescriptors(domain, descriptors, mergeDomainSettings(files), keyFormat);
}
