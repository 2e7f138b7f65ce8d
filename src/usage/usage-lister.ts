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
import type { Entry } from '../core/rules/request.ts';
import { Unit } from '../core/rules/unit.ts';
import type { WallMs } from '../core/time.ts';
import { Check } from '../core/verdict/check.ts';
import { RULES_MISSING, type RuleSource } from '../limiter/rule-source.ts';
import type { ActiveOverrides } from '../overrides/active-overrides.ts';
import type { CounterSource } from './counter-source.ts';
import { selectLimits } from './select-limits.ts';
import { type CounterKind, type DecodedKey, UsageKeys } from './usage-keys.ts';

export interface UsageQuery {
  readonly domain: string;
  readonly limit: string;
  readonly periodsAgo: number;
  /** '' for the first page. */
  readonly pageToken: string;
}

/** usage.proto documents the fields. */
export interface UsageRow {
  readonly entries: readonly Entry[];
  readonly periodStart: WallMs;
  readonly periodEnd: WallMs;
  readonly used?: number;
  readonly allowed?: number;
  readonly rejected?: number;
  readonly limit: number;
  readonly plan: string;
}

export interface UsagePage {
  readonly rows: readonly UsageRow[];
  readonly nextPageToken: string;
  readonly skipped: number;
}

export interface UsageListerOptions {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: Pick<ActiveOverrides, 'find' | 'customerLimits'>;
  readonly keyPrefix: string;
  readonly main: CounterSource;
  /** Null without a per-second Redis. */
  readonly perSecond: CounterSource | null;
}

/** What all pages of a listing share. Any replica can rebuild it from the page token. */
interface Listing {
  readonly rules: DomainRules;
  readonly startedAt: WallMs;
  readonly source: CounterSource;
  readonly keys: UsageKeys;
  /** Changes if the query or the limit's keys change. */
  readonly fingerprint: string;
}

/** A page token holds the listing's start time, its fingerprint and the source's cursor. */
const PAGE_TOKEN = /^(\d{1,14})\.(\w+)\.(.+)$/;

export class UsageLister {
  readonly #options: UsageListerOptions;
  /**
   * Caches each domain's latest listing. `id` identifies its query. The map is weak, so a reload frees the old rules.
   */
  readonly #latest = new WeakMap<DomainRules, { readonly id: string; readonly listing: Listing }>();

  constructor(options: UsageListerOptions) {
    this.#options = options;
  }

  /** Rejects with an OperationError. */
  async list(query: UsageQuery): Promise<UsagePage> {
    const token = PAGE_TOKEN.exec(query.pageToken);
    if (token === null && query.pageToken !== '') throw createPageTokenError();
    const listing = await this.#prepare(query, token === null ? null : Number(token[1]));
    const { source, keys, startedAt, fingerprint } = listing;
    if (token !== null && token[2] !== fingerprint)
      throw new OperationError('conflict', 'the limit changed during the listing: start it again');
    const page = await source.scan(keys.listScanPrefixes(), token?.[3] ?? '');
    const decoded = page.keys.map((key) => keys.decode(key));
    const customers = decoded.filter((key) => typeof key !== 'string');
    const rows = await this.#readRows(listing, customers, query.periodsAgo === 0);
    if ((await source.now()) >= keys.expiresAt) {
      throw new OperationError(
        'conflict',
        'a period ended during the listing, and its counters expired: start it again. To list short periods, set keep_periods and select the previous period',
      );
    }
    return {
      rows,
      nextPageToken: page.cursor === '' ? '' : `${startedAt}.${fingerprint}.${page.cursor}`,
      skipped: decoded.filter((key) => key === 'unreadable').length,
    };
  }

  close(): void {
    this.#options.main.close();
    this.#options.perSecond?.close();
  }

  async #prepare(
    { domain, limit, periodsAgo }: UsageQuery,
    tokenStartedAt: WallMs | null,
  ): Promise<Listing> {
    const {
      rules: { current },
      keyPrefix,
    } = this.#options;
    if (current === null) throw createNotFoundError(RULES_MISSING);
    const rules = current.domains.get(domain);
    if (rules === undefined)
      throw createNotFoundError(`domain: no active limits file defines '${domain}'`);
    if (limit === '') throw createInvalidError('limit: is required');
    const id = `${periodsAgo} ${limit}`;
    const latest = this.#latest.get(rules);
    if (latest?.id === id && latest.listing.startedAt === tokenStartedAt) return latest.listing;
    const limits = await selectLimits(rules, limit, periodsAgo);
    const source = this.#selectSource(
      [...limits.values()].map(({ rule }) => rule?.limit.window.unit),
    );
    const startedAt = tokenStartedAt ?? (await source.now());
    const keys = await UsageKeys.create({ rules, limits, keyPrefix, periodsAgo, startedAt });
    const fingerprint = hash('sha256', JSON.stringify([id, keys.listScanPrefixes()])).slice(0, 16);
    const listing = { rules, startedAt, source, keys, fingerprint };
    this.#latest.set(rules, { id, listing });
    return listing;
  }

  #selectSource(units: readonly (Unit | undefined)[]): CounterSource {
    const { main, perSecond } = this.#options;
    if (perSecond === null || !units.includes(Unit.SECOND)) return main;
    if (units.every((unit) => unit === Unit.SECOND)) return perSecond;
    throw createInvalidError(
      'limit: the name selects limits in both the main and the per-second Redis: select one by its path',
    );
  }

  async #readRows(
    { source, rules }: Listing,
    found: readonly DecodedKey[],
    isCurrentPeriod: boolean,
  ): Promise<UsageRow[]> {
    const listKinds = ({ rule }: DecodedKey): CounterKind[] => [
      ...(isCurrentPeriod ? (['used'] as const) : []),
      ...(rule.options.keptPeriods === undefined
        ? []
        : (['allowed', 'rejected', 'refunded'] as const)),
    ];
    const counts = await source.read(
      found.flatMap((key) =>
        listKinds(key).map((kind) => ({ ...key.period.counters[kind], suffix: key.suffix })),
      ),
    );
    const rows = new Map<string, UsageRow>();
    let next = 0;
    for (const key of found) {
      const values: Partial<Record<CounterKind, number>> = {};
      for (const kind of listKinds(key)) values[kind] = counts[next++] as number;
      const { refunded = 0, ...hits } = values;
      const { allowed = 0 } = hits;
      if (Object.values(hits).every((count) => count === 0)) continue;
      // In an ended period, the customer's `allowed` key produces the row, so the `rejected` key would duplicate it. In
      // the current period, the `rejected` key is needed, because the scan can miss a newly created `allowed` key.
      if (!isCurrentPeriod && key.kind === 'rejected' && allowed > 0) continue;
      if (allowed > 0) hits.allowed = Math.max(0, allowed - refunded);
      const { entries, period, suffix } = key;
      const row = { entries, periodStart: period.start, periodEnd: period.end, ...hits };
      rows.set(period.counters.used.scope + suffix, {
        ...row,
        ...this.#findLimitAndPlan(rules, key),
      });
    }
    return [...rows.values()];
  }

  #findLimitAndPlan(
    rules: DomainRules,
    { rule, entries, period, suffix }: DecodedKey,
  ): Pick<UsageRow, 'limit' | 'plan'> {
    const { overrides } = this.#options;
    const check = new Check();
    check.rule = rule;
    check.limit = rule.limit;
    check.key = period.counters.used.scope + suffix;
    overrides.find(rules.domain)?.applyLimits(check, rules, entries);
    const plan = overrides.customerLimits.get(rules.domain)?.find(entries)?.record.plan ?? '';
    return { limit: check.limit.capacity, plan };
  }
}
