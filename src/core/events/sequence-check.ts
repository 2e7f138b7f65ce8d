/**
 * Detects gaps and duplicates in an event stream. Each source (one run of one process) numbers its events and writes
 * them in order. It retries a write whose outcome is unknown, so a number at or below the highest one seen is a
 * duplicate. A skipped number is a lost event, because it cannot arrive later.
 */
import type { RecordedEvent } from './event.ts';

/** The maximum number of sources remembered. Each process start adds a source. */
const SOURCES_MAX = 16_384;
/** A retry follows the first write closely, so only recent events are remembered. */
const SEEN_EVENTS_MAX = 65_536;

export type SequenceResult =
  | { readonly kind: 'next' }
  | { readonly kind: 'repeated' }
  /** The event is new, and the numbers `from` to `to` (inclusive) are missing. */
  | { readonly kind: 'gap'; readonly from: number; readonly to: number };

export interface EventCheck {
  /** Call it for each event, in stream order. */
  observe(event: RecordedEvent): SequenceResult;
}

const NEXT: SequenceResult = { kind: 'next' };
const REPEATED: SequenceResult = { kind: 'repeated' };

export class SequenceCheck implements EventCheck {
  /** The highest sequence number of each source, least recently seen first. */
  readonly #highest = new Map<string, number>();

  observe(event: RecordedEvent): SequenceResult {
    const { sequence } = event;
    const source = formatSource(event);
    const highest = this.#highest.get(source);
    if (highest !== undefined && sequence <= highest) return REPEATED;
    this.#remember(source, sequence);
    // The first event seen from a source is never a gap, because Redis may have trimmed the earlier ones.
    if (highest === undefined || sequence === highest + 1) return NEXT;
    return { kind: 'gap', from: highest + 1, to: sequence - 1 };
  }

  #remember(source: string, sequence: number): void {
    this.#highest.delete(source);
    this.#highest.set(source, sequence);
    if (this.#highest.size <= SOURCES_MAX) return;
    const oldest = this.#highest.keys().next();
    if (oldest.done !== true) this.#highest.delete(oldest.value);
  }
}

/**
 * Detects only duplicates. A reader in a Redis consumer group sees only part of the stream, so it cannot detect gaps.
 */
export class DuplicateCheck implements EventCheck {
  readonly #seen = new Set<string>();

  observe(event: RecordedEvent): SequenceResult {
    const id = `${formatSource(event)} ${event.sequence}`;
    if (this.#seen.has(id)) return REPEATED;
    this.#seen.add(id);
    if (this.#seen.size > SEEN_EVENTS_MAX) {
      const oldest = this.#seen.values().next();
      if (oldest.done !== true) this.#seen.delete(oldest.value);
    }
    return NEXT;
  }
}

/** The instance name may contain spaces, so it comes last to keep the result unambiguous. */
function formatSource({ instance, incarnation, kind }: RecordedEvent): string {
  return `${kind} ${incarnation} ${instance}`;
}
