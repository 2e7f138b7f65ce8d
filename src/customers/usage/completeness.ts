/** Works out which entries of the usage journal (journal.ts) concern one listing. */
import type { Rule } from '../../core/rules/rule.ts';
import { GAPS_PER_NOTE_MAX, type UsageNote } from '../../core/usage-notes.ts';
import type { JournalEntry } from './journal.ts';
import type { PeriodSelector, TimeRange } from './period-selector.ts';
import type { Period } from './usage-rows.ts';

/** usage.proto documents the fields. 0 means unknown. */
export interface UsageGap extends Pick<JournalEntry, 'from' | 'to' | 'hits'> {
  readonly note: UsageNote;
}

export interface CompletenessOptions {
  readonly entries: readonly JournalEntry[];
  readonly selector: PeriodSelector;
  /** The listed limits that have `keep_periods`. */
  readonly rules: readonly Rule[];
  /** Returns the period that an entry's ID names, or null unless it belongs to a listed limit. */
  readonly parsePeriod: (id: string) => Period | null;
  /** False for a period that only other customers than the listed one use today. */
  readonly isWanted: (period: Period) => boolean;
}

interface ScopedGap {
  readonly gap: UsageGap;
  /** Null for a gap that concerns every limit. */
  readonly period: Period | null;
}

export class Completeness {
  /** The hits that the counters of the selected periods must add up to. */
  readonly expectedHits: number = 0;
  /** Latest first. */
  readonly #gaps: ScopedGap[] = [];
  readonly #isWanted: CompletenessOptions['isWanted'];
  /** The time that the selected periods cover, for each window in use. Billing days have different windows. */
  readonly #ranges: TimeRange[];
  /** The periods that `expectedHits` covers. */
  readonly #summed = new Set<string>();
  readonly #notes = new WeakMap<Period, UsageNote[]>();

  constructor({ entries, selector, rules, parsePeriod, isWanted }: CompletenessOptions) {
    this.#isWanted = isWanted;
    const windowIds = new Set(rules.map(({ limit }) => limit.window.id));
    const units = new Set(rules.map(({ limit }) => limit.window.unit));
    for (const { kind, id, ...gap } of entries.toSorted((a, b) => b.to - a.to)) {
      const period = parsePeriod(id);
      if (
        period !== null &&
        isWanted(period) &&
        (units.size === 0 || units.has(period.window.unit))
      )
        windowIds.add(period.windowId);
      const isSelected = period !== null && selector.includes(period, period.start);
      if (kind !== 'total') {
        if (kind !== 'unrecorded_hits' || isSelected)
          this.#gaps.push({ gap: { ...gap, note: kind }, period });
      } else if (isSelected && isWanted(period)) {
        this.expectedHits += gap.hits;
        this.#summed.add(identify(period));
      }
    }
    this.#ranges = [...windowIds].flatMap((id) => selector.findRange(id) ?? []);
  }

  hasTotal(period: Period): boolean {
    return this.#summed.has(identify(period));
  }

  /** Returns the gaps of the listing, or only those of some rows' periods. */
  listGaps(periods?: readonly Period[]): UsageGap[] {
    const counts = new Map<UsageNote, number>();
    return this.#gaps.flatMap(({ gap, period }) => {
      const isListed =
        periods?.some((row) => concerns({ gap, period }, row)) ??
        (period ? this.#isWanted(period) : this.#ranges.some((range) => overlaps(gap, range)));
      if (!isListed) return [];
      const count = counts.get(gap.note) ?? 0;
      counts.set(gap.note, count + 1);
      return count < GAPS_PER_NOTE_MAX ? gap : [];
    });
  }

  listNotes(period: Period): UsageNote[] {
    return this.#notes.getOrInsertComputed(period, () => {
      const gaps = this.#gaps.filter((gap) => concerns(gap, period));
      return [...new Set(gaps.map(({ gap }) => gap.note))];
    });
  }
}

function concerns({ gap, period }: ScopedGap, row: Period): boolean {
  return period === null ? overlaps(gap, row) : identify(period) === identify(row);
}

function identify({ start, scope }: Period): string {
  return `${start} ${scope}`;
}

function overlaps({ from, to }: UsageGap, { start, end }: TimeRange): boolean {
  return from < end && to > start;
}
