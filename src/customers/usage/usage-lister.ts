/**
 * Lists the usage of all customers of a limit, one page at a time. For each page, the lister scans for keys and decodes
 * each key into a customer. It then reads all of that customer's counters, which can be on other servers.
 */
import { hash } from 'node:crypto';
import {
  createInvalidError,
  createNotFoundError,
  createPageTokenError,
  OperationError,
} from '../../core/operation-error.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { Unit } from '../../core/rules/unit.ts';
import type { WallMs } from '../../core/time.ts';
import type { OverrideSource } from '../../limiter/override-source.ts';
import { RULES_MISSING, type RuleSource } from '../../limiter/rule-source.ts';
import { formatWipeKey } from '../../limiter/usage/usage-counters.ts';
import { type CounterSource, toAddress } from './counter-source.ts';
import type { JournalEntry, UsageJournal } from './journal.ts';
import { SelectedLimits } from './select-limits.ts';
import { type ListedPage, type ListingOptions, UsageListing } from './usage-listing.ts';

/** `pageToken` is '' for the first page. */
export type UsageQuery = ListingOptions['query'] & { readonly pageToken: string };

export interface UsagePage extends Omit<ListedPage, 'cursor' | 'missingHits'> {
  readonly descriptorKeys: string[];
  readonly nextPageToken: string;
}

export interface UsageListerOptions {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: OverrideSource;
  readonly keyPrefix: string;
  readonly main: CounterSource;
  /** Absent without Redis. */
  readonly openJournal?: (() => UsageJournal) | undefined;
  /** Null without a per-second Redis. */
  readonly perSecond: CounterSource | null;
}

/**
 * A page token holds the listing's start time, its fingerprint, whether it has had rows, the source's cursor and the
 * missing hits, if any. Any replica can continue from it.
 */
const PAGE_TOKEN = /^(\d{1,14})\.(\w+)\.([01])\.([^~]+)(?:~(\d{1,21}))?$/;

export class UsageLister {
  readonly #options: UsageListerOptions;
  /**
   * Caches each domain's latest listing. `id` identifies its query. The map is weak, so a reload frees the old rules.
   */
  readonly #latest = new WeakMap<
    DomainRules,
    { readonly id: string; readonly listing: UsageListing }
  >();

  constructor(options: UsageListerOptions) {
    this.#options = options;
  }

  /** Rejects with an OperationError. */
  async list(query: UsageQuery): Promise<UsagePage> {
    const token = PAGE_TOKEN.exec(query.pageToken);
    if (token === null && query.pageToken !== '') throw createPageTokenError();
    const id = JSON.stringify([
      query.domain,
      query.limit,
      query.customer,
      query.periodsAgo,
      query.month,
    ]);
    const listing = await this.#prepare(query, id, token === null ? null : Number(token[1]));
    const { source, startedAt, limits } = listing.options;
    const scopes = limits.samples.map(({ keyScope }) => keyScope);
    const fingerprint = hash('sha256', JSON.stringify([id, scopes])).slice(0, 16);
    if (token !== null && token[2] !== fingerprint)
      throw new OperationError('conflict', 'the limit changed during the listing: start it again');
    const position = { cursor: token?.[4] ?? '', missingHits: Number(token?.[5] ?? 0) };
    const hadRows = token?.[3] === '1';
    const { cursor, missingHits, ...page } = await listing.readPage(position, hadRows);
    if ((await source.now()) >= listing.expiresAt) {
      throw new OperationError(
        'conflict',
        'a period ended during the listing, and its counters expired: start it again. To list short periods, set keep_periods and select the previous period',
      );
    }
    const hasRows = hadRows || page.rows.length > 0;
    if (cursor === '' && !hasRows && limits.problem !== null) {
      const { code, message } = limits.problem;
      const isPartial = code === 'not-found' && this.#options.perSecond !== null;
      throw isPartial
        ? createNotFoundError(`${message}. The per-second Redis is not searched for removed limits`)
        : limits.problem;
    }
    const next =
      missingHits > 0 ? `${cursor}~${Math.min(missingHits, Number.MAX_SAFE_INTEGER)}` : cursor;
    return {
      ...page,
      descriptorKeys: listing.descriptorKeys,
      nextPageToken: cursor === '' ? '' : `${startedAt}.${fingerprint}.${Number(hasRows)}.${next}`,
    };
  }

  close(): void {
    this.#options.main.close();
    this.#options.perSecond?.close();
  }

  async #prepare(
    query: UsageQuery,
    id: string,
    tokenStartedAt: WallMs | null,
  ): Promise<UsageListing> {
    const { overrides, keyPrefix, perSecond } = this.#options;
    const { current } = this.#options.rules;
    if (current === null) throw createNotFoundError(RULES_MISSING);
    if (query.limit === '' && query.customer === '') throw createInvalidError('limit: is required');
    const rules = current.domains.get(query.domain);
    if (query.customer !== '' && !rules?.customerKey)
      throw createInvalidError(
        `customer: no active limits file sets customer_key for '${query.domain}'`,
      );
    const latest = rules && this.#latest.get(rules);
    if (latest?.id === id && latest.listing.options.startedAt === tokenStartedAt)
      return latest.listing;
    const limits = await SelectedLimits.select(rules, query);
    const source = this.#selectSource(limits.samples.map(({ rule }) => rule?.limit.window.unit));
    const startedAt = tokenStartedAt ?? (await source.now());
    // The per-second Redis has no journal.
    const completeSince = source === perSecond ? Infinity : (source.createdAt ?? 0);
    const listing = new UsageListing({
      query,
      limits,
      overrides,
      source,
      entries: source === perSecond ? [] : await this.#readJournal(startedAt),
      completeSince,
      keyPrefix,
      startedAt,
    });
    if (rules !== undefined) this.#latest.set(rules, { id, listing });
    return listing;
  }

  #selectSource(units: readonly (Unit | undefined)[]): CounterSource {
    const { main, perSecond } = this.#options;
    if (perSecond === null || !units.includes(Unit.SECOND)) return main;
    if (units.every((unit) => unit === Unit.SECOND)) return perSecond;
    throw createInvalidError(
      'limit: the selected limits are in both the main and the per-second Redis: select one by its path',
    );
  }

  async #readJournal(now: WallMs): Promise<JournalEntry[]> {
    const { main, keyPrefix, openJournal } = this.#options;
    if (openJournal === undefined) return [];
    await main.prepare?.();
    const journal = openJournal();
    const entries = await journal.read(now).finally(() => journal.close());
    const [wipedAt = 0] = await main.read([
      toAddress({ key: formatWipeKey(keyPrefix), isShortened: false }),
    ]);
    if (wipedAt > 0)
      entries.push({ kind: 'data_loss', id: '', from: 0, to: wipedAt * 1000, hits: 0 });
    return entries;
  }
}
