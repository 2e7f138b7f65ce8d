/**
 * Finds Envoy's resources in the input. They are recognized by their fields, because bootstraps, dumps, xDS files,
 * istioctl and egctl all wrap them differently.
 */
import { readConfigMaps } from '../../config/files/config-maps.ts';
import { indexLines, normalizeLineBreaks } from '../../config/yaml/yaml-text.ts';
import { type Chain, type Clusters, FILTER_TYPE, readFilter } from './filters.ts';
import { DUMP_ADVICE, DUMP_COMMANDS, type Findings } from './findings.ts';
import { checkIstioPatches } from './istio-selectors.ts';
import { isIstioListener, reportSelfCalls } from './istio-sidecars.ts';
import { InputError, type Locate, type Location, Message, type Value } from './message.ts';
import { NamedResources, type Place, toPlace } from './named-resources.ts';
import { parseDocuments } from './parse-documents.ts';
import { buildPatchChains, type Patch } from './patch-chains.ts';
import { readEnvoyFilter, readPatchPolicy } from './read-patches.ts';
import { changesRateLimiting, mentionsRateLimiting } from './relevance.ts';

/** The resources that can refer to each other by name. */
class Scope {
  readonly listeners = new Map<Message, Place>();
  readonly places = new Set<Place>();
  readonly routeConfigs: NamedResources;
  readonly discoveredFilters: NamedResources;
  readonly clusters: NamedResources;
  /** A cluster is certainly missing only if the input shows both kinds of clusters. */
  knowsStaticClusters = false;
  knowsDynamicClusters = false;

  constructor(findings: Findings) {
    this.routeConfigs = new NamedResources(this.places, findings);
    this.discoveredFilters = new NamedResources(this.places, findings);
    this.clusters = new NamedResources(this.places, findings);
  }
}

/** These parts of a dump repeat other parts, or serve no traffic. */
const SKIPPED_FIELD =
  /^(?:bootstrap|static_?route_?configs|(?:warming|draining|error)_?state|dynamic_?warming_?\w+)$/i;
const ENVOY_TEXT = /\b(?:static_?resources|filter_?chains|virtual_?hosts|load_?assignment)"?:/i;
/** A rate limit filter inside another filter, or one that arrives through ECDS. */
const HIDDEN_FILTER = /\.http\.ratelimit\.v3\.RateLimit"/;
const CLUSTER_FIELDS = [
  'connect_timeout',
  'load_assignment',
  'eds_cluster_config',
  'cluster_type',
  'lb_policy',
];
/** The API groups of control planes that generate rate limit actions from their own resources. */
const GATEWAY_GROUP =
  /envoyproxy\.io|projectcontour\.io|getambassador\.io|kgateway\.dev|solo\.io|kuadrant\.io|cilium\.io/;

export interface EnvoyFile {
  readonly file: string;
  readonly text: string;
  /** The file was found in a directory, so it may be of any other kind. */
  readonly isOptional?: boolean;
}

const NOTHING_FOUND = `no Envoy listener, route, cluster, EnvoyFilter or EnvoyPatchPolicy. ${DUMP_ADVICE}`;

export class Inventory {
  /** Every rate limit filter's configuration and `rate_limits` item, wherever it is, so that none is overlooked. */
  readonly filterConfigs: Message[] = [];
  readonly items: Message[] = [];
  /** The key sequences that the local rate limit filter expects. That filter reads the routes' lists too. */
  readonly localKeys = new Set<string>();
  readonly #findings: Findings;
  /** Holds the resources that are not part of a whole proxy's configuration. They may span files. */
  readonly #shared: Scope;
  readonly #scopes: Scope[];
  readonly #patches: Patch[] = [];
  readonly #objects = new Map<string, Message[]>();
  /** The place of the text that is being read. */
  #place: Place = [];
  #resourceCount = 0;
  #objectCount = 0;
  /** Envoy Gateway adds a rate limit filter for a policy in the input. */
  hasGlobalPolicy = false;

  constructor(findings: Findings) {
    this.#findings = findings;
    this.#shared = new Scope(findings);
    this.#scopes = [this.#shared];
  }

  /** Throws an InputError if there is nothing to check, or if a file that the user named cannot be interpreted. */
  addFiles(files: readonly EnvoyFile[]): void {
    for (const { file, text, isOptional } of files) {
      try {
        this.#addFile(file, text, isOptional === true);
      } catch (error) {
        if (!isOptional || !(error instanceof InputError)) throw error;
        if (mentionsRateLimiting(text))
          this.#findings.add('unverified', error, `cannot verify this file: ${error.message}`);
      }
    }
    if (this.#resourceCount === 0)
      throw new InputError(
        { file: files[0]?.file ?? '', line: 1, column: 1 },
        `the input has ${NOTHING_FOUND}`,
      );
    for (const [kind, command] of [
      ['EnvoyFilter', DUMP_COMMANDS.istio],
      ['EnvoyPatchPolicy', DUMP_COMMANDS.envoyGateway],
    ] as const) {
      const first = this.#objects.get(kind)?.find(changesRateLimiting);
      const message = `cannot verify what the patches select, or the clusters that the gateway generates. A patch that selects nothing limits nothing. After deploying, check the output of: ${command}`;
      if (first !== undefined) this.#findings.add('assumed', first, message);
    }
    checkIstioPatches(this.#objects, this.#findings);
    reportSelfCalls(this.#objects, this.#findings);
  }

  #addFile(file: string, text: string, isOptional: boolean): void {
    const countBefore = this.#resourceCount + this.#objectCount;
    this.#place = toPlace(file);
    this.#addText(normalizeLineBreaks(text), (position) => ({ file, ...position }));
    const hasConfigMap =
      (!isOptional || ENVOY_TEXT.test(text)) && /\bkind"?: *["']?ConfigMap\b/.test(text);
    const { entries = [], problem } = hasConfigMap ? readConfigMaps(file, text) : {};
    if (problem !== undefined && problem.line > 0)
      throw new InputError({ file, line: problem.line, column: problem.column }, problem.message);
    if (problem !== undefined)
      this.#findings.add(
        'unverified',
        { location: { file, line: 1, column: 1 } },
        `cannot verify the ConfigMaps, because ${problem.message}`,
      );
    for (const entry of entries) {
      if (!ENVOY_TEXT.test(entry.text) || entry.key.endsWith('.md')) continue;
      this.#place = [...toPlace(file), String(entry.configMap.range?.[0]), entry.key];
      if (/\.(?:sh|tm?pl)$/.test(entry.key))
        this.#findings.add(
          'unverified',
          { location: entry.relocate({ line: 0, column: 0 }) },
          `cannot verify the configuration that '${entry.key}' generates. ${DUMP_ADVICE}`,
        );
      else this.#addText(entry.text, entry.relocate);
    }
    if (!isOptional && this.#resourceCount + this.#objectCount === countBefore)
      throw new InputError({ file, line: 1, column: 1 }, `the file has ${NOTHING_FOUND}`);
  }

  #addText(text: string, relocate: (position: Omit<Location, 'file'>) => Location): void {
    let lines: ReturnType<typeof indexLines> | undefined;
    const locate: Locate = (offset) => {
      lines ??= indexLines(text);
      const { line, col } = lines.linePos(offset);
      return relocate({ line, column: col });
    };
    this.#visit(parseDocuments(text, locate), this.#shared);
  }

  #visit(value: Value, outer: Scope): void {
    if (Array.isArray(value)) for (const item of value) this.#visit(item, outer);
    if (!(value instanceof Message)) return;
    if (value.has('kind')) {
      this.#addObject(value);
      return;
    }
    if (this.#addResource(value, outer)) {
      this.#resourceCount++;
      this.#collect(value);
      return;
    }
    const isProxy =
      value.has('configs') || (value.has('static_resources') && !value.has('dynamic_resources'));
    const scope = isProxy ? new Scope(this.#findings) : outer;
    if (isProxy) this.#scopes.push(scope);
    const { knowsDynamicClusters } = scope;
    scope.knowsStaticClusters ||= isProxy;
    for (const [name, child] of Object.entries(value.fields))
      if (!SKIPPED_FIELD.test(name)) this.#visit(child, scope);
    if (value.has('static_resources') || value.has('dynamic_resources')) {
      this.#resourceCount++;
      scope.knowsStaticClusters = true;
      scope.knowsDynamicClusters =
        knowsDynamicClusters || value.getChild('dynamic_resources', 'cds_config') === undefined;
    }
    if (value.has('error_state'))
      this.#findings.add(
        'unverified',
        value,
        'Envoy rejected the latest version of this resource, so that version does not apply. See error_state.details',
      );
  }

  #addResource(resource: Message, scope: Scope): boolean {
    const name = resource.getText('name');
    if (resource.has('filter_chains') || resource.has('default_filter_chain')) {
      scope.listeners.set(resource, this.#place);
      scope.places.add(this.#place);
    } else if (resource.has('virtual_hosts') || resource.type.endsWith('.RouteConfiguration'))
      scope.routeConfigs.add(resource, this.#place);
    else if (resource.type.endsWith('.TypedExtensionConfig'))
      scope.discoveredFilters.add(resource, this.#place);
    else if (name !== '' && CLUSTER_FIELDS.some((field) => resource.has(field))) {
      scope.clusters.add(resource, this.#place);
      scope.knowsDynamicClusters = true;
    } else return false;
    return true;
  }

  #addObject(object: Message): void {
    const kind = object.getText('kind');
    this.#objectCount++;
    this.#objects.getOrInsertComputed(kind, () => []).push(object);
    if (kind.endsWith('List')) this.#visit(object.get('items'), this.#shared);
    else if (kind === 'EnvoyFilter' || kind === 'EnvoyPatchPolicy') {
      this.#resourceCount++;
      const read = kind === 'EnvoyFilter' ? readEnvoyFilter : readPatchPolicy;
      for (const patch of read(object, this.#findings)) {
        this.#patches.push(patch);
        this.#collect(patch.value);
      }
    } else if (kind === 'BackendTrafficPolicy') this.#addPolicy(object);
    else if (
      GATEWAY_GROUP.test(object.getText('api_version')) &&
      (/rate_?limit/i.test(kind) ||
        /\["\w*rate_?limit\w*",/i.test(JSON.stringify(object.get('spec'))))
    ) {
      this.#resourceCount++;
      this.#findings.add(
        'unverified',
        object,
        `cannot verify the descriptors that a gateway generates from this ${kind}. ${DUMP_ADVICE}`,
      );
    }
  }

  #addPolicy(policy: Message): void {
    const limits = policy.getChild('spec', 'rate_limit');
    if (limits === undefined) return;
    this.#resourceCount++;
    this.hasGlobalPolicy ||= limits.has('global');
    this.#findings.add(
      'assumed',
      policy,
      limits.has('global')
        ? 'Envoy Gateway generates both the descriptors and the limits of a BackendTrafficPolicy, so it needs no limits file and there is nothing to compare. Check that its status is Accepted, and exceed its limit: docs/getting-started/envoy-gateway.md'
        : 'each Envoy enforces this local limit by itself, without calling Weir. For a shared limit, use rateLimit.global',
    );
  }

  #collect(value: Value): void {
    if (Array.isArray(value)) for (const item of value) this.#collect(item);
    if (!(value instanceof Message)) return;
    if (value.type.endsWith('.LocalRateLimit')) {
      for (const descriptor of value.getList('descriptors'))
        this.localKeys.add(
          descriptor
            .getList('entries')
            .map((entry) => entry.getText('key'))
            .join(),
        );
      return;
    }
    if (FILTER_TYPE.test(value.type)) this.filterConfigs.push(value);
    for (const [name, child] of Object.entries(value.fields)) {
      if (name === 'rate_limits' || name === 'rateLimits')
        for (const item of value.getList('rate_limits')) this.items.push(item);
      else if (name !== 'metadata') this.#collect(child);
    }
  }

  *listChains(): Generator<Chain> {
    for (const scope of this.#scopes)
      for (const [listener, place] of scope.listeners)
        yield* this.#readListener(listener, place, scope);
    yield* buildPatchChains(this.#patches, this.#objects, this.#findings);
  }

  /** A filter inside another one is reported later, from `filterConfigs`. */
  #hasHiddenFilter(filters: readonly Message[]): boolean {
    const hidden = filters.filter(
      (filter) => readFilter(filter) === null && HIDDEN_FILTER.test(JSON.stringify(filter)),
    );
    for (const filter of hidden.filter((own) => !own.has('typed_config')))
      this.#findings.add(
        'unverified',
        filter,
        `cannot verify a rate limit filter whose configuration is not in the input. ${DUMP_ADVICE}`,
      );
    return hidden.length > 0;
  }

  /** `routesName` is set if other proxies in the input may use the name too. */
  #findRoutes(
    manager: Message,
    place: Place,
    scope: Scope,
  ): { configs: readonly Message[]; routesName?: string } {
    const rds = manager.getChild('rds');
    if (rds === undefined) return { configs: manager.getList('route_config') };
    const routesName = rds.getText('route_config_name');
    const own = scope === this.#shared ? [] : scope.routeConfigs.find(routesName, place, rds);
    if (own.length > 0) return { configs: own };
    const configs = this.#shared.routeConfigs.find(routesName, place, rds);
    return configs.length > 0 ? { configs, routesName } : { configs };
  }

  *#readListener(listener: Message, place: Place, scope: Scope): Generator<Chain> {
    const clusters: Clusters = {
      find: (cluster, reference) => scope.clusters.find(cluster, place, reference),
      isComplete: scope.knowsStaticClusters && scope.knowsDynamicClusters,
    };
    const port = listener.getChild('address', 'socket_address')?.getText('port_value');
    const name = listener.getText('name') || `port ${port ?? 'unknown'}`;
    const common = { kind: 'Listener', name, clusters } as const;
    const chains = [
      ...listener.getList('filter_chains'),
      ...listener.getList('default_filter_chain'),
    ];
    for (const filter of chains.flatMap((chain) => chain.getList('filters'))) {
      if (readFilter(filter) !== null) yield { ...common, filters: [filter] };
      const manager = filter.getChild('typed_config') ?? filter.getChild('config');
      if (manager?.has('http_filters') !== true || isIstioListener(listener, manager)) continue;
      const filters = manager.getList('http_filters').map((own) => {
        const discovered =
          own.has('config_discovery') &&
          scope.discoveredFilters.find(own.getText('name'), place, own)[0];
        return discovered ? own.derive({ ...own.fields, ...discovered.fields }) : own;
      });
      const { configs, routesName } = this.#findRoutes(manager, place, scope);
      if (manager.has('scoped_routes') || configs.some((config) => config.has('vhds')))
        this.#findings.add(
          'unverified',
          manager,
          'cannot verify scoped or on-demand routes. Test their limits with requests',
        );
      else if (configs.length === 0 && filters.some(readFilter))
        this.#findings.add(
          'unverified',
          manager,
          `cannot verify the routes of the listener '${name}', which are not in the input. ${DUMP_ADVICE}`,
        );
      const hasHiddenFilter = this.#hasHiddenFilter(filters);
      for (const routeConfig of configs.length > 0 ? configs : [manager.derive({})])
        yield {
          ...common,
          manager,
          filters,
          routeConfig,
          routesName,
          hasHiddenFilter,
        };
    }
  }
}
