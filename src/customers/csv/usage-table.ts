/** Turns the pages of ListUsage into a table. `weir usage` and the console share this code, so their CSV is identical. */
import { formatCount } from '../../core/format-count.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import { GAPS_PER_NOTE_MAX, type UsageNote } from '../../core/usage-notes.ts';
import type { CsvRow } from './csv-row.ts';

export const USAGE_COLUMNS = [
  'customer',
  'period_start',
  'period_end',
  'used',
  'allowed',
  'rejected',
  'limit',
  'plan',
  'refunded',
  'notes',
  // CSV has this column only in a listing of several limits.
  'limit_name',
];

type Time = { readonly seconds: bigint } | undefined;
type Count = 'used' | 'allowed' | 'rejected' | 'refunded' | 'unread' | 'canceled';

/** usage.proto documents the fields of these types. */
interface Usage extends Readonly<Partial<Record<Count, number | undefined>>> {
  readonly descriptor: string;
  readonly entries: Readonly<Record<string, string>>;
  readonly counter: string;
  readonly limitName?: string | undefined;
  readonly periodStart?: Time;
  readonly periodEnd?: Time;
  readonly limit: number;
  readonly plan: string;
  readonly planChanged?: boolean | undefined;
  readonly notes: readonly string[];
}

interface Gap {
  readonly note: string;
  readonly startTime?: Time;
  readonly endTime?: Time;
  readonly hits?: number | undefined;
}

interface UsagePage {
  readonly gaps: readonly Gap[];
  readonly usages: readonly Usage[];
  readonly nextPageToken: string;
  readonly skipped: number;
  readonly notes: readonly string[];
  readonly descriptorKeys: readonly string[];
}

interface TextSet {
  /** Returns false if the text was already present. */
  add(text: string): boolean;
}

/** The server sends only the row's count, and the client derives this note from it. */
const CANCELED_NOTE = 'canceled_hits' satisfies UsageNote;

/** What the pages have shown so far. */
export class UsageSummary {
  readonly #seenRows: TextSet;
  readonly #seenPeriods: TextSet;
  readonly #gaps: Gap[] = [];
  /** The hits of each note whose size is in the rows. */
  readonly #rowHits = new Map<string, number>();
  /** The number of rows that have each note. */
  readonly #rowNotes = new Map<string, number>();
  readonly notes = new Set<string>();
  total = 0;
  skipped = 0;

  constructor(createSet: () => TextSet) {
    this.#seenRows = createSet();
    this.#seenPeriods = createSet();
  }

  /**
   * Returns the indexes of the rows that are not duplicates. The first result also has the descriptor keys. The result is
   * null until there is a row or the listing ends.
   */
  addPage(page: UsagePage): { indexes: number[]; keys: string[] | null } | null {
    const isFirst = this.total === 0;
    const indexes = page.usages.flatMap((usage, index) => (this.#addRow(usage) ? index : []));
    for (const note of page.notes) this.notes.add(note);
    this.#gaps.push(...omitRepeatedGaps(page.gaps, this.#gaps));
    this.skipped += page.skipped;
    if (this.total === 0 && page.nextPageToken !== '') return null;
    if (!isFirst) return { indexes, keys: null };
    const rowKeys = page.usages.flatMap(({ entries }) => Object.keys(entries));
    return { indexes, keys: [...new Set([...page.descriptorKeys, ...rowKeys])] };
  }

  /** Returns the notes of the listing and of its rows. */
  listNotes(): string[] {
    return [...new Set([...this.notes, ...this.#rowNotes.keys()])];
  }

  /** Returns how many hits a note concerns, or Infinity if that is unknown. */
  countHits(note: string): number {
    const rowHits = this.#rowHits.get(note);
    if (rowHits !== undefined) return rowHits;
    const gaps = this.#gaps.filter((gap) => gap.note === note);
    if (gaps.length === 0 || gaps.length >= GAPS_PER_NOTE_MAX) return Infinity;
    return gaps.reduce((sum, { hits }) => sum + (hits || Infinity), 0);
  }

  /** Says what a note concerns, with the time and size where they are known. */
  formatExtent(note: string): string {
    const gaps = this.#gaps.filter((gap) => gap.note === note).map(formatGap);
    if (this.notes.has(note)) return [...new Set(gaps)].join('; ') || 'this period';
    const rows = formatCount(this.#rowNotes.get(note) ?? 0, 'row');
    const hits = this.#rowHits.get(note);
    return hits === undefined ? rows : `${formatCount(hits, 'hit')} in ${rows}`;
  }

  #addRow(usage: Usage): boolean {
    const { periodStart, periodEnd, descriptor, counter, limitName, notes, unread, canceled } =
      usage;
    const period = `${periodStart?.seconds} ${periodEnd?.seconds} ${descriptor} ${limitName}`;
    if (!this.#seenRows.add(JSON.stringify([counter, period]))) return false;
    // A billing system may keep only one of two rows for the same customer and period.
    if (!this.#seenPeriods.add(period)) this.notes.add('limit_changed' satisfies UsageNote);
    for (const note of canceled ? [...notes, CANCELED_NOTE] : notes)
      addCount(this.#rowNotes, note, 1);
    if (unread) addCount(this.#rowHits, 'unread_responses' satisfies UsageNote, unread);
    if (canceled) addCount(this.#rowHits, CANCELED_NOTE, canceled);
    this.total += 1;
    return true;
  }
}

function addCount(counts: Map<string, number>, note: string, count: number): void {
  counts.set(note, (counts.get(note) ?? 0) + count);
}

/** Every page that has one customer's row repeats that row's gaps. Equal gaps on one page are separate losses. */
export function omitRepeatedGaps<Item>(gaps: readonly Item[], earlier: readonly Item[]): Item[] {
  const identify = (gap: Item): string =>
    JSON.stringify(gap, (_, value) => (typeof value === 'bigint' ? String(value) : value));
  const seen = new Set(earlier.map(identify));
  return gaps.filter((gap) => !seen.has(identify(gap)));
}

function formatGap({ note, startTime, endTime, hits }: Gap): string {
  const parts = [
    hits ? formatCount(hits, 'hit') : note === 'data_loss' && 'an unknown number of hits',
    startTime && `from ${formatPeriodTime(startTime)}`,
    endTime && `until ${formatPeriodTime(endTime)}`,
  ];
  return parts.filter(Boolean).join(' ');
}

/** Returns what the `notes` column shows. A new column for `canceled` would break programs that load the CSV. */
export function listRowMarks({ notes, canceled, planChanged }: Usage): readonly string[] {
  const marks = canceled ? [...notes, `${CANCELED_NOTE}=${canceled}`] : notes;
  return planChanged ? [...marks, 'plan_changed'] : marks;
}

/** Parses `current`, `previous`, a number of periods ago, or a month such as `2026-11`. Returns null if it is invalid. */
export function parsePeriod(text: string): { periodsAgo: number; month: string } | null {
  if (/^\d{4}-(?:0[1-9]|1[0-2])$/.test(text)) return { periodsAgo: 0, month: text };
  const periodsAgo = /^\d{1,3}$/.test(text) ? Number(text) : ['current', 'previous'].indexOf(text);
  return periodsAgo >= 0 ? { periodsAgo, month: '' } : null;
}

/**
 * Returns a function that converts each page, and adds the header if `keys` is present. The key columns have a prefix,
 * because a descriptor key can be named like another column.
 */
export function createUsageCsv(
  limit: string,
): (usages: readonly Usage[], keys: readonly string[] | null) => CsvRow[] {
  const columns = limit === '' ? USAGE_COLUMNS : USAGE_COLUMNS.slice(0, -1);
  let columnKeys: readonly string[] = [];
  return (usages, keys) => {
    columnKeys = keys ?? columnKeys;
    const header = keys === null ? [] : [[...columns, ...keys.map((key) => `key_${key}`)]];
    const cells = usages.map((usage) => {
      const values = new Map(Object.entries(usage.entries));
      return [
        ...listUsageCells(usage).slice(0, columns.length),
        ...columnKeys.map((key) => values.get(key) ?? ''),
      ];
    });
    return [...header, ...cells];
  };
}

/** Sorts the most usage first. */
export function compareUsage(a: Usage, b: Usage): number {
  const difference = (b.used ?? b.allowed ?? 0) - (a.used ?? a.allowed ?? 0);
  return difference || (a.descriptor < b.descriptor ? -1 : 1);
}

/** In the order of USAGE_COLUMNS. A count that does not apply is empty. */
export function listUsageCells(usage: Usage): CsvRow {
  return [
    usage.descriptor,
    formatPeriodTime(usage.periodStart),
    formatPeriodTime(usage.periodEnd),
    usage.used ?? '',
    usage.allowed ?? '',
    usage.rejected ?? '',
    usage.limit === UNLIMITED ? 'unlimited' : usage.limit,
    usage.plan,
    usage.refunded ?? '',
    listRowMarks(usage).join(' '),
    usage.limitName ?? '',
  ];
}

export function formatPeriodTime(time: Time): string {
  return new Date(Number(time?.seconds) * 1000).toISOString().replace('.000', '');
}
