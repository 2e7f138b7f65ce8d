/**
 * Builds the input of each recording from the shipped manifests, the guides and the recipes, as a user who follows them
 * would. A recording holds the digest of its input, so a change to any of those files requires a new recording.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { parse, parseAllDocuments } from 'yaml';
import { LOCAL_JWKS } from '../../support/clients/jwt.ts';
import { listRecipes } from '../../support/docs/limits-page.ts';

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

/** The recipe of each patched path. The guides show the patches for /login and /upload. */
export const ROUTE_RECIPES = {
  login: 'Limit per IP address',
  signin: 'Limit failed logins',
  upload: 'Concurrency limit',
};

export function readRecipe(title: string) {
  const recipe = listRecipes().find((candidate) => candidate.title === title);
  if (recipe === undefined) throw new Error(`no recipe has the title ${title}`);
  const { routes, http_filters: filters = [] } = parse(recipe.envoy);
  const [{ rate_limits: rateLimits }] = Object.values<Resource>(routes[0].typed_per_filter_config);
  return { filters, rateLimits, descriptors: parse(recipe.limits).descriptors };
}

/** Copies a guide's patch for /login to another route, with the items of the failed-login recipe. */
function adaptLoginPatch(patch: Resource, route: string): Resource {
  const { rateLimits } = readRecipe(ROUTE_RECIPES.signin);
  return JSON.parse(JSON.stringify(patch).replaceAll('login', route), (key, value) =>
    key === 'rate_limits' ? rateLimits : value,
  );
}

const MANIFESTS = {
  istio: 'k8s/gateways/istio.yaml',
  'envoy-gateway': 'k8s/gateways/envoy-gateway-patch.yaml',
};

/** Returns the limits file in a gateway's manifest, with the descriptors of the recipes added. */
export function buildLimits(gateway: Gateway): Resource {
  const { data } = readObjects(MANIFESTS[gateway]).find(({ kind }) => kind === 'ConfigMap');
  const limits = parse(data[`${gateway}.yaml`]);
  for (const title of Object.values(ROUTE_RECIPES))
    limits.descriptors.push(...readRecipe(title).descriptors);
  return limits;
}

function addRoutePatches(shipped: Resource[]): Resource[] {
  const [cors, upload, address] = ['CorsPolicy', 'weir_place', 'ratelimit/address'].map((text) =>
    parseGuideBlock('istio', text),
  );
  return [
    ...shipped,
    ...cors,
    ...upload,
    ...address,
    adaptLoginPatch(address.at(-1), 'signin.page'),
  ];
}

/** Both gateways respond with 401 to a wrong token, and let requests without a token pass. */
const ISSUER = 'https://login.shop.example';
const AUTHENTICATION = {
  istio: {
    apiVersion: 'security.istio.io/v1',
    kind: 'RequestAuthentication',
    metadata: { name: 'login', namespace: 'istio-system' },
    spec: { jwtRules: [{ issuer: ISSUER, jwks: LOCAL_JWKS.inline_string }] },
  },
  'envoy-gateway': {
    apiVersion: 'gateway.envoyproxy.io/v1alpha1',
    kind: 'SecurityPolicy',
    metadata: { name: 'login', namespace: 'default' },
    spec: {
      targetRefs: [{ group: 'gateway.networking.k8s.io', kind: 'Gateway', name: 'eg' }],
      jwt: {
        optional: true,
        providers: [
          {
            name: 'login',
            issuer: ISSUER,
            localJWKS: { type: 'Inline', inline: LOCAL_JWKS.inline_string },
          },
        ],
      },
    },
  },
};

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

function buildIstioScenario(editPatches: (shipped: Resource[]) => Resource[]): Scenario {
  const objects = readObjects(MANIFESTS.istio).filter(({ kind }) => kind !== 'ConfigMap');
  const { spec } = objects.find(({ kind }) => kind === 'EnvoyFilter');
  spec.configPatches = editPatches(spec.configPatches);
  // The recorder's gateway has no pod to annotate, so it gets this setting from the mesh's defaults.
  const { gatewayTopology } = parse(buildProxyConfig());
  const mesh = {
    enableAutoMtls: false,
    ...parseGuideBlock('istio', 'pathNormalization'),
    defaultConfig: { gatewayTopology },
  };
  return {
    gateway: 'istio',
    files: [
      [mesh],
      readInput('weir-service'),
      [...readInput('istio-site'), AUTHENTICATION.istio, ...objects],
    ],
  };
}

function buildRoute(name: string, path = `/${name}`): Resource {
  const backend = { group: 'gateway.envoyproxy.io', kind: 'Backend', name: 'application' };
  return {
    apiVersion: 'gateway.networking.k8s.io/v1',
    kind: 'HTTPRoute',
    metadata: { name, namespace: 'default' },
    spec: {
      parentRefs: [{ name: 'eg' }],
      rules: [{ matches: [{ path: { type: 'PathPrefix', value: path } }], backendRefs: [backend] }],
    },
  };
}

function buildSite(routes: readonly Resource[]): Resource[] {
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
  return [...site, buildRoute('shop', '/'), ...routes];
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

function buildPatchScenario(nameScheme: 1 | 2): Scenario {
  const config: Resource = { ...CHART_CONFIG, extensionApis: { enableEnvoyPatchPolicy: true } };
  const upload = parseGuideBlock('envoy-gateway', 'name: weir-upload');
  const login = parseGuideBlock('envoy-gateway', 'name: weir-login');
  if (nameScheme === 2) {
    config.runtimeFlags = { enabled: ['XDSNameSchemeV2'] };
    for (const { spec } of [upload, login])
      for (const patch of spec.jsonPatches) {
        const isHttps = patch.name.endsWith('https');
        if (patch.type.endsWith('Listener')) patch.name = isHttps ? 'tcp-443' : 'tcp-80';
        else if (!isHttps) patch.name = 'http-80';
      }
  }
  const signin = adaptLoginPatch(login, 'signin');
  // The listeners already have the filters.
  signin.spec.jsonPatches = signin.spec.jsonPatches.filter(
    ({ type }: Resource) => !type.endsWith('Listener'),
  );
  const security = parseGuideBlock('envoy-gateway', 'kind: SecurityPolicy');
  Object.assign(security.spec, AUTHENTICATION['envoy-gateway'].spec);
  const uploadRoute = buildRoute('upload');
  const requestHeaderModifier = { set: [{ name: 'x-tenant-id', value: 'upstream-key' }] };
  uploadRoute.spec.rules[0].filters = [{ type: 'RequestHeaderModifier', requestHeaderModifier }];
  const resources = [
    ...buildSite([buildRoute('login'), buildRoute('signin'), uploadRoute]),
    security,
    ...readObjects(MANIFESTS['envoy-gateway']).filter(({ kind }) => kind === 'EnvoyPatchPolicy'),
    upload,
    login,
    signin,
  ];
  return { gateway: 'envoy-gateway', files: [[config], resources] };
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
    .map((name) => buildRoute(name));
  for (const { spec } of routes) spec.parentRefs[0].sectionName = 'http';
  const resources = [...buildSite(routes), guidePolicy, ...policies];
  return { gateway: 'envoy-gateway', files: [[config], resources] };
}

export const SCENARIOS = {
  istio: () => buildIstioScenario(addRoutePatches),
  'istio-tokens': () => buildIstioScenario(addTokenPatches),
  'envoy-gateway-policies': buildPolicyScenario,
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
