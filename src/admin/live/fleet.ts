/**
 * Decides which of the replicas on one Redis form a fleet: those that have a domain in common. Other deployments share
 * no counter with this replica, so its status ignores them, and it sends them no hits during an outage.
 *
 * A replica announces its domains as a signature: their lowest hashes, concatenated as hex digits.
 */
import { crc32 } from 'node:zlib';
import { ANY_DOMAIN, type RuleSet } from '../../core/rules/rule-set.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';

const HASH_DIGITS = 8;
/**
 * Keeps heartbeats small. Two rule sets that differ in a few domains have mostly the same lowest hashes, so a rollout
 * remains one fleet.
 */
const SIGNATURE_DOMAINS_MAX = 32;
/** Stands in for the domains of a replica whose control plane has sent none. */
const NO_DOMAINS = [''];

interface Domains {
  readonly hashes: ReadonlySet<string>;
  readonly signature: string;
}

export class Fleet {
  readonly #rules: Pick<RuleSource, 'current' | 'isInitialized'>;
  readonly #domains = new WeakMap<RuleSet, Domains>();

  constructor(rules: Pick<RuleSource, 'current' | 'isInitialized'>) {
    this.#rules = rules;
  }

  /** Empty while this replica does not know its domains. */
  get signature(): string {
    return this.#findDomains()?.signature ?? '';
  }

  /** A replica without a signature, such as one that is starting, belongs to every fleet. */
  includes(signature = ''): boolean {
    const own = this.#findDomains();
    if (own === null || signature === '') return true;
    return splitSignature(signature).some((hash) => own.hashes.has(hash));
  }

  #findDomains(): Domains | null {
    const { current, isInitialized = false } = this.#rules;
    if (current === null) return null;
    const known = this.#domains.get(current);
    if (known !== undefined) return known;
    const names = [...current.domains.keys(), ...current.brokenDomains].filter(
      (name) => name !== ANY_DOMAIN,
    );
    if (names.length === 0 && !isInitialized) return null;
    const hashes = (names.length === 0 ? NO_DOMAINS : names).map(hashDomain).sort();
    const signature = hashes.slice(0, SIGNATURE_DOMAINS_MAX).join('');
    const domains = { hashes: new Set(hashes), signature };
    this.#domains.set(current, domains);
    return domains;
  }
}

/** A full signature omits the highest hashes, so it cannot rule out a domain with such a hash. */
export function mayHaveDomain(signature: string, domain: string): boolean {
  const [hashes, hash] = [splitSignature(signature), hashDomain(domain)];
  const cutoff = hashes[SIGNATURE_DOMAINS_MAX - 1];
  return hashes.includes(hash) || (cutoff !== undefined && hash > cutoff);
}

function hashDomain(domain: string): string {
  return crc32(domain).toString(16).padStart(HASH_DIGITS, '0');
}

function splitSignature(signature: string): string[] {
  return Array.from({ length: signature.length / HASH_DIGITS }, (_, index) =>
    signature.slice(index * HASH_DIGITS, (index + 1) * HASH_DIGITS),
  );
}
