/**
 * Why a peer was rejected:
 *
 * - `handshake`: TLS failed. The peer may have rejected this replica's certificate.
 * - `certificate`: the certificate is missing or not signed by the group's CA.
 * - `name`: the certificate matches no name in QUOTA_PEER_NAMES.
 * - `identity`: the peer claims another peer's ID.
 * - `cluster`: the cluster ID differs.
 * - `voters`: the voter list differs.
 * - `message`: the message is malformed.
 */
export type PeerRejectionCause =
  'handshake' | 'certificate' | 'name' | 'identity' | 'cluster' | 'voters' | 'message';

/** A rejected connection, call or message. */
export interface PeerRejection {
  readonly cause: PeerRejectionCause;
  /** The ID that the peer claimed, or '' if it sent none. */
  readonly caller: string;
  /** Includes the port, if known. */
  readonly address: string;
  /** The certificate's subject, which may be unverified. Empty without a certificate. */
  readonly subject: string;
  /** The explanation for the operator. */
  readonly reason: string;
}
