/**
 * Keeps a late event, such as a retried webhook, from undoing a newer change. The history is the only state: each
 * change to one customer records the fields that it named and its event time, atomically with the record.
 */
import { type Timestamp, timestampMs } from '@bufbuild/protobuf/wkt';
import { createInvalidError } from '../../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../../core/time.ts';
import type { HistoryEntry } from '../../../customers/store/customer-store.ts';
import { HISTORY_ENTRIES_MAX } from '../../../customers/store/redis-scripts.ts';
import { type History, parseHistoryText } from '../history.ts';

/** How far the caller's clock may be ahead. A change is therefore recorded at most this long before its event time. */
const CLOCK_SKEW_MS_MAX: DurationMs = 10_000;
/** The store reads 100 entries at a time, and needs one more than a page to see that the page is full. */
const ENTRIES_PER_PAGE = 99;

/** Returns undefined if the request has no event time. */
export function parseEventTime(
  time: Timestamp | undefined,
  now: WallMs,
  field = 'eventTime',
): WallMs | undefined {
  const eventAtMs = time && timestampMs(time);
  // A time in the future would make Weir skip every real event until then.
  if (eventAtMs === undefined || eventAtMs <= now + CLOCK_SKEW_MS_MAX) return eventAtMs;
  throw createInvalidError(`${field}: is in the future; check the unit and the caller's clock`);
}

/** The fields that changes after a given time have named. A change without an event time counts from its write. */
export class NewerChanges {
  /** False if the history has dropped or lost entries that may be newer. */
  isComplete = true;
  readonly #history: History;
  readonly #domain: string;
  readonly #sinceMs: WallMs;
  /** By descriptor. The length of the history and the duration of an import bound its size. */
  readonly #fields = new Map<string, Set<string>>();
  /** The newest entry that a completed `refresh` has seen. */
  #lastId = '';

  constructor(history: History, domain: string, sinceMs: WallMs) {
    this.#history = history;
    this.#domain = domain;
    this.#sinceMs = sinceMs;
  }

  find(descriptor: string): string[] {
    return [...(this.#fields.get(descriptor) ?? [])];
  }

  /** Reads the entries that were added since the last call. If `descriptor` is given, other customers are ignored. */
  async refresh(descriptor?: string): Promise<this> {
    const lastId = this.#lastId;
    const isEnd = ({ id, atMs }: HistoryEntry): boolean =>
      id === lastId || atMs < this.#sinceMs - CLOCK_SKEW_MS_MAX;
    const matches = (entry: HistoryEntry): boolean =>
      isEnd(entry) || (descriptor ?? entry.descriptor) === entry.descriptor;
    let [pageToken, newestId, count] = ['', '', 0];
    do {
      const page = await this.#history.readHistory({
        matches,
        countMax: ENTRIES_PER_PAGE,
        pageToken,
      });
      const end = page.entries.findIndex(isEnd);
      for (const entry of end < 0 ? page.entries : page.entries.slice(0, end)) this.#add(entry);
      newestId ||= page.entries[0]?.id ?? '';
      count += page.entries.length;
      pageToken = end < 0 ? page.next : '';
      if (end < 0 && pageToken === '' && count >= HISTORY_ENTRIES_MAX) this.isComplete = false;
    } while (pageToken !== '');
    this.#lastId = newestId;
    return this;
  }

  #add({ domain, descriptor, text, atMs }: HistoryEntry): void {
    const { action, fields = [], eventAtMs = atMs } = parseHistoryText(text) ?? {};
    if (eventAtMs <= this.#sinceMs) return;
    if (action === 'redis-restored') this.isComplete = false;
    if (domain === this.#domain && fields.length > 0)
      this.#fields.set(descriptor, new Set([...this.find(descriptor), ...fields]));
  }
}
