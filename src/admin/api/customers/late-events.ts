/**
 * Keeps a late event, such as a retried webhook, from undoing a newer change. The history is the only state: each
 * change to one customer records the fields that it named and its event time, atomically with the record.
 */
import { type Timestamp, timestampMs } from '@bufbuild/protobuf/wkt';
import { createInvalidError } from '../../../core/operation-error.ts';
import type { DurationMs, WallMs } from '../../../core/time.ts';
import type { CustomerChange } from '../../../customers/customer-change.ts';
import { includesField } from '../../../customers/record-fields.ts';
import type { HistoryEntry } from '../../../customers/store/customer-store.ts';
import { type History, parseHistoryText } from '../history.ts';

/** How far the caller's clock may be ahead. A change is therefore recorded at most this long before its event time. */
const CLOCK_SKEW_MS_MAX: DurationMs = 10_000;
const ENTRIES_PER_PAGE = 100;

/** Returns undefined if the request has no event time. */
export function parseEventTime(time: Timestamp | undefined, now: WallMs): WallMs | undefined {
  const eventAtMs = time && timestampMs(time);
  // A time in the future would make Weir skip every real event until then.
  if (eventAtMs === undefined || eventAtMs <= now + CLOCK_SKEW_MS_MAX) return eventAtMs;
  throw createInvalidError("eventTime: is in the future; check the unit and the caller's clock");
}

/** Returns the fields that changes after `eventAtMs` have named. A change without an event time counts from its write. */
export async function findNewerFields(
  history: History,
  { domain, descriptor }: Pick<HistoryEntry, 'domain' | 'descriptor'>,
  eventAtMs: WallMs,
): Promise<string[]> {
  const isTooOld = ({ atMs }: HistoryEntry): boolean => atMs < eventAtMs - CLOCK_SKEW_MS_MAX;
  const matches = (entry: HistoryEntry): boolean =>
    isTooOld(entry) || (entry.domain === domain && entry.descriptor === descriptor);
  const newer = new Set<string>();
  let pageToken = '';
  do {
    const page = await history.readHistory({ matches, countMax: ENTRIES_PER_PAGE, pageToken });
    for (const entry of page.entries) {
      if (isTooOld(entry)) return [...newer];
      const { fields = [], eventAtMs: atMs = entry.atMs } = parseHistoryText(entry.text) ?? {};
      if (atMs > eventAtMs) for (const field of fields) newer.add(field);
    }
    pageToken = page.next;
  } while (pageToken !== '');
  return [...newer];
}

/** Returns the part of a change that touches none of the `newer` fields. */
export function omitFields(change: CustomerChange, newer: readonly string[]): CustomerChange {
  const { limits = [], clearLimits } = change;
  return {
    plan: newer.includes('plan') ? undefined : change.plan,
    billingDay: newer.includes('billingDay') ? undefined : change.billingDay,
    blocked: newer.includes('blocked') ? undefined : change.blocked,
    clearLimits: clearLimits === true && !newer.some((field) => includesField(['limits'], field)),
    limits: limits.filter(({ name }) => !includesField(newer, `limits ${name}`)),
  };
}
