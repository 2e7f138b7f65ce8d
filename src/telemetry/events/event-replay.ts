/**
 * Decodes stream entries into events, removes duplicates and emits them in timestamp order. Invalid entries are
 * reported and skipped. An entry may be acknowledged once it has been emitted or reported.
 */

import { EVENT_KINDS, type RecordedEvent } from '../../core/events/event.ts';
import { decodeEvent } from '../../core/events/event-codec.ts';
import { EventOrder } from '../../core/events/event-order.ts';
import {
  DuplicateCheck,
  type EventCheck,
  SequenceCheck,
} from '../../core/events/sequence-check.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { EntryRef, StreamEntry } from './stream-entry.ts';
import { getIdTimeMs } from './stream-id.ts';
import { PAGE_ENTRIES } from './stream-reader.ts';

/**
 * How long events are buffered for reordering: ten times the pause between a writer's batches. An event that arrives
 * later is emitted out of order, with `isLate`.
 */
export const ORDER_WINDOW_MS: DurationMs = 1000;

export interface ReplayListener {
  readonly event: (event: RecordedEvent, id: string, isLate: boolean) => void;
  /** Reports a gap before `event`: the stream lacks sequence numbers `from` to `to` (inclusive) of the same process. */
  readonly missing: (event: RecordedEvent, from: number, to: number) => void;
  readonly corrupt: (entry: EntryRef, problem: string) => void;
}

export interface EventReplayOptions {
  readonly windowMs: DurationMs;
  /** True if other consumers read part of the stream. Sequence gaps are then not reported. */
  readonly isShared: boolean;
  /** The replay is complete after this many events. */
  readonly countMax: number;
}

export class EventReplay {
  readonly #listener: ReplayListener;
  readonly #countMax: number;
  readonly #order: EventOrder<EntryRef>;
  readonly #sequenceCheck: EventCheck;
  readonly #bufferedEntries = new Set<string>();
  #finishedEntries: EntryRef[] = [];
  #emittedCount = 0;

  constructor({ windowMs, isShared, countMax }: EventReplayOptions, listener: ReplayListener) {
    this.#listener = listener;
    this.#countMax = countMax;
    this.#order = new EventOrder(windowMs);
    this.#sequenceCheck = isShared ? new DuplicateCheck() : new SequenceCheck();
  }

  get isComplete(): boolean {
    return this.#emittedCount >= this.#countMax;
  }

  /** `entries` must be in stream order. */
  add(entries: readonly StreamEntry[]): void {
    for (const entry of entries)
      if (!this.#bufferedEntries.has(formatEntryName(entry))) this.#addEntry(entry);
    this.#emit(this.#order.take(findReadHorizon(entries)));
  }

  /** Emits all buffered events. Call at the end of the streams, or after they were idle for `windowMs`. */
  flush(): void {
    this.#emit(this.#order.takeAll());
  }

  /** Returns the entries that became ready to acknowledge since the last call. */
  takeFinishedEntries(): EntryRef[] {
    const done = this.#finishedEntries;
    this.#finishedEntries = [];
    return done;
  }

  #addEntry({ kind, id, fields }: StreamEntry): void {
    const entryRef = { kind, id };
    if (fields === null) {
      this.#skip(entryRef, 'the entry was trimmed before it was acknowledged');
      return;
    }
    const decoded = decodeEvent(fields);
    if ('problem' in decoded) {
      this.#skip(entryRef, decoded.problem);
      return;
    }
    const { event } = decoded;
    if (event.kind !== kind) {
      this.#skip(entryRef, `event kind ${event.kind} does not match the stream`);
      return;
    }
    const sequenceResult = this.#sequenceCheck.observe(event);
    if (sequenceResult.kind === 'repeated') {
      this.#finishedEntries.push(entryRef);
      return;
    }
    if (sequenceResult.kind === 'gap')
      this.#listener.missing(event, sequenceResult.from, sequenceResult.to);
    this.#bufferedEntries.add(formatEntryName(entryRef));
    this.#order.add(event, getIdTimeMs(id), entryRef);
  }

  #skip(entryRef: EntryRef, problem: string): void {
    this.#listener.corrupt(entryRef, problem);
    this.#finishedEntries.push(entryRef);
  }

  #emit(ordered: ReturnType<EventOrder<EntryRef>['take']>): void {
    for (const { event, context, isLate } of ordered) {
      this.#bufferedEntries.delete(formatEntryName(context));
      if (this.isComplete) continue;
      this.#emittedCount += 1;
      this.#listener.event(event, context.id, isLate);
      this.#finishedEntries.push(context);
    }
  }
}

/**
 * Returns the time up to which all streams have been read. A stream that returned PAGE_ENTRIES entries may have more.
 */
function findReadHorizon(entries: readonly StreamEntry[]): WallMs {
  const ends = EVENT_KINDS.flatMap((kind) => {
    const page = entries.filter((entry) => entry.kind === kind);
    return page.length < PAGE_ENTRIES ? [] : [getIdTimeMs((page.at(-1) as StreamEntry).id)];
  });
  return Math.min(...ends);
}

function formatEntryName({ kind, id }: EntryRef): string {
  return `${kind} ${id}`;
}
