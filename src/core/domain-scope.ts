/**
 * A scope names every domain of one deployment, including those that it gets later. Several deployments may share a
 * Redis, and their overrides must not affect each other.
 *
 * A scope is stored instead of a domain, as `*@` and the lowest hashes of the deployment's domains. It belongs to every
 * deployment that has one of those domains.
 */
import { crc32 } from 'node:zlib';
import type { RuleSet } from './rules/rule-set.ts';

/** The name by which commands address the scope of the replica that they call. */
export const ALL_DOMAINS = '*';

const PREFIX = '*@';
const SCOPE_PATTERN = /^\*@(?:[\da-f]{8})+$/;
/** A scope ends when all of these domains are removed. More hashes would leave room for fewer overrides. */
const SCOPE_DOMAINS_MAX = 8;

interface HashedDomains {
  readonly hashes: ReadonlySet<string>;
  readonly scope: string;
  readonly digest: string;
  /** Whether each scope that was asked about is this deployment's. The request path reads it. */
  readonly verdicts: Map<string, boolean>;
}

const HASHED = new WeakMap<RuleSet, HashedDomains>();

export function isScope(name: string): boolean {
  return name.startsWith(PREFIX) && SCOPE_PATTERN.test(name);
}

export function formatScope(set: RuleSet): string {
  return hashDomains(set).scope;
}

/** Equal digests mean equal domains. The digest is '' if there are no domains. */
export function digestDomains(set: RuleSet | null): string {
  return set?.domains.size ? hashDomains(set).digest : '';
}

/** Whether `name` is a scope of the deployment that has these limits. */
export function isOwnScope(name: string, set: RuleSet | null): boolean {
  if (set === null || !name.startsWith(PREFIX)) return false;
  const { hashes, verdicts } = hashDomains(set);
  let isOwn = verdicts.get(name);
  if (isOwn === undefined) {
    isOwn = isScope(name) && name.match(/\w{8}/g)?.some((hash) => hashes.has(hash)) === true;
    if (verdicts.size >= VERDICTS_MAX) verdicts.clear();
    verdicts.set(name, isOwn);
  }
  return isOwn;
}

/** As many as there can be domains with overrides. */
const VERDICTS_MAX = 1000;

function hashDomains(set: RuleSet): HashedDomains {
  let hashed = HASHED.get(set);
  if (hashed === undefined) {
    const hashes = Array.from(set.domains.keys(), hashText).sort();
    hashed = {
      hashes: new Set(hashes),
      scope: PREFIX + hashes.slice(0, SCOPE_DOMAINS_MAX).join(''),
      digest: hashText(hashes.join('')),
      verdicts: new Map(),
    };
    HASHED.set(set, hashed);
  }
  return hashed;
}

function hashText(text: string): string {
  return crc32(text).toString(16).padStart(8, '0');
}
