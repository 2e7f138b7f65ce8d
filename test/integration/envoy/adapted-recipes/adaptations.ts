/** What a reader gets by following each sentence that says to copy, combine or move parts of recipes. */
import { parse, stringify } from 'yaml';
import { buildBearer } from '../../../support/clients/jwt.ts';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import {
  appendItems,
  appendLimits,
  type Configuration,
  combineRecipes,
  editLists,
} from '../../../support/docs/combine-recipes.ts';
import { findRecipe } from '../../../support/docs/limits-page.ts';
import { lengthenTimeouts, readBootstrap } from '../../../support/servers/envoy-bootstrap.ts';
import {
  ADDRESS_FILTER,
  CORS_FILTER,
  cloneListener,
  FILTER,
  getConnectionConfig,
  type Listener,
  parseRecipeConfig,
} from '../../../support/servers/envoy-listeners.ts';
import { addAuthentication } from '../../../support/servers/envoy-surroundings.ts';
import { GENERATION_PATH } from '../../../support/servers/upstream.ts';
import { type Resource, readObjects, readProjectFile } from '../../gateways/scenarios.ts';

/** Identical requests, of which `allowed` pass. The next one is rejected, unless `hasRoomLeft`. */
export interface Step {
  readonly path?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly allowed: number;
  readonly hasRoomLeft?: true;
  /** The status of the allowed requests. Defaults to 200. */
  readonly status?: number;
  /** Envoy calls Weir again when each allowed request ends. */
  readonly isReported?: true;
  /** The allowed requests stay in flight until the step ends. */
  readonly isHeld?: true;
}

export interface Adaptation extends Configuration {
  /** The manual's words, without links and formatting. */
  readonly follows: readonly [string, ...string[]];
  readonly adaptListener?: (listener: Listener) => void;
  readonly steps: readonly Step[];
}

const EVERYDAY = 'guides/everyday-limits.md';
const NOTES = 'reference/recipe-notes.md';
const STATIC_FILE = String.raw`[^?]*[.]css(\?\C*)?`;
const ANN = { 'x-user-id': 'ann' };
const BOB = { 'x-user-id': 'bob' };
const fromAddress = (address: string) => ({ 'x-forwarded-for': address });

const getManager = (listener: Listener): Resource => getConnectionConfig(listener);
const getHost = (listener: Listener): Resource =>
  getManager(listener).route_config.virtual_hosts[0];
const getRoutes = (listener: Listener): Resource[] => getHost(listener).routes;
const getItems = (route: Resource): Resource[] => route.typed_per_filter_config[FILTER].rate_limits;
const getFilter = (listener: Listener, wanted: string): Resource =>
  getManager(listener).http_filters.find(({ name }: Resource) => name === wanted).typed_config;

/** Lowers 100 to 3, and 150 and 300 to 8, because recipes-page.test.ts already checks the printed numbers. */
function lowerLimits({ envoy, limits }: Configuration): Configuration {
  return {
    envoy,
    limits: limits.replaceAll(/: 100\b/g, ': 3').replaceAll(/: (?:150|300)\b/g, ': 8'),
  };
}

function guessPasswords(path: string, address: string): Step {
  const headers = { ...fromAddress(address), 'x-answer': '401' };
  return { path, headers, allowed: 5, status: 401, isReported: true };
}

function deleteCors(listener: Listener): void {
  const manager = getManager(listener);
  const block = parse(readCodeBlock('guides/recipes.md', 'CorsPolicy'));
  for (const key of Object.keys(block.route_config)) delete manager.route_config[key];
  manager.http_filters = manager.http_filters.filter(({ name }: Resource) => name !== CORS_FILTER);
}

function moveItemsToFilter(listener: Listener): void {
  const [route] = getRoutes(listener);
  getFilter(listener, FILTER).rate_limits = getItems(route);
  delete route.typed_per_filter_config[FILTER];
}

/** Moves the list to where a gateway has it. */
function limitEveryRoute(listener: Listener, place: 'filter' | 'virtual host'): void {
  const host = getHost(listener);
  (place === 'filter' ? getFilter(listener, FILTER) : host).rate_limits = getItems(host);
  delete host.typed_per_filter_config;
}

/** Adds a limit per address, in the address filter, to "Exempt internal traffic". */
function exemptFromAddressFilter(): Configuration {
  const { envoy, limits } = combineRecipes(
    'Exempt internal traffic',
    'Limit each address on every path',
  );
  const config = parse(envoy);
  config[ADDRESS_FILTER].push(...getItems(config.virtual_hosts[0]).slice(-2));
  return { envoy: stringify(config), limits };
}

function exemptNetworkFromLogins(): Configuration {
  const { envoy, limits } = findRecipe('Limit logins per address');
  const file = parse(limits);
  file.descriptors[0].descriptors.push(
    ...parse(readCodeBlock('reference/address-limits.md', 'cidr')),
  );
  return { envoy, limits: stringify(file) };
}

/** Gives a recipe descriptors of its own, which start with `meter`. */
function separateDescriptors(title: string): Configuration {
  const meter = { generic_key: { descriptor_key: 'meter', descriptor_value: 'outside' } };
  const { envoy, limits } = findRecipe(title);
  const config = stringify(parseRecipeConfig(envoy), (key, value) =>
    key === 'actions' ? [meter, ...value] : value,
  );
  const { descriptors, ...file } = parse(limits);
  return {
    envoy: config,
    limits: stringify({ ...file, descriptors: [{ key: 'meter', value: 'outside', descriptors }] }),
  };
}

/** Exempts a network from both calls of a recipe. */
function exemptFromBothCalls(title: string): Configuration {
  const { envoy, limits } = findRecipe(title);
  const item = { actions: [{ remote_address: {} }] };
  const config = editLists(parse(envoy), (own) => [
    ...own,
    item,
    { ...item, apply_on_stream_done: true },
  ]);
  const file = parse(limits);
  file.descriptors.push({ key: 'remote_address', cidr: ['10.0.0.0/8'], exempt: true });
  return { envoy: stringify(config), limits: stringify(file) };
}

function admitAnonymousClients(...others: Configuration[]): Configuration {
  const block = readCodeBlock(NOTES, 'present_match');
  const { routes: _, ...settings } = parse(block);
  const { envoy, limits } = combineRecipes(ANONYMOUS, ...others, {
    envoy: PER_KEY.envoy + readCodeBlock('guides/recipes.md', 'api_key_auth') + block,
    limits: PER_KEY.limits.replace('name: per-key,', '$& replaces: [{ name: anonymous }],'),
  });
  return { envoy: envoy + stringify(settings), limits };
}

/** Gives `acme` a copy of the rule for `key`, with a limit of 30. */
function addPartner({ envoy, limits }: Configuration, key: string): Configuration {
  const file = parse(limits);
  const general = file.descriptors.find((rule: Resource) => rule.key === key);
  const rate_limit = { ...general.rate_limit, requests_per_unit: 30 };
  file.descriptors.push({ ...general, value: 'acme', rate_limit });
  return { envoy, limits: stringify(file) };
}

/** Adds a recipe to a configuration in which each route has its own list. */
function extendReleasedExample(title: string): Configuration {
  const [routes, file] = readObjects('test/integration/envoy/adapted-recipes/combined-0.13.0.yaml');
  const { envoy, limits } = findRecipe(title);
  return {
    envoy: stringify(editLists(routes, (own) => appendItems(own, parse(envoy).rate_limits))),
    limits: stringify(appendLimits(file, parse(limits))),
  };
}

/** Replaces the listener's configuration with the starter's, and adds a recipe and three routes as its page says. */
function extendStarter(listener: Listener): void {
  const [starter] = lengthenTimeouts(readBootstrap('starter.yaml')).static_resources.listeners;
  listener.filter_chains = cloneListener(
    getFilter(listener, FILTER).domain,
    starter as Listener,
  ).filter_chains;
  const routes = getRoutes(listener);
  const [login] = routes;
  const { [ADDRESS_FILTER]: _, ...disabled } = login.typed_per_filter_config;
  const items = getFilter(listener, FILTER).rate_limits;
  items.push(...parse(findRecipe('Limit per route').envoy).rate_limits);
  const [own] = parse(findRecipe('Concurrency limit').envoy).routes;
  routes.unshift(
    { ...editLists(own, () => items), match: { prefix: '/checkout' } },
    { ...login, match: { path: '/help' }, typed_per_filter_config: disabled },
    { match: { prefix: '/cart' }, route: login.route },
  );
}

function buildStarterLimits(): string {
  const file = parse(readProjectFile('envoy/limits/starter.yaml'));
  file.descriptors.push(...parse(findRecipe('Limit per route').limits).descriptors);
  return stringify({ ...file, domain: 'shop' });
}

const PER_KEY = findRecipe('Limit per API key, and more strictly on one path');
const ANONYMOUS = 'Limit anonymous clients by address and signed-in ones by user';
const COSTS = findRecipe('Make some requests cost more');
const EXEMPTION = findRecipe('Exempt internal traffic');
const EXEMPT_HOST = '{ key: host, value: status, exempt: true }';
const INTERNAL_ANN = { ...ANN, ...fromAddress('10.0.0.1') };
const PATTERN = findRecipe('Limit paths that match a pattern');
const GRPC_METHOD = String.raw`/shop\.Orders/Get(\?\C*)?`;
const PROMPT = { path: GENERATION_PATH, headers: ANN, isReported: true } as const;
const SLOTS = { headers: { 'x-tenant-id': 'acme' }, allowed: 20, isHeld: true } as const;
const FAILURES = { headers: { ...ANN, 'x-answer': '503' }, status: 503, isReported: true } as const;

export const ADAPTATIONS: readonly Adaptation[] = [
  {
    follows: ['combine this recipe with the previous one', "Repeat your list's items"],
    ...combineRecipes('Limit failed logins', exemptNetworkFromLogins()),
    steps: [
      { path: '/login', headers: fromAddress('192.0.2.1'), allowed: 5 },
      guessPasswords('/login/', '192.0.2.2'),
      // An internal address has no limit on attempts, so only the lockout can reject it.
      { path: '/login', headers: fromAddress('10.0.0.1'), allowed: 6, hasRoomLeft: true },
      guessPasswords('/Login/', '10.0.0.1'),
      { path: '/cart', headers: fromAddress('10.0.0.1'), allowed: 1, hasRoomLeft: true },
    ],
  },
  {
    follows: ['move existing items into this list'],
    ...lowerLimits(combineRecipes('Limit per user', 'Limit per route')),
    steps: [
      { path: '/checkout', headers: ANN, allowed: 3 },
      { path: '/cart', headers: ANN, allowed: 0 },
      { path: '/checkout', allowed: 17 },
      { path: '/cart', headers: BOB, allowed: 3 },
    ],
  },
  {
    follows: ['or add a concurrency limit', 'Put all their rules in one such filter'],
    ...combineRecipes('Charge after the response', 'Concurrency limit'),
    steps: [{ ...PROMPT, headers: { ...ANN, ...SLOTS.headers }, allowed: 6 }, SLOTS],
  },
  {
    follows: ['add a rate limit on another descriptor'],
    ...lowerLimits(combineRecipes('Refund server errors', 'Site-wide limit')),
    steps: [
      { headers: BOB, allowed: 3 },
      { ...FAILURES, allowed: 5 },
    ],
  },
  {
    follows: [
      'also limit addresses before authentication',
      'Each rate limit filter has its own list',
    ],
    ...combineRecipes('API keys with plans', 'Limit logins per address'),
    adaptListener: addAuthentication,
    steps: [
      { path: '/login', headers: { authorization: 'Bearer wrong' }, allowed: 5, status: 401 },
      {
        headers: { authorization: buildBearer({ 'x-plan': 'free', 'x-customer': 'ann' }) },
        allowed: 10,
      },
    ],
  },
  ...(['filter', 'virtual host'] as const).map(
    (place): Adaptation => ({
      follows: ['also turns off any rate_limits of the virtual host or the filter'],
      ...lowerLimits(findRecipe('Turn limiting off for one route')),
      adaptListener: (listener) => limitEveryRoute(listener, place),
      steps: [
        { path: '/cart', headers: ANN, allowed: 3 },
        { path: '/static/app.js', headers: ANN, allowed: 4, hasRoomLeft: true },
      ],
    }),
  ),
  {
    follows: ['repeat the address and /healthz items in its list'],
    ...lowerLimits(exemptFromAddressFilter()),
    steps: [
      { headers: fromAddress('192.0.2.1'), allowed: 3 },
      { path: '/healthz', headers: fromAddress('192.0.2.1'), allowed: 6, hasRoomLeft: true },
      { headers: fromAddress('10.0.0.1'), allowed: 6, hasRoomLeft: true },
    ],
  },
  {
    follows: ['take weir_cost from the metadata, as the other recipes do'],
    ...findRecipe('Budget in money'),
    adaptListener(listener) {
      const [, report] = getItems(getRoutes(listener)[0]);
      const [, other] = getItems(parse(findRecipe('Charge after the response').envoy).routes[0]);
      report.actions[1] = other.actions[1];
    },
    steps: [{ ...PROMPT, allowed: 3 }],
  },
  {
    follows: ['the list is in its filter'],
    ...findRecipe('Concurrency limit'),
    adaptListener: moveItemsToFilter,
    // The second step needs the slots that the first has released.
    steps: [SLOTS, SLOTS],
  },
  {
    follows: ['If no browser calls your API, you can delete this whole block'],
    ...lowerLimits(findRecipe('Limit per user')),
    adaptListener: deleteCors,
    steps: [{ headers: ANN, allowed: 3 }],
  },
  {
    follows: ["repeat that filter's items", 'Disable both key filters and remove x-api-key-id'],
    ...lowerLimits({ envoy: 'routes: []', limits: buildStarterLimits() }),
    adaptListener: extendStarter,
    steps: [
      { path: '/help', headers: { ...fromAddress('192.0.2.1'), 'x-api-key-id': 'k1' }, allowed: 8 },
      { path: '/checkout', headers: { 'x-api-key': 'demo-key-1' }, allowed: 3 },
      { path: '/cart', headers: { 'x-api-key': 'demo-key-2' }, allowed: 3 },
      // The last two steps have used up the address's limit.
      { path: '/checkout', allowed: 0 },
    ],
  },
  {
    follows: ['if any route has one, append the items there too'],
    ...lowerLimits(extendReleasedExample('Throttle a crawler by its User-Agent')),
    steps: [
      { path: '/checkout', headers: { 'user-agent': 'GPTBot' }, allowed: 10 },
      { path: '/cart', headers: { 'user-agent': 'GPTBot' }, allowed: 0 },
      { path: '/cart', headers: ANN, allowed: 3 },
      { path: '/checkout', headers: ANN, allowed: 0 },
      { path: '/checkout', allowed: 10 },
    ],
  },
  {
    follows: ['guard each header with in', 'Give each path its own matches'],
    envoy: stringify(
      editLists(parse(COSTS.envoy), ([item]) => [
        { ...item, ...parse(readCodeBlock(EVERYDAY, 'x-batch')) },
      ]),
    ),
    limits: COSTS.limits.replace(': 100', ': 10'),
    steps: [
      { path: '/search', headers: ANN, allowed: 2 },
      { path: '/users/7/orders', headers: BOB, allowed: 2 },
      { headers: { 'x-user-id': 'cy', 'x-batch': 'true' }, allowed: 2 },
      { headers: { 'x-user-id': 'di' }, allowed: 10 },
    ],
  },
  {
    follows: ['copy your whole general rule'],
    ...addPartner(lowerLimits(findRecipe(ANONYMOUS)), 'user'),
    steps: [{ headers: { 'x-user-id': 'acme' }, allowed: 30 }],
  },
  {
    follows: ['Repeat each addition to the general rule'],
    ...addPartner(lowerLimits(PER_KEY), 'api_key'),
    steps: [
      { path: '/export', headers: { 'x-api-key-id': 'acme' }, allowed: 10 },
      { headers: { 'x-api-key-id': 'acme' }, allowed: 20 },
    ],
  },
  {
    follows: ['Separate their descriptors'],
    ...combineRecipes(ANONYMOUS, separateDescriptors('Limit each address on every path')),
    // The address filter has counted the rejected request too.
    steps: [{ allowed: 20 }, { headers: ANN, allowed: 79 }],
  },
  {
    follows: ['This filter responds with 401 to an unknown key'],
    envoy: PER_KEY.envoy + readCodeBlock('guides/recipes.md', 'api_key_auth'),
    limits: PER_KEY.limits,
    steps: [
      { headers: { 'x-api-key': 'wrong' }, allowed: 1, status: 401, hasRoomLeft: true },
      { path: '/export', headers: { 'x-api-key': 'demo-key-1' }, allowed: 10 },
      { headers: { 'x-api-key': 'demo-key-1', 'x-api-key-id': 'forged' }, allowed: 90 },
      { path: '/export', headers: { 'x-api-key': 'demo-key-2' }, allowed: 10 },
    ],
  },
  {
    follows: [`use the expression ${GRPC_METHOD.replace('*', '')}`],
    envoy: PATTERN.envoy.replace(/(?<=regex: ')[^']+/, GRPC_METHOD),
    limits: PATTERN.limits,
    steps: [
      { path: '/shop.Orders/Get', allowed: 20 },
      { path: '/shop.Orders/GetStatus', allowed: 1, hasRoomLeft: true },
    ],
  },
  {
    follows: ['append any of these items'],
    ...combineRecipes({
      envoy: readCodeBlock(EVERYDAY, 'cf-ipcountry'),
      limits: `domain: shop\n${readCodeBlock(EVERYDAY, 'key: country\n')}`,
    }),
    adaptListener(listener) {
      const routes = getRoutes(listener);
      for (const name of ['cart', 'help'])
        routes.unshift({ ...routes[0], name, match: { prefix: `/${name}` } });
    },
    steps: [
      { headers: { 'cf-ipcountry': 'NO' }, allowed: 50 },
      { headers: { 'cf-ipcountry': 'SE' }, allowed: 1, hasRoomLeft: true },
      { path: '/search?q=1', headers: ANN, allowed: 10 },
      { path: '/Report.pdf', headers: ANN, allowed: 0 },
      { path: '/cart', headers: ANN, allowed: 30 },
      { path: '/help', headers: ANN, allowed: 30 },
      { path: '/cart', headers: BOB, allowed: 1, hasRoomLeft: true },
      { path: '/cart', headers: { ...ANN, 'x-role': 'member' }, allowed: 0 },
      {
        path: '/export',
        headers: { ...ANN, 'x-role': 'admin', 'cf-ipcountry': 'NO' },
        allowed: 31,
        hasRoomLeft: true,
      },
    ],
  },
  {
    follows: ['admit anonymous clients', 'Give each limit per user, key or customer'],
    ...admitAnonymousClients(),
    steps: [
      { headers: { 'x-api-key-id': 'k1' }, allowed: 20 },
      { headers: { 'x-api-key': 'demo-key-1' }, allowed: 100 },
    ],
  },
  {
    follows: ['keep an anonymous limit in your main list'],
    ...admitAnonymousClients(separateDescriptors('Limit each address on every path')),
    steps: [
      { allowed: 20 },
      { headers: { 'x-api-key': 'demo-key-1' }, allowed: 70, hasRoomLeft: true },
      { headers: { 'x-api-key': 'wrong' }, allowed: 9, status: 401 },
    ],
  },
  {
    follows: [`Use safe_regex with ${STATIC_FILE.replaceAll(/[*[]/g, '')}`],
    ...lowerLimits({ ...EXEMPTION, envoy: EXEMPTION.envoy.replace(/\/healthz[^']+/, STATIC_FILE) }),
    steps: [
      { path: '/login?x=.css', headers: ANN, allowed: 3 },
      { path: '/a.css?v=1', headers: ANN, allowed: 4, hasRoomLeft: true },
    ],
  },
  {
    follows: ['To lift only some limits'],
    ...lowerLimits({
      ...EXEMPTION,
      limits: EXEMPTION.limits.replace('exempt: true', readCodeBlock(EVERYDAY, 'unlimited: true')),
    }),
    steps: [{ headers: INTERNAL_ANN, allowed: 8 }],
  },
  {
    follows: [`add the rule ${EXEMPT_HOST}`],
    ...lowerLimits(
      combineRecipes('Limit per user', {
        envoy: readCodeBlock(EVERYDAY, 'status.shop.example'),
        limits: `descriptors: [${EXEMPT_HOST}]`,
      }),
    ),
    steps: [
      { headers: { ...ANN, host: 'Status.shop.example' }, allowed: 4, hasRoomLeft: true },
      { headers: { ...ANN, host: 'status.shop.example.org' }, allowed: 3 },
    ],
  },
  {
    follows: ['an exempt request is still refunded or charged'],
    ...exemptFromBothCalls('Charge after the response'),
    steps: [
      { ...PROMPT, headers: INTERNAL_ANN, allowed: 7, hasRoomLeft: true },
      { ...PROMPT, allowed: 6 },
    ],
  },
  {
    follows: ['With refunds, failed logins or token budgets'],
    ...exemptFromBothCalls('Limit failed logins'),
    steps: [
      { ...guessPasswords('/login', '10.0.0.1'), allowed: 7, hasRoomLeft: true },
      guessPasswords('/login', '192.0.2.1'),
    ],
  },
  {
    follows: ['order all routes longest path first'],
    ...combineRecipes('Concurrency limit', 'Limit failed logins'),
    steps: [guessPasswords('/login', '192.0.2.1'), SLOTS],
  },
  {
    follows: ["list each exemption's item a second time"],
    ...lowerLimits(exemptFromBothCalls('Refund server errors')),
    steps: [
      { headers: ANN, allowed: 2, isReported: true, hasRoomLeft: true },
      {
        ...FAILURES,
        headers: { ...FAILURES.headers, ...fromAddress('10.0.0.1') },
        allowed: 4,
        hasRoomLeft: true,
      },
      { headers: ANN, allowed: 1, isReported: true },
    ],
  },
];
