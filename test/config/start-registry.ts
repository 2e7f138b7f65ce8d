/** A RuleRegistry whose loads a test can await. */
import { expect, onTestFinished } from 'vitest';
import { formatProblem } from '../../src/config/problem.ts';
import { createDirectoryFeed } from '../../src/config/reload/limits-feed.ts';
import {
  type LoadStats,
  RuleRegistry,
  type RuleRegistryOptions,
} from '../../src/config/reload/rule-registry.ts';
import { HITS_UNSET } from '../../src/core/rules/request.ts';
import type { RuleSet } from '../../src/core/rules/rule-set.ts';
import { Check } from '../../src/core/verdict/check.ts';
import { awaitWithin } from '../../src/runtime/waits.ts';
import { compileOptions } from './build-limits-file.ts';
import { forbidLeftovers } from './leftovers.ts';

/** What the listener received for one load. */
export interface Load {
  set: RuleSet | null;
  stats: LoadStats | null;
  /** Formatted, without the directory. */
  errors: readonly string[];
  kept: readonly string[];
  broken: readonly string[];
}

export interface RegistryOptions extends Partial<Omit<RuleRegistryOptions, 'compile'>> {
  readonly watchRoot?: string;
  readonly compile?: Partial<RuleRegistryOptions['compile']>;
}

/** Returns a registry that has not started. It watches `path` unless it gets a `feed`, and closes after the test. */
export function createRegistry(path: string, options: RegistryOptions = {}) {
  let load: Load = { set: null, stats: null, errors: [], kept: [], broken: [] };
  /** One entry per listener call. */
  const events: string[] = [];
  const onEvent = new Set<() => void>();
  const record = (name: string, change: Partial<Load>): void => {
    load = { ...load, ...change };
    events.push(name);
    for (const wake of onEvent) wake();
  };
  const { watchRoot = null, compile, ...overrides } = options;
  const registry = new RuleRegistry({
    feed: createDirectoryFeed({ directory: { path, ignoreDotFiles: false }, watchRoot }),
    merge: false,
    compile: { ...compileOptions, failureMode: 'error', ...compile },
    listener: {
      loaded: (set, stats) => record('loaded', { set, stats, errors: [], kept: [], broken: [] }),
      rejected: (problems, { kept, broken }) => {
        const errors = problems.map((problem) => formatProblem(problem).replaceAll(`${path}/`, ''));
        record('rejected', { errors, kept, broken });
      },
      delayed: (runningMs) => record(`delayed ${runningMs}`, {}),
    },
    ...overrides,
  });
  onTestFinished(() => registry.close());
  return { registry, events, onEvent, readLoad: (): Load => load };
}

/** Starts a registry on the real clock. The test fails if the registry leaves anything behind. */
export async function startRegistry(path: string, options: RegistryOptions = {}) {
  forbidLeftovers();
  const { registry, events, onEvent, readLoad } = createRegistry(path, options);
  await expectToSettle(registry.start());
  /** Resolves with the first load that satisfies `predicate`. */
  const until = (predicate: (load: Load) => boolean): Promise<Load> => {
    const { promise, resolve } = Promise.withResolvers<Load>();
    const check = (): void => {
      if (!predicate(readLoad())) return;
      onEvent.delete(check);
      resolve(readLoad());
    };
    onEvent.add(check);
    check();
    return expectToSettle(promise);
  };
  return { registry, first: readLoad(), until, events, readLoad };
}

/** Awaits `work`, but fails after the timeout of `expect.poll` instead of the much longer one of the test. */
export async function expectToSettle<T>(work: Promise<T>): Promise<T> {
  const settled = Promise.allSettled([work]);
  await expect.poll(() => awaitWithin(settled, 1000), { message: 'never settled' }).toBeDefined();
  return work;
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
