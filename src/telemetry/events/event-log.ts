/**
 * Records this process's events. Each gets a hybrid logical clock timestamp and a per-kind sequence number, and is
 * written in the background. Recording never blocks or fails. Events that overflow the queue are dropped and counted,
 * and readers see a gap in the sequence.
 */

import { EVENT_KINDS, type EventKind, type NewEvent } from '../../core/events/event.ts';
import {
  encodeEvent,
  INSTANCE_LENGTH_MAX,
  truncateWellFormed,
} from '../../core/events/event-codec.ts';
import type { HybridClock } from '../../core/hlc/hybrid-clock.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { EventQueue, type EventSink } from './event-queue.ts';

export interface EventLogDependencies {
  readonly instance: string;
  readonly clock: HybridClock;
  readonly wall: () => WallMs;
  readonly monotonic: () => MonotonicMs;
  /** Returns a uniform number in [0, 1). */
  readonly random: () => number;
  readonly sink: EventSink;
}

/** The range of the random part of `incarnation`. It separates processes that start in the same millisecond. */
const INCARNATIONS_PER_MS = 1024;

export class EventLog {
  readonly instance: string;
  /** Identifies one run of a process. */
  readonly incarnation: number;
  readonly queues: Readonly<Record<EventKind, EventQueue>>;
  readonly #deps: EventLogDependencies;
  readonly #sequences: Record<EventKind, number> = { audit: 0, abuse: 0 };

  constructor(deps: EventLogDependencies) {
    const { instance, wall, monotonic, random, sink } = deps;
    this.#deps = deps;
    this.instance = truncateWellFormed(instance, INSTANCE_LENGTH_MAX);
    this.incarnation =
      Math.floor(wall()) * INCARNATIONS_PER_MS + Math.floor(random() * INCARNATIONS_PER_MS);
    this.queues = {
      audit: new EventQueue('audit', sink, monotonic),
      abuse: new EventQueue('abuse', sink, monotonic),
    };
  }

  readonly record = ({
    kind,
    name,
    details,
    term = null,
    groupId = null,
  }: Omit<NewEvent, 'term'> & {
    readonly term?: number | null;
  }): void => {
    const { clock, wall } = this.#deps;
    const sequence = ++this.#sequences[kind];
    const fields = encodeEvent({
      kind,
      name,
      details,
      term,
      sequence,
      at: clock.tick(wall()),
      instance: this.instance,
      incarnation: this.incarnation,
    });
    this.queues[kind].push({ fields, term, groupId });
  };

  /** Call when the Redis connection becomes ready. */
  flushNow(): void {
    for (const kind of EVENT_KINDS) this.queues[kind].flushNow();
  }

  async close(timeoutMs: DurationMs): Promise<void> {
    await Promise.all(EVENT_KINDS.map((kind) => this.queues[kind].close(timeoutMs)));
  }
}
