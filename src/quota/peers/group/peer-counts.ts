/** Counters for peer traffic, exported as metrics. Every label has a fixed set of values. */
import type { MessageBody } from '../../raft/message.ts';
import type { PeerRejectionCause } from '../transport/peer-rejection.ts';

export type MessageKind = MessageBody['kind'] | 'unknown';

export type MessageEvent =
  | 'sent'
  | 'received'
  /** There was no connection, or the send queue was full. */
  | 'not_sent'
  /** Received but discarded. The log gives the reason. */
  | 'dropped';

export type LeaseOutcome = 'granted' | 'refused' | 'no_leader' | 'failed';

export type ProposalOutcome =
  | 'applied'
  /** Overwritten by another leader. */
  | 'lost'
  /** Rejected by Raft's size limits, or this voter lost leadership. */
  | 'refused'
  /** The outcome was still unknown at the timeout. */
  | 'late';

export class PeerCounts {
  readonly #messages = new Map<string, number>();
  readonly leases: Record<LeaseOutcome, number> = {
    granted: 0,
    refused: 0,
    no_leader: 0,
    failed: 0,
  };
  readonly proposals: Record<ProposalOutcome, number> = {
    applied: 0,
    lost: 0,
    refused: 0,
    late: 0,
  };
  /** Peers and peer messages that this voter rejected. */
  readonly rejections: Record<PeerRejectionCause, number> = {
    handshake: 0,
    certificate: 0,
    name: 0,
    identity: 0,
    cluster: 0,
    voters: 0,
    message: 0,
  };
  /** Times that another voter's ledger differed at the same index. */
  divergences = 0;
  snapshots = 0;
  /** Peer timestamps that were invalid or too far ahead. */
  rejectedTimestamps = 0;
  /** Hits that replicas reported as spent beyond the shares that they were granted. */
  excessHits = 0;

  recordMessage(kind: MessageKind, event: MessageEvent): void {
    const key = `${kind} ${event}`;
    this.#messages.set(key, (this.#messages.get(key) ?? 0) + 1);
  }

  getMessageCount(kind: MessageKind, event: MessageEvent): number {
    return this.#messages.get(`${kind} ${event}`) ?? 0;
  }

  /** Yields the nonzero counts. */
  *messages(): Iterable<{ readonly kind: string; readonly event: string; readonly count: number }> {
    for (const [key, count] of this.#messages) {
      const [kind = '', event = ''] = key.split(' ');
      yield { kind, event, count };
    }
  }
}
