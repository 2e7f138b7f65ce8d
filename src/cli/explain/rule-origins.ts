/**
 * Maps a compiled rule back to its descriptor in a file, to report where its failure mode is set. The mapping relies on
 * the compiler producing one rule per limit, in file order.
 */

import { formatMatcherName } from '../../config/descriptors/matchers.ts';
import type { ParsedLimits } from '../../config/parsed-limits.ts';
import type { RuleStats } from '../../core/counting/rule-stats.ts';
import type { DescriptorConfig } from '../../core/rules/limits-file.ts';
import type { Rule } from '../../core/rules/rule.ts';

interface Origin {
  readonly parsed: ParsedLimits;
  /** The descriptor's position in the file, counting nested descriptors. */
  readonly index: number;
}

export class RuleOrigins {
  /**
   * The key is a rule's `stats` object, not the rule. A rule is copied for each billing day, and all copies share
   * `stats`.
   */
  readonly #origins = new Map<RuleStats, Origin>();

  /** `rules` must be all the rules compiled from `files`. */
  constructor(files: readonly ParsedLimits[], rules: readonly Rule[]) {
    let next = 0;
    for (const parsed of files) {
      for (const [index, { limit, additionalLimits = [] }] of getDescriptors(parsed).entries()) {
        const end = limit === null ? next : next + 1 + additionalLimits.length;
        for (const { stats } of rules.slice(next, end)) this.#origins.set(stats, { parsed, index });
        next = end;
      }
    }
  }

  /** For example `open (from the domain)`. */
  describeFailureMode({ stats }: Rule): string {
    const { parsed, index } = this.#origins.get(stats) as Origin;
    const mode = getDescriptors(parsed)[index]?.failureMode;
    return mode === undefined ? 'set by STORE_FAILURE_MODE' : mode + describeSource(parsed, index);
  }
}

/** Finds the nearest ancestor that sets the mode. If there is none, the domain sets it. */
function describeSource(parsed: ParsedLimits, index: number): string {
  const explicitIndexes = new Set(parsed.explicitFailureModeIndexes);
  const descriptors = getDescriptors(parsed);
  if (explicitIndexes.has(index)) return '';
  let depth = (descriptors[index] as DescriptorConfig).depth;
  for (let ancestorIndex = index - 1; ancestorIndex >= 0 && depth > 0; ancestorIndex--) {
    const ancestor = descriptors[ancestorIndex] as DescriptorConfig;
    if (ancestor.depth >= depth) continue;
    if (explicitIndexes.has(ancestorIndex)) return ` (from ${formatMatcherName(ancestor)})`;
    depth = ancestor.depth;
  }
  return ' (from the domain)';
}

function getDescriptors(parsed: ParsedLimits): readonly DescriptorConfig[] {
  return parsed.config?.descriptors ?? [];
}
