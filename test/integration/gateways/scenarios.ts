/**
 * Builds the input of each recording from the shipped manifests, the guides and the recipes, as a user who follows them
 * would. A recording holds the digest of its input, so a change to any of those files requires a new recording.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { parse, parseAllDocuments } from 'yaml';
import { LOCAL_JWKS } from '../../support/clients/jwt.ts';
import { appendItems, editLists } from '../../support/docs/combine-recipes.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { ADDRESS_FILTER, parseRecipeConfig } from '../../support/servers/envoy-listeners.ts';

/** An object with a third-party schema. */
export type Resource = ReturnType<typeof parse>;
export type Gateway = 'istio' | 'envoy-gateway';

export interface Scenario {
  readonly gateway: Gateway;
  /** The recorder's arguments: one list of YAML documents for each file. */
  readonly files: readonly (readonly Resource[])[];
}

export const readProjectFile = (path: string): string =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

export function readObjects(path: string): Resource[] {
  return parseAllDocuments(readProjectFile(path))
    .map((document): Resource => document.toJS())
    .flatMap((object): Resource[] => object.items ?? [object]);
}

const readInput = (name: string): Resource[] =>
  readObjects(`test/integration/gateways/inputs/${name}.yaml`);

/** Returns the code block of a gateway's guide that contains `text`. */
export function findGuideBlock(gateway: Gateway, text: string): string {
  const page = readProjectFile(`docs/getting-started/${gateway}.md`);
  const block = [...page.matchAll(/^ *```\w+\n([^]*?)^ *```$/gm)].find(([all]) =>
    all.includes(text),
  );
  if (block?.[1] === undefined) throw new Error(`the ${gateway} guide has no block with ${text}`);
  return block[1];
}

const parseGuideBlock = (gateway: Gateway, text: string): Resource =>
  parse(findGuideBlock(gateway, text));

/** The recipe of each limited path. The guides show the patches for /login and /upload. */
export const ROUTE_RECIPES = {
  login: 'Limit logins per address',
  signin: 'Limit failed logins',
  upload: 'Concurrency limit',
};

export function readRecipe(title: string) {
  const { envoy, limits } = findRecipe(title);
  const { routes, http_filters: filters = [], ...lists } = parseRecipeConfig(envoy);
  const rateLimits: Resource[] =
    lists.rate_limits ??
    lists[ADDRESS_FILTER] ??
    Object.values<Resource>(routes[0].typed_per_filter_config)[0].rate_limits;
  return { filters, rateLimits, descriptors: parse(limits).descriptors };
}

const replaceText = (value: Resource, old: string, text: string): Resource =>
  JSON.parse(JSON.stringify(value).replaceAll(old, text));

/** Copies the guide's patch of the route `upload` to another route, without the patches that add filters. */
function copyRoutePatch(gateway: Gateway, route: string): Resource {
  const block = replaceText(parseGuideBlock(gateway, 'weir_place'), 'upload', route);
  if (gateway === 'istio') return block.at(-1);
  block.spec.jsonPatches = block.spec.jsonPatches.filter(
    ({ type }: Resource) => !type.endsWith('Listener'),
  );
  return block;
}

/** Returns a patch that gives a route a recipe's items for the address filter. */
export function buildAddressPatch(gateway: Gateway, route: string, title: string): Resource {
  const patch = editLists(copyRoutePatch(gateway, route), () => readRecipe(title).rateLimits);
  return gateway === 'istio'
    ? replaceText(patch, 'http.ratelimit"', 'http.ratelimit/address"')
    : replaceText(patch, '~1weir', '~1address');
}

const MANIFESTS = {
  istio: 'k8s/gateways/istio.yaml',
  'envoy-gateway': 'k8s/gateways/envoy-gateway-patch.yaml',
};

export function readShippedLimits(gateway: Gateway): Resource {
  const { data } = readObjects(MANIFESTS[gateway]).find(({ kind }) => kind === 'ConfigMap');
  return parse(data[`${gateway}.yaml`]);
}

export const readShippedPatches = (gateway: Gateway): Resource[] =>
  readObjects(MANIFESTS[gateway]).filter(({ kind }) => kind !== 'ConfigMap');

/** Returns the limits file in a gateway's manifest, with the descriptors of the recipes added. */
export function buildLimits(gateway: Gateway): Resource {
  const limits = readShippedLimits(gateway);
  for (const title of Object.values(ROUTE_RECIPES))
    limits.descriptors.push(...readRecipe(title).descriptors);
  return limits;
}

export const readIstioAddressPatches = (): Resource[] =>
  parse(readProjectFile('k8s/gateways/istio-address-patches.yaml'));

function addRoutePatches(shipped: Resource[]): Resource[] {
  return [
    ...shipped,
    ...parseGuideBlock('istio', 'CorsPolicy'),
    ...parseGuideBlock('istio', 'weir_place'),
    ...readIstioAddressPatches(),
    buildAddressPatch('istio', 'signin.page', ROUTE_RECIPES.signin),
  ];
}

/**
 * Returns the guide's authentication with the test's keys. It responds with 401 to a wrong token, and lets requests without
 * a token pass. Unless it sets `x-user-id`, the client's own header counts.
 */
function buildAuthentication(gateway: Gateway, { setsUser = false } = {}): Resource {
  const policy = parseGuideBlock(gateway, 'claim: sub');
  const { spec } = policy;
  const inline = LOCAL_JWKS.inline_string;
  if (gateway === 'istio') {
    const [{ jwksUri: _, outputClaimToHeaders, ...rule }] = spec.jwtRules;
    spec.jwtRules = [{ ...rule, jwks: inline, ...(setsUser && { outputClaimToHeaders }) }];
  } else {
    const [{ remoteJWKS: _, claimToHeaders, ...provider }] = spec.jwt.providers;
    const localJWKS = { type: 'Inline', inline };
    spec.jwt = {
      optional: true,
      providers: [{ ...provider, localJWKS, ...(setsUser && { claimToHeaders }) }],
    };
  }
  return policy;
}

/** The Lua source stays a placeholder until the replay, so that editing it needs no new recording. */
function addTokenPatches(shipped: Resource[]): Resource[] {
  const kept = shipped.filter(({ applyTo }) => applyTo !== 'VIRTUAL_HOST');
  return [...kept, ...parse(readProjectFile('k8s/gateways/istio-token-patches.yaml'))];
}

/** Returns the annotation in istio-values.yaml, as the guide leaves it for limits per address. */
export function buildProxyConfig(): string {
  const [{ podAnnotations }] = readObjects('k8s/gateways/istio-values.yaml');
  return podAnnotations['proxy.istio.io/config'].replace('# gatewayTopology', 'gatewayTopology');
}

function buildIstioScenario(
  editPatches: (shipped: Resource[]) => Resource[],
  { routes = [] as Resource[], meshConfig = {}, setsUser = false } = {},
): Scenario {
  const site = readInput('istio-site');
  site.find(({ kind }) => kind === 'VirtualService').spec.http.unshift(...routes);
  const objects = readShippedPatches('istio');
  const { spec } = objects.find(({ kind }) => kind === 'EnvoyFilter');
  spec.configPatches = editPatches(spec.configPatches);
  // The recorder's gateway has no pod to annotate, so it gets this setting from the mesh's defaults.
  const { gatewayTopology } = parse(buildProxyConfig());
  const mesh = {
    enableAutoMtls: false,
    ...parseGuideBlock('istio', 'pathNormalization'),
    ...meshConfig,
    defaultConfig: { gatewayTopology },
  };
  return {
    gateway: 'istio',
    files: [
      [mesh],
      readInput('weir-service'),
      [...site, buildAuthentication('istio', { setsUser }), ...objects],
    ],
  };
}

function buildIstioRouteScenario(): Scenario {
  const [upload] = parseGuideBlock('istio', 'ignoreUriCase').http;
  upload.headers = { request: { set: { 'x-tenant-id': 'upstream-key' } } };
  return buildIstioScenario(addRoutePatches, { routes: [upload] });
}

const addCombinedApi = (config: Resource): Resource =>
  editLists(config, (own) => appendItems(own, readRecipe('Combine recipes').rateLimits));

/** The combined API, with users from tokens, an access log, and a route without limits. */
function buildIstioListScenario(): Scenario {
  const { http } = parseGuideBlock('istio', 'ignoreUriCase');
  return buildIstioScenario(
    (shipped) => [...addCombinedApi(shipped), ...parseGuideBlock('istio', 'disabled: true')],
    {
      routes: replaceText(replaceText(http, '/upload', '/static/'), 'upload', 'static'),
      meshConfig: parseGuideBlock('istio', 'accessLogFile'),
      setsUser: true,
    },
  );
}

const THREE_MATCHES = ['/cart', '/checkout', '/'];

function buildRoute(name: string, paths = [`/${name}`]): Resource {
  const backend = { group: 'gateway.envoyproxy.io', kind: 'Backend', name: 'application' };
  return {
    apiVersion: 'gateway.networking.k8s.io/v1',
    kind: 'HTTPRoute',
    metadata: { name, namespace: 'default' },
    spec: {
      parentRefs: [{ name: 'eg' }],
      rules: [
        {
          matches: paths.map((value) => ({ path: { type: 'PathPrefix', value } })),
          backendRefs: [backend],
        },
      ],
    },
  };
}

function buildSite(routes: readonly Resource[], shopPaths = THREE_MATCHES): Resource[] {
  const encode = (name: string): string => btoa(readProjectFile(`test/protocol/tls/${name}.pem`));
  const certificate = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'site', namespace: 'default' },
    type: 'kubernetes.io/tls',
    data: { 'tls.crt': encode('server'), 'tls.key': encode('server.key') },
  };
  const clientAddress = parseGuideBlock('envoy-gateway', 'ClientTrafficPolicy');
  const site = [...readInput('envoy-gateway-site'), certificate, clientAddress];
  return [...site, buildRoute('shop', shopPaths), ...routes];
}

const CHART_CONFIG = {
  apiVersion: 'gateway.envoyproxy.io/v1alpha1',
  kind: 'EnvoyGateway',
  gateway: { controllerName: 'gateway.envoyproxy.io/gatewayclass-controller' },
  provider: { type: 'Kubernetes' },
};

/** Like Helm, merges maps and replaces everything else. */
function mergeValues(base: Resource, added: Resource): Resource {
  if (base?.constructor !== Object || added?.constructor !== Object) return added;
  const merged = Object.keys(added).map((key) => [key, mergeValues(base[key], added[key])]);
  return { ...base, ...Object.fromEntries(merged) };
}

const PATCH_CONFIG = { ...CHART_CONFIG, extensionApis: { enableEnvoyPatchPolicy: true } };

function buildPatchScenario(nameScheme: 1 | 2): Scenario {
  const config: Resource = { ...PATCH_CONFIG };
  const upload = parseGuideBlock('envoy-gateway', 'name: weir-upload');
  const [login] = readObjects('k8s/gateways/envoy-gateway-address-patches.yaml');
  const signin = buildAddressPatch('envoy-gateway', 'signin', ROUTE_RECIPES.signin);
  if (nameScheme === 2) {
    config.runtimeFlags = { enabled: ['XDSNameSchemeV2'] };
    for (const { spec } of [upload, login, signin])
      for (const patch of spec.jsonPatches) {
        const isHttps = patch.name.endsWith('https');
        if (patch.type.endsWith('Listener')) patch.name = isHttps ? 'tcp-443' : 'tcp-80';
        else if (!isHttps) patch.name = 'http-80';
      }
  }
  const security = parseGuideBlock('envoy-gateway', 'allowOrigins');
  Object.assign(security.spec, buildAuthentication('envoy-gateway').spec);
  const uploadRoute = buildRoute('upload');
  Object.assign(uploadRoute.spec.rules[0], parseGuideBlock('envoy-gateway', 'matches:'));
  const requestHeaderModifier = { set: [{ name: 'x-tenant-id', value: 'upstream-key' }] };
  uploadRoute.spec.rules[0].filters = [{ type: 'RequestHeaderModifier', requestHeaderModifier }];
  const resources = [
    ...buildSite([buildRoute('signin'), uploadRoute], ['/']),
    security,
    ...readShippedPatches('envoy-gateway'),
    upload,
    login,
    signin,
  ];
  return { gateway: 'envoy-gateway', files: [[config], resources] };
}

/** The same site as in buildIstioListScenario. */
function buildPatchListScenario(): Scenario {
  const gateway = 'envoy-gateway';
  const site = buildSite([buildRoute('static', ['/static/'])]);
  const [infrastructure = ''] =
    /infrastructure: [^`]+/.exec(readProjectFile(`docs/getting-started/${gateway}.md`)) ?? [];
  Object.assign(site.find(({ kind }) => kind === 'Gateway').spec, parse(infrastructure));
  const unlimited = copyRoutePatch(gateway, 'static');
  for (const { operation } of unlimited.spec.jsonPatches)
    Object.assign(operation, parseGuideBlock(gateway, 'disabled: true'));
  const resources = [
    ...site,
    parseGuideBlock(gateway, 'kind: EnvoyProxy'),
    buildAuthentication(gateway, { setsUser: true }),
    ...addCombinedApi(readShippedPatches(gateway)),
    unlimited,
  ];
  return { gateway, files: [[PATCH_CONFIG], resources] };
}

export const MANY_HEADERS = Array.from({ length: 64 }, (_, index) => `x-header-${index}`);

function buildPolicyScenario(): Scenario {
  const config = [
    ...readInput('envoy-gateway-user-values'),
    ...readObjects('k8s/gateways/envoy-gateway-values.yaml'),
  ].reduce((merged, values) => mergeValues(merged, values.config.envoyGateway), CHART_CONFIG);

  const guidePolicy = parseGuideBlock('envoy-gateway', 'kind: BackendTrafficPolicy');
  const headers = MANY_HEADERS.map((name) => ({ name, type: 'Distinct' }));
  const rulesByPath = {
    ...readInput('policy-rules')[0],
    everyday: parseGuideBlock('envoy-gateway', 'invert: true').rules,
    'many-headers': [{ clientSelectors: [{ headers }], limit: { requests: 2, unit: 'Year' } }],
  };
  const listRoutes = (name: string): string[] =>
    name === 'shared' ? [name, 'also-shared'] : [name];
  const policies = Object.entries(rulesByPath).map(([name, rules]) => ({
    ...guidePolicy,
    metadata: { name, namespace: 'default' },
    spec: {
      targetRefs: listRoutes(name).map((route) => ({
        ...guidePolicy.spec.targetRefs[0],
        name: route,
      })),
      rateLimit: { global: { rules } },
    },
  }));
  // One listener is enough for these routes, and keeps the recording small.
  const routes = Object.keys(rulesByPath)
    .flatMap(listRoutes)
    .map((name) => buildRoute(name, name === 'everyday' ? ['/cart', '/'] : undefined));
  routes.find(({ metadata }) => metadata.name === 'everyday').spec.hostnames = ['everyday.example'];
  for (const { spec } of routes) spec.parentRefs[0].sectionName = 'http';
  const resources = [...buildSite(routes), guidePolicy, ...policies];
  return { gateway: 'envoy-gateway', files: [[config], resources] };
}

export const SCENARIOS = {
  istio: buildIstioRouteScenario,
  'istio-list': buildIstioListScenario,
  'istio-tokens': () => buildIstioScenario(addTokenPatches),
  'envoy-gateway-policies': buildPolicyScenario,
  'envoy-gateway-list': buildPatchListScenario,
  'envoy-gateway-patch': () => buildPatchScenario(1),
  'envoy-gateway-patch-v2': () => buildPatchScenario(2),
};
export type ScenarioName = keyof typeof SCENARIOS;

export function computeDigest({ files }: Scenario): string {
  return createHash('sha256').update(JSON.stringify(files)).digest('hex');
}

export const getRecordingUrl = (name: string): URL =>
  new URL(`./recorded/${name}.json`, import.meta.url);

export const readRecording = (name: ScenarioName): Resource =>
  JSON.parse(readFileSync(getRecordingUrl(name), 'utf8'));
