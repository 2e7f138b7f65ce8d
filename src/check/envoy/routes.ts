/** Envoy's rules for which `rate_limits` a route sends. test/check/envoy/prediction.system.test.ts compares them with Envoy. */
import type { RateLimitFilter } from './filters.ts';
import { Message } from './message.ts';

/** A route, or one of its weighted clusters. */
export interface Route {
  readonly name: string;
  readonly route: Message;
  readonly host: Message;
  /** '' if the configuration doesn't determine the cluster. */
  readonly cluster: string;
  /** The `typed_per_filter_config` maps that apply, most specific first. */
  readonly overrides: readonly Message[];
  /** An earlier route that matches all of this route's requests. */
  readonly shadowedBy: Message | undefined;
}

export function* listRoutes(config: Message, host: Message): Generator<Route> {
  const prefixes = new EarlierPrefixes();
  for (const route of host.getList('routes')) {
    const match = route.getChild('match') ?? route.derive({});
    const path =
      match.getText('prefix') || match.getText('path') || match.getText('path_separated_prefix');
    // Header and query matchers can hold secrets, so they are not part of the name.
    const name =
      route.getText('name') ||
      path ||
      match.getChild('safe_regex')?.getText('regex') ||
      `line ${route.location.line}`;
    const shadowedBy = prefixes.findAndAdd(match, path || '/');
    const action = route.getChild('route');
    for (const weighted of action?.getChild('weighted_clusters')?.getList('clusters') ?? [
      undefined,
    ]) {
      const cluster = weighted?.getText('name') ?? action?.getText('cluster') ?? '';
      const overrides = [weighted, route, host, config].flatMap(
        (level) => level?.getChild('typed_per_filter_config') ?? [],
      );
      yield {
        name: weighted ? `${name} to ${cluster}` : name,
        route,
        host,
        cluster,
        overrides,
        shadowedBy,
      };
    }
  }
}

/** The matchers of a virtual host that have a prefix and no other condition. */
class EarlierPrefixes {
  readonly #exactCase = new Map<string, Message>();
  readonly #anyCase = new Map<string, Message>();
  readonly #lengths = new Set<number>();

  findAndAdd(match: Message, path: string): Message | undefined {
    if (match.has('connect_matcher')) return undefined;
    const ignoresCase = match.isFalse('case_sensitive');
    for (const length of this.#lengths) {
      const start = path.slice(0, length);
      const earlier =
        this.#anyCase.get(start.toLowerCase()) ??
        (ignoresCase ? undefined : this.#exactCase.get(start));
      if (earlier !== undefined) return earlier;
    }
    if (
      match.has('prefix') &&
      Object.keys(match.fields).length === (match.has('case_sensitive') ? 2 : 1)
    ) {
      this.#lengths.add(path.length);
      if (ignoresCase || path === '/') this.#anyCase.set(path.toLowerCase(), match);
      else this.#exactCase.set(path, match);
    }
    return undefined;
  }
}

export interface Selection {
  /** The filter's configuration, or the override that sets the domain. */
  readonly domainSource: Message;
  readonly items: readonly Message[];
  /** The items come from a route's or virtual host's own `rate_limits`, where Envoy ignores `hits_addend`. */
  readonly isPlain: boolean;
  readonly isDisabled: boolean;
}

const unwrap = (override: Message): Message => override.getChild('config') ?? override;
export const getStage = (message: Message): number => Number(message.getText('stage'));

/** Envoy reads only the most specific override, and then takes the first list that isn't empty. */
export function selectItems({ name, config, ...filter }: RateLimitFilter, route: Route): Selection {
  const overrides = route.overrides
    .map(({ fields }) => fields[name])
    .filter((value) => value instanceof Message);
  const isDisabled = overrides[0]?.isTrue('disabled') ?? filter.isDisabled;
  // A FilterConfig without a configuration only turns the filter on or off.
  const override = overrides
    .filter((candidate) => !candidate.isTrue('disabled'))
    .map(unwrap)
    .find(({ fields, type }) => Object.keys(fields).length > 0 && !type.endsWith('.FilterConfig'));
  const domainSource = override?.getText('domain') ? override : config;
  const action = route.route.getChild('route');
  if (isDisabled || action === undefined || route.shadowedBy !== undefined)
    return { domainSource, items: [], isPlain: false, isDisabled };
  for (const items of [override?.getList('rate_limits') ?? [], config.getList('rate_limits')])
    if (items.length > 0) return { domainSource, items, isPlain: false, isDisabled };

  const own = action.getList('rate_limits');
  const mode = action.isTrue('include_vh_rate_limits')
    ? 'INCLUDE'
    : (override?.getText('vh_rate_limits') ?? '');
  const includesHost =
    /^(?:INCLUDE|1)$/i.test(mode) || (own.length === 0 && !/^(?:IGNORE|2)$/i.test(mode));
  const items = [...own, ...(includesHost ? route.host.getList('rate_limits') : [])];
  return {
    domainSource,
    items: items.filter((item) => getStage(item) === getStage(config)),
    isPlain: true,
    isDisabled,
  };
}

export interface Candidate {
  readonly item: Message;
  /** The name of the filter that the item is meant for, or null if the item is in a plain list. */
  readonly filterName: string | null;
}

function toCandidates(owner: Message | undefined, filterName: string | null): Candidate[] {
  return owner?.getList('rate_limits').map((item) => ({ item, filterName })) ?? [];
}

/** Lists every item that the configuration's author could expect the route to send. */
export function listCandidates(
  { route, host, overrides }: Pick<Route, 'route' | 'host' | 'overrides'>,
  filters: readonly RateLimitFilter[],
): Candidate[] {
  return [
    ...overrides
      .flatMap(({ fields }) => Object.entries(fields))
      .flatMap(([name, value]) =>
        value instanceof Message ? toCandidates(unwrap(value), name) : [],
      ),
    ...filters.flatMap(({ name, config }) => toCandidates(config, name)),
    ...toCandidates(route.getChild('route'), null),
    ...toCandidates(host, null),
  ];
}
