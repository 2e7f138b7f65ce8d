/** One listing of usage: which keys it wants, and which of the customers behind them belong to the named limit. */
import type { Entry } from '../../core/rules/request.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { normalizeStartDay } from '../../core/rules/start-day.ts';
import type { WallMs } from '../../core/time.ts';
import type { UsageNote } from '../../core/usage-notes.ts';
import { Check } from '../../core/verdict/check.ts';
import type { OverrideSource } from '../../limiter/override-source.ts';
import { computeAllowed, SUMMED_KINDS, type Totals } from '../../limiter/usage/usage-counters.ts';
import { identifyLimit, type Terms } from '../../limiter/usage/usage-terms.ts';
import { pace } from '../../runtime/pacer.ts';
import { Completeness, type UsageGap } from './completeness.ts';
import { type CounterSource, type ScannedKey, toAddress } from './counter-source.ts';
import type { JournalEntry } from './journal.ts';
import { type PeriodQuery, PeriodSelector } from './period-selector.ts';
import { listKeys, type Owner, type SelectedLimits } from './select-limits.ts';
import { type ParsedKey, parseCounterKey, parseEntries, parseWindowId } from './usage-keys.ts';
import {
  type Customer,
  type CustomerUsage,
  FLAG_NOTES,
  type Period,
  readUsage,
} from './usage-rows.ts';

/** usage.proto documents the fields. */
export interface UsageRow {
  readonly entries: readonly Entry[];
  readonly counter: string;
  readonly limitName?: string;
  readonly periodStart: WallMs;
  readonly periodEnd: WallMs;
  readonly used?: number;
  readonly allowed?: number;
  readonly rejected?: number;
  readonly refunded?: number;
  readonly unread?: number;
  readonly canceled?: number;
  readonly planChanged?: boolean;
  readonly limit: number;
  readonly plan: string;
  readonly notes: UsageNote[];
}

export interface ListingPosition {
  /** The source's cursor. It is '' before the first page and after the last. */
  readonly cursor: string;
  /** The hits that the journal had when the listing began, less those found since. Ignored before the first page. */
  readonly missingHits: number;
}

export interface ListedPage extends ListingPosition {
  readonly rows: readonly UsageRow[];
  /** The notes that concern the listing as a whole. */
  readonly notes: UsageNote[];
  readonly gaps: UsageGap[];
  readonly skipped: number;
}

export interface ListingOptions {
  readonly query: PeriodQuery & Readonly<Record<'domain' | 'limit' | 'customer', string>>;
  readonly limits: SelectedLimits;
  readonly overrides: OverrideSource;
  readonly source: CounterSource;
  /** Must be read before the scan begins, so that later hits cannot count as missing. */
  readonly entries: readonly JournalEntry[];
  /** The source may lack earlier hits without having noticed a loss. */
  readonly completeSince: WallMs;
  readonly keyPrefix: string;
  readonly startedAt: WallMs;
}

/** The kinds of key that reveal a customer. Each row has at least one of them. */
const ROW_KINDS: ReadonlySet<string> = new Set(['used', ...SUMMED_KINDS]);
/** The size at which the cache of periods is emptied. It fits 366 billing days with 100 periods each. */
const PERIODS_CACHED_MAX = 40_000;

export class UsageListing {
  readonly options: ListingOptions;
  readonly #selector: PeriodSelector;
  /** By start and scope. A period that is not selected is null. */
  readonly #periods = new Map<string, Period | null>();
  /** The notes that every page has. */
  readonly #notes: UsageNote[] = [];
  readonly #completeness: Completeness;
  readonly #gaps: UsageGap[];
  /** The selected limits. For one customer, they have that customer's billing day, unless requests supply it. */
  readonly #rules: readonly Rule[];
  /** When the first of the listed counters expires. */
  readonly expiresAt: WallMs;
  readonly descriptorKeys: string[];

  constructor(options: ListingOptions) {
    const selector = new PeriodSelector(options.query, options.startedAt);
    const { samples } = options.limits;
    const rules = samples.map(({ rule }) => applyBillingDay(rule as Rule, options));
    this.#rules = rules;
    this.options = options;
    this.#selector = selector;
    // For a named limit, SelectedLimits reports a `periodsAgo` that is too high.
    const periodsAgo = options.query.limit === '' ? options.query.periodsAgo : 0;
    const isExpired = (rule: Rule): boolean =>
      periodsAgo > (rule.options.keptPeriods ?? 0) || selector.hasExpiredPeriods(rule);
    if (rules.some(isExpired)) this.#notes.push('period_expired');
    if (rules.some((rule) => selector.isMonthOpen(rule))) this.#notes.push('period_open');
    const kept = rules.filter((rule) => rule.options.keptPeriods !== undefined);
    if (kept.some((rule) => selector.findEarliestStart(rule) < options.completeSince))
      this.#notes.push('not_durable');
    this.#completeness = new Completeness({
      entries: options.entries,
      selector,
      rules: kept,
      isWanted: (period) => this.#isWanted(period),
      parsePeriod: (id) => {
        const key = parseCounterKey(id.slice(options.keyPrefix.length), options.query.domain);
        const period = key && this.#buildPeriod(key);
        return period && options.limits.mayHaveUsed(period) ? period : null;
      },
    });
    this.#gaps = this.#completeness.listGaps();
    this.expiresAt = Math.min(...samples.map(({ rule }) => selector.findExpiry(rule as Rule)));
    this.descriptorKeys = [...new Set(samples.flatMap(listKeys))];
  }

  /** `hadRows` tells whether an earlier page had a row. */
  async readPage(position: ListingPosition, hadRows: boolean): Promise<ListedPage> {
    const { cursor } = position;
    const { source, keyPrefix, query, limits } = this.options;
    const page = await source.scan([keyPrefix + (query.periodsAgo > 0 ? 'usage,' : '')], cursor, {
      infix: `${query.domain.length}:${query.domain},`,
      accepts: (key) => this.#parse({ key, isShortened: false }) !== null,
    });
    const expectedHits = cursor === '' ? this.#completeness.expectedHits : position.missingHits;
    const missingHits =
      expectedHits > 0 ? Math.max(0, expectedHits - (await this.#sumHits(page.keys))) : 0;
    const notes = new Set(this.#notes);
    const customers = new Map<string, Customer>();
    let skipped = 0;
    for (const key of page.keys) {
      await pace();
      const { kind, period, suffix } = this.#parse(key) as ParsedKey & { period: Period };
      const entries = suffix === null ? null : parseEntries(period.descriptorKeys, suffix);
      const isListed = (): boolean => limits.usesScope(period) && this.#isWanted(period);
      if (!ROW_KINDS.has(kind)) {
        if (isListed()) notes.add(FLAG_NOTES[kind as keyof typeof FLAG_NOTES]);
      } else if (suffix !== null && entries !== null)
        customers.set(`${period.start} ${period.scope}${suffix}`, { period, suffix, entries });
      else if (isListed()) skipped += 1;
    }
    const rows: UsageRow[] = [];
    const rowPeriods = new Set<Period>();
    const wanted = [...customers.values()].filter((customer) => this.#mayHaveRow(customer));
    for (const usage of await readUsage(source, wanted)) {
      await pace();
      const row = this.#buildRow(usage);
      if (typeof row === 'string') notes.add(row);
      else if (row !== null) {
        rows.push(row);
        if (row.allowed !== undefined) rowPeriods.add(usage.period);
      }
    }
    const isEmpty = page.cursor === '' && !hadRows && rows.length === 0;
    const gaps = this.#listGaps([...rowPeriods], cursor === '', isEmpty);
    if (page.cursor === '' && missingHits > 0)
      gaps.push({ note: 'data_loss', from: 0, to: 0, hits: missingHits });
    for (const { note } of gaps) notes.add(note);
    return { rows, notes: [...notes], gaps, skipped, cursor: page.cursor, missingHits };
  }

  /** One customer's rows can have an earlier billing day, or one that only requests know. */
  #listGaps(rowPeriods: readonly Period[], isFirstPage: boolean, isEmpty: boolean): UsageGap[] {
    const known = isFirstPage ? [...this.#gaps] : [];
    if (this.options.query.customer === '') return known;
    const ofRows = this.#completeness.listGaps(rowPeriods);
    if (this.#rules.some(({ startsOn }) => startsOn !== null))
      return isEmpty ? [...this.#gaps] : ofRows;
    return [...known, ...ofRows.filter((gap) => !this.#gaps.includes(gap))];
  }

  #isWanted(period: Period): boolean {
    const mayUse = ({ startsOn, limit }: Rule): boolean =>
      startsOn !== null || limit.window.id === period.windowId;
    return this.#rules.some(mayUse) || !this.options.limits.usesScope(period);
  }

  /** Includes the counters that yield no row, because the journal's totals include them too. */
  async #sumHits(keys: readonly ScannedKey[]): Promise<number> {
    const summed = [...new Map(keys.map((key) => [key.key, key])).values()].filter((key) => {
      const { kind, period } = this.#parse(key) as ParsedKey & { period: Period };
      return SUMMED_KINDS.has(kind) && this.#completeness.hasTotal(period);
    });
    const counts = await this.options.source.read(summed.map(toAddress));
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** Saves the reads for other customers, and for a running period that another limit records. */
  #mayHaveRow(customer: Customer): boolean {
    const { query, limits } = this.options;
    const isWanted = ({ key, value }: Entry): boolean =>
      key === limits.rules?.customerKey && value === query.customer;
    if (query.customer !== '' && !customer.entries.some(isWanted)) return false;
    const owner = customer.period.isOpen && query.limit !== '' ? limits.findOwner(customer) : null;
    return owner === null || owner.isSelected || owner.rule.options.keptPeriods === undefined;
  }

  /** Returns null unless the key reveals a customer or a flag in a selected period. */
  #parse({ key, isShortened }: ScannedKey): (ParsedKey & { period: Period }) | null {
    const { keyPrefix, query } = this.options;
    const parsed = parseCounterKey(key.slice(keyPrefix.length), query.domain);
    if (parsed === null || !(ROW_KINDS.has(parsed.kind) || parsed.kind in FLAG_NOTES)) return null;
    const name = `${parsed.start} ${parsed.scope}`;
    let period = this.#periods.get(name);
    if (period === undefined) {
      if (this.#periods.size >= PERIODS_CACHED_MAX) this.#periods.clear();
      this.#periods.set(name, (period = this.#selectPeriod(parsed)));
    }
    return period && { ...parsed, period, ...(isShortened && { suffix: null }) };
  }

  #selectPeriod(key: ParsedKey): Period | null {
    const period = this.#buildPeriod(key);
    if (period === null || !this.#selector.includes(period, period.start)) return null;
    // Only recorded usage outlives an edit. The counter that enforces a limit is listed while the limit uses it.
    return key.kind !== 'used' || this.options.limits.usesScope(period) ? period : null;
  }

  #buildPeriod({ windowId, descriptorKeys, ...key }: ParsedKey): Period | null {
    const { keyPrefix, startedAt } = this.options;
    const parsed = parseWindowId(windowId);
    if (parsed === null) return null;
    const start = key.start ?? parsed.window.findStart(startedAt);
    const end = parsed.window.findEnd(start);
    const names = { keyPrefix, windowId, descriptorKeys, scope: keyPrefix + key.scope };
    return { ...parsed, ...names, start, end, isOpen: end > startedAt };
  }

  /** Returns null if the usage belongs to another limit, and a note for the listing if that is uncertain. */
  #buildRow(usage: CustomerUsage): UsageRow | UsageNote | null {
    const { query, limits, keyPrefix } = this.options;
    const { entries, period, used, totals, terms } = usage;
    const owner = limits.findOwner(usage);
    const isSelected = owner?.isSelected === true;
    if (!isRecorded(totals) && !(isSelected && used > 0)) return null;
    const source = this.#attribute(usage, owner);
    if (source === null || typeof source === 'string') return source;
    const isRecording = isSelected && owner.rule.options.keptPeriods !== undefined;
    const notes = listNotes(usage, isRecording);
    const { limit, plan } = this.#selectTerms(usage, source);
    if (isGuess(usage, source, { limit, plan })) notes.push('plan_unknown');
    if (isSelected && isFromOtherLimit(terms, owner.rule)) notes.push('limit_changed');
    const hasTotals = isRecorded(totals) || isRecording;
    if (hasTotals) notes.push(...this.#completeness.listNotes(period));
    if (query.month !== '' && period.isOpen) notes.push('period_open');
    const { rejected, unread, canceled, replanned } = totals;
    const refunded = Math.max(0, totals.refunded - canceled);
    const allowed = Math.max(0, computeAllowed(totals));
    return {
      entries,
      counter: period.scope.slice(keyPrefix.length),
      ...this.#nameLimit(source),
      periodStart: period.start,
      periodEnd: period.end,
      ...(period.isOpen && { used }),
      ...(hasTotals && { allowed, rejected, refunded }),
      ...(unread > 0 && { unread }),
      ...(canceled > 0 && { canceled }),
      ...(replanned > 0 && { planChanged: true }),
      limit,
      plan,
      notes: [...new Set(notes)],
    };
  }

  /** Returns what makes the usage a row of this listing: a selected limit of the file, or else its recorded terms. */
  #attribute(
    { period, terms }: CustomerUsage,
    owner: Owner | null,
  ): Rule | Terms | 'limit_changed' | null {
    const { query, limits } = this.options;
    const selected = owner?.isSelected === true ? owner.rule : null;
    const [recordedAs] = terms?.names ?? [];
    if (terms !== null && recordedAs !== undefined) {
      // A limit inherits the rows of a renamed or removed one whose counters it has taken over.
      if (selected !== null && (period.isOpen || !limits.hasLimit(recordedAs))) return selected;
      return query.limit === '' || terms.names.includes(query.limit) ? terms : null;
    }
    if (selected !== null || owner?.rule.options.keptPeriods !== undefined) return selected;
    // The row does not name its limit, and no limit records it any longer. It goes to a limit of the same shape.
    const similar = limits.samples
      .filter((node) => listKeys(node).join() === period.descriptorKeys.join())
      .map(({ rule }) => rule as Rule);
    if (similar.length === 0) return null;
    return similar.find(({ limit }) => limit.window.unit === period.window.unit) ?? 'limit_changed';
  }

  #nameLimit(source: Rule | Terms): Pick<UsageRow, 'limitName'> {
    if (this.options.query.limit !== '') return {};
    return { limitName: 'plan' in source ? (source.names[0] as string) : identifyLimit(source) };
  }

  /** A finished period keeps the terms that were recorded for it. */
  #selectTerms(usage: CustomerUsage, source: Rule | Terms): Pick<UsageRow, 'limit' | 'plan'> {
    if ('plan' in source) return source;
    return usage.period.isOpen || !usage.terms ? this.#findTerms(usage, source) : usage.terms;
  }

  #findTerms({ entries, period, suffix }: Customer, rule: Rule): Pick<UsageRow, 'limit' | 'plan'> {
    const { overrides, limits, query } = this.options;
    const check = Object.assign(new Check(), {
      rule,
      limit: rule.limit,
      key: period.scope + suffix,
    });
    if (limits.rules) overrides.find(query.domain)?.applyLimits(check, limits.rules, entries);
    return { limit: (check.rule.whenUnblocked ?? check).limit.capacity, plan: check.plan };
  }
}

/** Fixes the rule's window to the billing day of the listed customer, if there is one and the day is known. */
function applyBillingDay(rule: Rule, { query, limits, overrides }: ListingOptions): Rule {
  const { startsOn, limit } = rule;
  if (query.customer === '' || startsOn === null) return rule;
  const entry = { key: limits.rules?.customerKey ?? '', value: query.customer };
  const stored = overrides.find(query.domain)?.customerLimits?.findStartDay([entry], '') ?? 0;
  const day = normalizeStartDay(limit.window.unit, stored);
  if (day === 0) return startsOn.key === '' ? { ...rule, startsOn: null } : rule;
  return { ...rule, startsOn: null, limit: { ...limit, window: startsOn.getWindow(day) } };
}

/** Whether the row was recorded under another name and for another descriptor, which is more than a rename. */
function isFromOtherLimit(terms: Terms | null, rule: Rule): boolean {
  const names = terms?.names ?? [];
  return names.length > 0 && !names.includes(rule.name) && !names.includes(rule.descriptorPath);
}

/** Whether a finished period shows today's terms, and a plan, a record or an override may have given it others. */
function isGuess(
  { period, totals, terms }: CustomerUsage,
  source: Rule | Terms,
  { limit, plan }: Pick<Terms, 'limit' | 'plan'>,
): boolean {
  if (terms !== null || 'plan' in source || period.isOpen || !isRecorded(totals)) return false;
  return source.plans !== null || plan !== '' || limit !== source.limit.capacity;
}

function isRecorded({ allowed, rejected, refunded }: Totals): boolean {
  return allowed + rejected + refunded > 0;
}

/** `isRecording` tells whether a selected limit still records the customer's usage in these counters. */
function listNotes(
  { period, totals, terms, notes }: CustomerUsage,
  isRecording: boolean,
): UsageNote[] {
  if (!isRecorded(totals)) return isRecording ? [...notes, 'unrecorded_hits'] : [];
  const all = [...notes];
  if (!isRecording && (period.isOpen || terms === null)) all.push('limit_changed');
  return all;
}
