/** Compiles limits files that have passed validation. The result is what the service builds with default settings. */

import { compileDescriptors, NEAR_LIMIT_RATIO } from '../config/edits/compile-descriptors.ts';
import type { CompiledDomain, Domains } from '../config/edits/samples.ts';
import { mergeDomainSettings, type ParsedLimits } from '../config/parsed-limits.ts';
import type { KeyFormat } from '../core/rules/key-format.ts';

export type { CompiledDomain, Domains };
export { NEAR_LIMIT_RATIO };

/** Whether both versions give every customer the same limits. */
export function hasSameLimits(
  a: CompiledDomain | undefined,
  b: CompiledDomain | undefined,
): boolean {
  return (
    a?.rules.customerKey === b?.rules.customerKey &&
    JSON.stringify(a?.descriptors) === JSON.stringify(b?.descriptors)
  );
}

/** The files must be valid. Files of one domain are merged in the order given. */
export function compileDomains(files: readonly ParsedLimits[]): Domains {
  const byDomain = new Map<string, ParsedLimits[]>();
  for (const file of files) {
    const name = file.domain ?? '';
    byDomain.set(name, [...(byDomain.get(name) ?? []), file]);
  }
  return new Map(
    [...byDomain].map(([domain, domainFiles]) => [domain, compileChecked(domain, domainFiles)]),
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
