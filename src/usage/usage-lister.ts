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
} from '../core/operation-error.ts';
import type { DomainRules } from '../core/rules/domain-rules.ts';
import { Unit } from '../core/rules/unit.ts';
import type { WallMs } from '../core/time.ts';
import type { OverrideSource } from '../limiter/override-source.ts';
import { RULES_MISSING, type RuleSource } from '../limiter/rule-source.ts';
import { formatWipeKey } from '../limiter/usage-counters.ts';
import type { CounterSource } from './counter-source.ts';
import { SelectedLimits } from './select-limits.ts';
import { type ListedPage, type ListingOptions, UsageListing } from './usage-listing.ts';

/** `pageToken` is '' for the first page. */
export type UsageQuery = ListingOptions['query'] & { readonly pageToken: string };

export interface UsagePage extends Omit<ListedPage, 'cursor'> {
  readonly descriptorKeys: string[];
  readonly nextPageToken: string;
}

export interface UsageListerOptions {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: OverrideSource;
  readonly keyPrefix: string;
  readonly main: CounterSource;
  /** Null without a per-second Redis. */
  readonly perSecond: CounterSource | null;
}

/**
 * A page token holds the listing's start time, its fingerprint, whether it has had rows, and the source's cursor. Any
 * replica can continue from it.
 */
const PAGE_TOKEN = /^(\d{1,14})\.(\w+)\.([01])\.(.+)$/;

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
    const { cursor, ...page } = await listing.readPage(token?.[4] ?? '', () =>
      this.#readWipeTime(),
    );
    if ((await source.now()) >= listing.expiresAt) {
      throw new OperationError(
        'conflict',
        'a period ended during the listing, and its counters expired: start it again. To list short periods, set keep_periods and select the previous period',
      );
    }
    const hasRows = token?.[3] === '1' || page.rows.length > 0;
    if (cursor === '' && !hasRows && limits.problem !== null) {
      const { code, message } = limits.problem;
      const isPartial = code === 'not-found' && this.#options.perSecond !== null;
      throw isPartial
        ? createNotFoundError(`${message}. The per-second Redis is not searched for removed limits`)
        : limits.problem;
    }
    return {
      ...page,
      descriptorKeys: listing.descriptorKeys,
      nextPageToken:
        cursor === '' ? '' : `${startedAt}.${fingerprint}.${Number(hasRows)}.${cursor}`,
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
    // Nothing watches the per-second Redis for losses (usage-recording.ts).
    const completeSince = source === perSecond ? Infinity : (source.createdAt ?? 0);
    const listing = new UsageListing({
      query,
      limits,
      overrides,
      source,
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

  async #readWipeTime(): Promise<WallMs> {
    const { main, keyPrefix } = this.#options;
    const address = { scope: formatWipeKey(keyPrefix), suffix: '', isInWindow: () => false };
    const [seconds = 0] = await main.read([address]);
    return seconds * 1000;
  }
}
