/** A RuleRegistry whose loads a test can await. */
import { onTestFinished } from 'vitest';
import { formatProblem } from '../../src/config/problem.ts';
import { createDirectoryFeed } from '../../src/config/reload/limits-feed.ts';
import { type LoadStats, RuleRegistry } from '../../src/config/reload/rule-registry.ts';
import type { RuleStats } from '../../src/core/counting/rule-stats.ts';
import { HITS_UNSET } from '../../src/core/rules/request.ts';
import type { RuleSet } from '../../src/core/rules/rule-set.ts';
import { Check } from '../../src/core/verdict/check.ts';
import { compileOptions } from './build-limits-file.ts';

/** What the listener received for one load. */
export interface Load {
  set: RuleSet | null;
  stats: LoadStats | null;
  /** Formatted, without the directory. */
  errors: readonly string[];
  kept: readonly string[];
  broken: readonly string[];
}

export interface TestRegistry {
  readonly registry: RuleRegistry;
  readonly first: Load;
  /** Resolves with the first load that satisfies `predicate`. */
  until(predicate: (load: Load) => boolean): Promise<Load>;
  /** One entry per listener call. */
  readonly events: readonly string[];
}

export interface RegistryOptions {
  readonly merge?: boolean;
  readonly watchRoot?: string;
  readonly bindStats?: () => RuleStats;
  readonly delayedMs?: number;
}

export async function startRegistry(
  path: string,
  options: RegistryOptions = {},
): Promise<TestRegistry> {
  let load: Load = { set: null, stats: null, errors: [], kept: [], broken: [] };
  const events: string[] = [];
  const waiting = new Set<() => void>();
  const record = (name: string, change: Partial<Load>): void => {
    load = { ...load, ...change };
    events.push(name);
    for (const wake of waiting) wake();
  };
  const { delayedMs, bindStats = compileOptions.bindStats } = options;
  const registry = new RuleRegistry({
    ...(delayedMs === undefined ? {} : { delayedMs }),
    feed: createDirectoryFeed({
      directory: { path, ignoreDotFiles: false },
      watchRoot: options.watchRoot ?? null,
    }),
    merge: options.merge ?? false,
    compile: { ...compileOptions, bindStats, failureMode: 'error' },
    listener: {
      loaded: (set, stats) => record('loaded', { set, stats, errors: [], kept: [], broken: [] }),
      rejected: (problems, { kept, broken }) => {
        const errors = problems.map((problem) => formatProblem(problem).replaceAll(`${path}/`, ''));
        record('rejected', { errors, kept, broken });
      },
      delayed: (runningMs) => record(`delayed ${runningMs}`, {}),
    },
  });
  onTestFinished(() => registry.close());
  await registry.start();
  const until = (predicate: (current: Load) => boolean): Promise<Load> =>
    new Promise((resolve) => {
      const check = (): void => {
        if (!predicate(load)) return;
        waiting.delete(check);
        resolve(load);
      };
      waiting.add(check);
      check();
    });
  return { registry, first: load, until, events };
}

/**
 * Returns the limit that `key=value` matches. Returns null if no rule matches, and undefined if the domain is unknown.
 */
export function findLimit(
  set: RuleSet | null,
  domain: string,
  key: string,
  value = '',
): number | null | undefined {
  const rules = set?.domains.get(domain);
  if (rules === undefined) return undefined;
  const check = new Check();
  const entries = [{ key, value }];
  rules.match({ entries, limit: null, hitsAddend: HITS_UNSET, isNegativeHits: false }, check);
  return check.rule === null ? null : check.rule.requestsPerUnit;
}
