/**
 * Authorizes peers by their TLS certificates:
 *
 * - A voter needs a certificate for that voter's host.
 * - If QUOTA_PEER_NAMES is set, any other replica needs a certificate with one of those names. A name containing `{id}`
 *   ties the certificate to one replica.
 * - A lessee (a replica with a lease) may change its certificate only if the old and new ones share a name. Only the
 *   leader tracks this, and a new leader trusts the first certificate it sees.
 */
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { VoterEndpoint } from '../discovery/voter-endpoint.ts';
import type { PeerRejectionCause } from './peer-rejection.ts';

/**
 * How long a replica ID stays bound to the certificate that last obtained a lease for it. A running replica renews its
 * lease four times in this period.
 */
const BINDING_TTL_MS: DurationMs = 10_000;
/** Twice the maximum number of lessees, to leave space for replicas that recently left. */
const LESSEES_MAX = 2048;

export interface PeerIdentitiesOptions {
  readonly ownId: NodeId;
  /** The other voters. */
  readonly endpoints: ReadonlyMap<NodeId, Pick<VoterEndpoint, 'serverName'>>;
  /** The allowed certificate names for replicas. Empty allows any. */
  readonly names: readonly string[];
  readonly monotonic: () => MonotonicMs;
}

/** `isTransient` means that a retry may succeed soon. */
export interface IdentityProblem {
  readonly cause: PeerRejectionCause;
  readonly reason: string;
  readonly isTransient?: boolean;
}

interface LesseeBinding {
  readonly names: readonly string[];
  readonly boundAt: MonotonicMs;
}

/** Matches one name in `DNS:a, URI:b`. Node quotes names that contain a separator. */
const ALT_NAME_PATTERN = /(?:DNS|IP Address|URI|email):("(?:[^"\\]|\\.)*"|[^,]*)/g;

export class PeerIdentities {
  readonly #options: PeerIdentitiesOptions;
  /** Replicas that were granted leases, most recent last. */
  readonly #lessees = new Map<NodeId, LesseeBinding>();

  constructor(options: PeerIdentitiesOptions) {
    this.#options = options;
  }

  /** Returns null if the caller may act as voter `id`. `certificate` is undefined without TLS. */
  checkVoter(id: NodeId, certificate: PeerCertificate | undefined): IdentityProblem | null {
    const host = this.#options.endpoints.get(id)?.serverName;
    if (host === undefined) {
      return { cause: 'identity', reason: `'${id}' is not one of the other voters in QUOTA_PEERS` };
    }
    if (certificate === undefined) return null;
    if (host === '') {
      // The voter's host comes from a DNS SRV record, which should be resolved by the time the peer retries.
      return {
        cause: 'identity',
        reason: `the SRV record for '${id}' is not resolved yet`,
        isTransient: true,
      };
    }
    if (matchesHost(certificate, host)) return null;
    const reason = `the certificate is not valid for ${host}, the host of voter '${id}'`;
    return { cause: 'identity', reason };
  }

  /** Returns null if the caller may request leases as `id`. */
  checkLessee(id: NodeId, certificate: PeerCertificate | undefined): IdentityProblem | null {
    const { ownId, endpoints, names } = this.#options;
    if (certificate === undefined) return null;
    if (id === ownId)
      return { cause: 'identity', reason: `the caller uses this voter's own ID '${id}'` };
    if (endpoints.has(id)) return this.checkVoter(id, certificate);
    if (names.length > 0 && !names.some((name) => matchesName(certificate, name, id))) {
      const reason = `the certificate matches no name in QUOTA_PEER_NAMES for replica '${id}'`;
      return { cause: 'name', reason };
    }
    const binding = this.#lessees.get(id);
    if (binding === undefined || this.#options.monotonic() - binding.boundAt > BINDING_TTL_MS)
      return null;
    const presentedNames = getCertificateNames(certificate);
    if (binding.names.some((name) => presentedNames.includes(name))) return null;
    const reason = `'${id}' already holds leases under a different certificate (${binding.names.join(', ')})`;
    return { cause: 'identity', reason };
  }

  /** Binds `id` to the certificate, or unbinds it if the replica has given up its lease. */
  recordLease(id: NodeId, certificate: PeerCertificate | undefined, hasLease: boolean): void {
    this.#lessees.delete(id);
    if (certificate === undefined || !hasLease) return;
    const [oldest] = this.#lessees.keys();
    if (oldest !== undefined && this.#lessees.size >= LESSEES_MAX) this.#lessees.delete(oldest);
    this.#lessees.set(id, {
      names: getCertificateNames(certificate),
      boundAt: this.#options.monotonic(),
    });
  }
}

/** Returns the subject alternative names in lowercase, or the common name if there are none. */
export function getCertificateNames({
  subjectaltname = '',
  subject,
}: PeerCertificate): readonly string[] {
  const names = [...subjectaltname.matchAll(ALT_NAME_PATTERN)].map(([, name = '']) =>
    (name.startsWith('"') ? (JSON.parse(name) as string) : name).toLowerCase(),
  );
  const subjectName = subject?.CN as string | readonly string[] | undefined;
  return names.length > 0 ? names : [subjectName ?? []].flat().map((name) => name.toLowerCase());
}

/** Follows RFC 6125, including wildcards. */
function matchesHost(certificate: PeerCertificate | undefined, host: string): boolean {
  return certificate !== undefined && checkServerIdentity(host, certificate) === undefined;
}

/** In `allowedName`, `{id}` stands for the peer's ID, and `*` matches one DNS label or URI segment. */
export function matchesName(
  certificate: PeerCertificate,
  allowedName: string,
  id: string,
): boolean {
  const parts = allowedName.toLowerCase().split(/(\*|\{id\})/);
  if (!parts.includes('*') && !allowedName.includes('://')) {
    if (matchesHost(certificate, allowedName.replaceAll('{id}', id))) return true;
  }
  const pattern = parts.map((part) => {
    if (part === '*') return '[^./]+';
    return (part === '{id}' ? id.toLowerCase() : part).replace(/[^a-z0-9]/g, '\\$&');
  });
  const matcher = new RegExp(`^${pattern.join('')}$`);
  return getCertificateNames(certificate).some((name) => matcher.test(name));
}
