/**
 * Events that replicas record for operators. `audit` events are changes made by an operator or by the service. `abuse`
 * events identify clients that keep exceeding a limit.
 */

import type { HybridTime } from '../hlc/hybrid-time.ts';
import { compareText } from '../text/compare-text.ts';

/** Each kind has its own Redis stream, so that a flood of abuse events cannot evict audit events. */
export const EVENT_KINDS = ['audit', 'abuse'] as const;
export type EventKind = (typeof EVENT_KINDS)[number];

export const AUDIT_NAMES = [
  'service-started',
  'service-stopping',
  'rules-loaded',
  'rules-refused',
  'profile-taken',
  'override-set',
  'override-cleared',
  'override-expired',
  'counter-credited',
  'lockouts-lifted',
  'standing-limits-set',
  'breaker-opened',
  'breaker-closed',
  'leader-elected',
  'leader-lost',
  'voter-failed',
  'split-detected',
  'split-healed',
  'ledgers-differ',
  'clock-changed',
  'redis-clock-off',
  'redis-clock-good',
  'session-opened',
  'session-lost',
  'session-expired',
] as const;
export type AuditName = (typeof AUDIT_NAMES)[number];

export type Detail = string | number | boolean | null;
/** A flat record whose field names are chosen by Weir, never by a client. */
export type Details = Readonly<Record<string, Detail>>;

/** An event to record. The event log adds its source, time and sequence number. */
export interface NewEvent {
  readonly kind: EventKind;
  readonly name: string;
  readonly details: Details;
  /**
   * The Raft term, if the replica reports the event as the leader. The event is dropped if a later leader has already
   * written to the stream.
   */
  readonly term?: number;
  /** The quota group that `term` belongs to. A reset group has a new ID, and counts its terms from the start. */
  readonly groupId?: string | null;
}

export interface NewAuditEvent extends NewEvent {
  readonly kind: 'audit';
  readonly name: AuditName;
}

/** Records an audit event. It never throws or blocks. */
export type Audit = (event: Omit<NewAuditEvent, 'kind'>) => void;

export const NO_AUDIT: Audit = () => {};

/** One run of one process. Each run numbers the events of each kind from 1. */
export interface EventSource {
  readonly instance: string;
  /** Increases each time the instance starts. */
  readonly incarnation: number;
}

/** Together, `instance`, `incarnation`, `kind` and `sequence` identify an event, even if it was written twice. */
export interface RecordedEvent extends EventSource {
  readonly kind: EventKind;
  readonly sequence: number;
  readonly at: HybridTime;
  readonly name: string;
  readonly term: number | null;
  readonly details: Details;
}

/**
 * A total order that never puts an effect before its cause. Unrelated events are ordered as accurately as the wall
 * clocks allow.
 */
export function compareEvents(a: RecordedEvent, b: RecordedEvent): number {
  return (
    a.at.wallMs - b.at.wallMs ||
    a.at.counter - b.at.counter ||
    compareText(a.instance, b.instance) ||
    a.incarnation - b.incarnation ||
    compareText(a.kind, b.kind) ||
    a.sequence - b.sequence
  );
}
