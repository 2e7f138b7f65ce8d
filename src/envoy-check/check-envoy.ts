/** `weir check --envoy`: follows every route from its actions to the limits. The service never loads this folder. */
import type { CheckedLimits } from '../config/check-limits.ts';
import { formatRuleLimit } from '../core/rules/format-rule-limit.ts';
import { compileDomains } from '../limit-tests/compile-checked.ts';
import { formatEntries, hasContradiction, predictEntries, readStaticEntries } from './actions.ts';
import { DomainReach } from './domain-reach.ts';
import { type Chain, checkFilter, type RateLimitFilter, readFilter } from './filters.ts';
import { DUMP_ADVICE, type Finding, Findings } from './findings.ts';
import { Inventory } from './inventory.ts';
import { InputError, type Location, type Message } from './message.ts';
import { getStage, listRoutes, type Route, type Selection, selectItems } from './routes.ts';
import { type SentDescriptor, SentDescriptors } from './sent-descriptors.ts';
import { reportUnreachedLimits } from './unreached-limits.ts';
import { UnsentItems } from './unsent-items.ts';

export interface DescriptorReport {
  readonly domain: string;
  readonly descriptor: string;
  /** `apply_on_stream_done` */
  readonly afterResponse: boolean;
  /** The item has a `limit`, so Envoy may supply the limit. */
  readonly suppliesLimit: boolean;
  /** The first LIMITS_SHOWN_MAX of the `limitCount` limits that the descriptor can match. */
  readonly limits: readonly {
    readonly rule: string;
    readonly limit: string;
    readonly shadowMode: boolean;
  }[];
  readonly limitCount: number;
  /** The limits cover only the values that their rules list, so other requests have no limit. */
  readonly partial: boolean;
}

export interface RouteReport extends Location {
  /** For a patch, the name of its Kubernetes object. */
  readonly listener: string;
  readonly virtualHost: string;
  readonly route: string;
  readonly descriptors: readonly DescriptorReport[];
  /** The number of further descriptors, whose actions the check cannot interpret. */
  readonly unverified: number;
}

export interface EnvoyReport {
  readonly routes: readonly RouteReport[];
  readonly findings: readonly Finding[];
}

const LIMITS_SHOWN_MAX = 8;
/** Listeners share routes, and routes share items, so a small input can expand to a huge report. */
const ROUTES_AND_ITEMS_MAX = 1_000_000;

/** `limits` must have no errors, and `files` must not be empty. */
export function checkEnvoy(
  files: readonly { readonly file: string; readonly text: string }[],
  limits: CheckedLimits,
): EnvoyReport {
  const findings = new Findings();
  const parsed = limits.outcomes
    .filter(({ domains }) => domains.length > 0)
    .map(({ file }) => limits.parse(file));
  const domains = new Map(
    [...compileDomains(parsed)].map(([name, { rules }]) => [name, new DomainReach(rules)]),
  );
  try {
    const inventory = new Inventory(findings);
    for (const { file, text } of files) inventory.addFile(file, text);
    const walk = new RouteWalk(new SentDescriptors(domains, findings), findings);
    for (const chain of inventory.listChains()) walk.addChain(chain);
    if (walk.finish(inventory)) {
      for (const [name, reach] of domains)
        reportUnreachedLimits(
          reach,
          parsed.filter(({ domain }) => domain === name),
          limits,
          findings,
        );
    } else {
      const location = { file: files[0]?.file ?? '', line: 1, column: 1 };
      findings.add(
        'no-filter',
        { location },
        `found no rate limit filter on a listener. Without one, nothing is limited: add envoy.filters.http.ratelimit, unless the input is incomplete. ${DUMP_ADVICE}`,
      );
    }
    return { routes: walk.routes, findings: findings.list() };
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    findings.add('unreadable', error, `cannot check the Envoy configuration: ${error.message}`);
    return { routes: [], findings: findings.list() };
  }
}

class RouteWalk {
  readonly routes: RouteReport[] = [];
  readonly #findings: Findings;
  readonly #sent: SentDescriptors;
  readonly #unsent: UnsentItems;
  readonly #filterConfigs = new Set<Message>();
  /** One patch often applies to several listeners, which would repeat its rows. */
  readonly #patchRows = new Set<string>();
  #size = 0;

  constructor(sent: SentDescriptors, findings: Findings) {
    this.#findings = findings;
    this.#sent = sent;
    this.#unsent = new UnsentItems(findings);
  }

  addChain(chain: Chain): void {
    const { routeConfig, manager } = chain;
    const filters = chain.filters.flatMap((filter) => readFilter(filter) ?? []);
    for (const filter of filters) {
      this.#filterConfigs.add(filter.config);
      checkFilter(filter, chain, this.#findings);
      if (routeConfig === undefined) this.#addNetworkFilter(filter, chain);
    }
    if (routeConfig === undefined) return;
    if (manager !== undefined && filters.length === 0)
      this.#findings.add(
        'evasion',
        manager,
        'this listener has no rate limit filter, so its requests are not limited. If it serves clients, add the filter',
      );
    for (const host of routeConfig.getList('virtual_hosts')) {
      if (host.has('matcher'))
        this.#findings.add(
          'unverified',
          host,
          'cannot verify the routes of a matcher tree. Test their limits with requests',
        );
      if (host.getList('routes').length === 0) this.#unsent.addEmptyHost(host);
      for (const route of listRoutes(routeConfig, host)) this.#addRoute(route, filters, chain);
    }
  }

  #addNetworkFilter(filter: RateLimitFilter, chain: Chain): void {
    const { config } = filter;
    const common = { filter, domain: config.getText('domain'), domainSource: config };
    const descriptors = config
      .getList('descriptors')
      .map((item) => this.#describe({ ...common, item, entries: readStaticEntries(item) }, chain));
    this.routes.push({
      ...config.location,
      listener: chain.name,
      virtualHost: '',
      route: '(connections)',
      descriptors,
      unverified: 0,
    });
  }

  #addRoute(route: Route, filters: readonly RateLimitFilter[], chain: Chain): void {
    const { location } = route.route;
    const items: Message[] = [];
    const sent: SentDescriptor[] = [];
    for (const filter of filters) {
      const selection = selectItems(filter, route);
      const { domainSource } = selection;
      for (const item of selection.items) {
        items.push(item);
        const entries = predictEntries(item, route.cluster, this.#findings);
        this.#checkItem(item, selection);
        if (entries !== null)
          sent.push({
            item,
            filter,
            domain: domainSource.getText('domain'),
            domainSource,
            entries,
          });
      }
    }
    this.#size += 1 + Math.max(items.length, this.#unsent.addRoute(route, filters, new Set(items)));
    if (this.#size > ROUTES_AND_ITEMS_MAX)
      throw new InputError(
        location,
        `the listeners have more than ${ROUTES_AND_ITEMS_MAX} routes and descriptors: check fewer listeners at a time`,
      );
    this.#sent.checkRequest(route.route, sent);
    const row = {
      listener: chain.name,
      virtualHost: route.host.getText('name'),
      route: route.name,
      descriptors: sent.map((descriptor) => this.#describe(descriptor, chain)),
      unverified: items.length - sent.length,
    };
    if (chain.manager === undefined) {
      if (this.#patchRows.has(JSON.stringify(row))) return;
      this.#patchRows.add(JSON.stringify(row));
    }
    this.routes.push({ ...location, ...row });
  }

  #checkItem(item: Message, { isPlain }: Selection): void {
    if (isPlain && item.has('hits_addend'))
      this.#findings.add(
        'cost-ignored',
        item,
        'Envoy ignores hits_addend in this list, so every request costs 1. Move the whole list to typed_per_filter_config',
      );
    if (!isPlain && getStage(item) !== 0)
      this.#findings.add(
        'invalid',
        item,
        'Envoy rejects a configuration that has a stage in this list. Remove stage',
      );
    if (hasContradiction(item))
      this.#findings.add(
        'never-sent',
        item,
        'this item both requires and forbids the same headers, so it limits nothing. Give each condition its own item',
      );
  }

  #describe(sent: SentDescriptor, { manager }: Chain): DescriptorReport {
    const { rules, isPartial } = this.#sent.match(sent, manager);
    return {
      domain: sent.domain,
      descriptor: formatEntries(sent.entries),
      afterResponse: sent.item.isTrue('apply_on_stream_done'),
      suppliesLimit: sent.item.has('limit'),
      limits: rules.slice(0, LIMITS_SHOWN_MAX).map((rule) => ({
        rule: rule.path,
        limit: rule.unlimited ? 'unlimited' : formatRuleLimit(rule),
        shadowMode: rule.shadowMode,
      })),
      limitCount: rules.length,
      partial: isPartial,
    };
  }

  /** Reports what depends on all routes. Returns false if no chain has a rate limit filter. */
  finish(inventory: Inventory): boolean {
    for (const config of inventory.filterConfigs) {
      if (!this.#filterConfigs.has(config))
        this.#findings.add(
          'unverified',
          config,
          "cannot verify a rate limit filter that is not directly in a listener's list of filters. Test its limits with requests",
        );
    }
    if (this.#filterConfigs.size === 0) return false;
    this.#sent.report(inventory.localKeys);
    this.#unsent.report(inventory, this.#sent.texts);
    return true;
  }
}
