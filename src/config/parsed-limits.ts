/** The result of parsing one limits file. */
import type { DomainConfig, DomainSettings, RequiredKey } from '../core/rules/limits-file.ts';
import type { DescriptorReader } from './descriptors/descriptor-reader.ts';
import { NOTHING_INHERITED, readInherited } from './descriptors/inherited.ts';
import type { Position, Problem } from './problem.ts';
import type { Path, ProblemList } from './problem-list.ts';
import type { Locator } from './yaml/locator.ts';
import { getDomain, type TreeMap } from './yaml/tree.ts';
import type { TreeReader, WeirOnlyKey } from './yaml/tree-reader.ts';

/** The value of the top-level `charge` key. */
export type ChargeMode = 'all' | 'all_or_nothing';

export interface ParsedLimits {
  readonly file: string;
  /** False if the text has a syntax error. */
  readonly isYaml: boolean;
  /** In envoyproxy/ratelimit's order: syntax, keys, types, rules. */
  readonly problems: readonly Problem[];
  /** Set even if the file has errors. Null if no domain could be read. */
  readonly domain: string | null;
  /** The first use of each key that envoyproxy/ratelimit does not support. */
  readonly weirOnlyKeys: readonly WeirOnlyKey[];
  /** Null if the file has errors. */
  readonly config: DomainConfig | null;
  readonly domainPosition: Position;
  /** The position of each top-level descriptor, for reporting duplicates across files. */
  readonly topLevelPositions: readonly Position[];
  /** The ascending indexes of the descriptors that set `on_store_failure` instead of inheriting it. */
  readonly explicitFailureModeIndexes: readonly number[];
  /** Null if the file has no valid top-level `charge`. */
  readonly charge: { readonly mode: ChargeMode; readonly position: Position } | null;
  /** The top-level `costs`, if the file has a valid one. */
  readonly costs?: DomainSettings['costs'];
}

interface ParseState {
  readonly tree: TreeMap;
  readonly treeReader: TreeReader;
  readonly descriptorReader: DescriptorReader;
  readonly locator: Locator;
  readonly problems: ProblemList;
}

export function toParsedLimits(file: string, state: ParseState): ParsedLimits {
  const { tree, treeReader, descriptorReader, locator, problems } = state;
  const locate = (...path: Path): Position => problems.toPosition(locator.findOffset(path));
  const domain = getDomain(tree);
  const { charge: mode } = tree;
  return {
    file,
    isYaml: true,
    problems: problems.problems,
    domain,
    weirOnlyKeys: treeReader.listWeirOnlyKeys(problems),
    config: domain === null || problems.hasErrors ? null : descriptorReader.toConfig(domain),
    domainPosition: locate('domain'),
    topLevelPositions: descriptorReader.topLevelIndexes.map((index) =>
      locate('descriptors', index),
    ),
    explicitFailureModeIndexes: descriptorReader.explicitFailureModeIndexes,
    charge:
      mode === 'all' || mode === 'all_or_nothing' ? { mode, position: locate('charge') } : null,
    costs: readInherited(tree, NOTHING_INHERITED).costs,
  };
}

/** Combines the domain-wide settings of one domain's files. */
export function mergeDomainSettings(files: readonly ParsedLimits[]): DomainSettings {
  const required = new Map<string, RequiredKey>();
  for (const requiredKey of files.flatMap(({ config }) => config?.requiredKeys ?? [])) {
    // If files disagree about `on_missing_key` for a key, `closed` takes precedence over `open`.
    if (!requiredKey.isOpen || !required.has(requiredKey.key))
      required.set(requiredKey.key, requiredKey);
  }
  // A request that lacks a required key gets the domain's `on_limit`. Prefer a file that has `required_keys`.
  const candidates = files.flatMap(({ config }) => (config?.onLimit ? [config] : []));
  const source = candidates.find(({ requiredKeys }) => requiredKeys.length > 0) ?? candidates[0];
  const declarations = new Set(files.flatMap(({ costs }) => costs ?? []));
  return {
    ...(declarations.size === 1 && { costs: [...declarations][0] }),
    onLimit: source?.onLimit ?? null,
    isAllOrNothing: files.some(({ charge }) => charge?.mode === 'all_or_nothing'),
    requiredKeys: [...required.values()],
    customerKey: files.map(({ config }) => config?.customerKey).find(Boolean) ?? '',
  };
}
