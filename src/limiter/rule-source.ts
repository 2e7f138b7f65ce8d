/** The interface through which the limiter gets the compiled rules. `src/config` loads them from files. */

import type { DomainRules } from '../core/rules/domain-rules.ts';
import type { LimitsText, RuleSet } from '../core/rules/rule-set.ts';

/** The reason that health checks report for a replica without rules. */
export const RULES_MISSING = 'no limits are loaded: see the log, or run `weir check`';

/** True if a valid domain is loaded, or if the configuration is empty on purpose (`isInitialized`). */
export function hasRules({ current, isInitialized }: Omit<RuleSource, 'start' | 'close'>): boolean {
  return isInitialized === true || (current !== null && current.domains.size > 0);
}

export function findDomain(
  { current }: Pick<RuleSource, 'current'>,
  domain: string,
): DomainRules | undefined {
  return current?.domains.get(domain);
}

export interface RuleSource {
  /** The source files of `current`, in order within each domain. They are kept only if an API serves them. */
  readonly texts?: readonly LimitsText[];
  /** Why the newest limits were rejected. Null or absent if they are active. */
  readonly problem?: string | null;
  /** The file that `problem` is about. */
  readonly invalidFile?: string | null;
  /** The active rules, or null before the first valid load. A reload replaces the whole set. */
  readonly current: RuleSet | null;
  /** True if loading is complete even without rules, as when an xDS control plane has sent an empty configuration. */
  readonly isInitialized?: boolean;
  /** Resolves after the first load, valid or not. */
  start(): Promise<void>;
  close(): Promise<void>;
}
