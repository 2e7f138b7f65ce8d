/** What Envoy's other filters add to a request or remove from it. */
import {
  type Condition,
  findContradiction,
  matchesAll,
  readRouteConditions,
} from './conditions.ts';
import { Message, type Value } from './message.ts';

/** A request header, or a namespace of dynamic metadata or one of its keys, as messages name it. */
export type Input = `the header ${string}` | `the metadata ${string}`;

export interface Effects {
  readonly adds: readonly Input[];
  /** The metadata that the filter takes from the response, which only a call after the response can read. */
  readonly addsFromResponse?: readonly Input[];
  readonly removes: readonly Input[];
  /** The headers that may have another value afterward, or none. Only a call after the response is compared with them. */
  readonly changes: readonly Input[];
  /** A script decides whether `changes` applies, and whether to the request or the response. */
  readonly isConditional?: boolean;
  /** An example of a path before and after the route's `prefix_rewrite`. */
  readonly paths?: readonly string[];
  /** The filter runs code or calls a service, so it may add anything. */
  readonly isOpaque: boolean;
  /** The route turns the filter off. It stays opaque, because other routes may rely on it for a header. */
  readonly isOff?: boolean;
  /** Present if the filter rejects requests without valid credentials. Lists the headers that it validates or sets. */
  readonly verified?: readonly Input[] | undefined;
  /** Returns the effects that differ on a route with these conditions. */
  readonly narrow?: (conditions: readonly Condition[]) => Partial<Effects>;
}

export const JWT_FILTER = 'envoy.filters.http.jwt_authn';
export const AUTHZ_FILTER = 'envoy.filters.http.ext_authz';
/** These filters add nothing that an action is likely to read. */
const INERT_FILTER =
  /\b(?:router|cors|(?:local_)?rate_?limit|rbac|health_check|fault|buffer|compressor|csrf|grpc_(?:web|stats))\b/;
/** A value that only copies something from the request may equal the value that it replaces. */
const COPIED_VALUE = /^%(?!ENVIRONMENT|SECRET)[^%]+%$/;
const RULE_OUTCOMES = [
  'on_header_present',
  'on_header_missing',
  'on_present',
  'on_missing',
  'on_error',
];

export const toHeader = (name: string): Input => `the header ${name.toLowerCase()}`;
export const toMetadata = (namespace: string, key = ''): Input =>
  `the metadata ${key === '' ? namespace : `${namespace}:${key}`}`;
/** A filter whose configuration names the keys that it writes adds both the namespace and each key. */
const toNamespaceAndKeys = (namespace: string, keys: readonly string[]): Input[] => [
  toMetadata(namespace),
  ...keys.map((key) => toMetadata(namespace, key)),
];

export const listMatches = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, name = '']) => name);

/** Returns the texts at a path of fields, through any lists. */
export function select(value: Value, ...path: readonly string[]): string[] {
  const [name, ...rest] = path;
  if (Array.isArray(value)) return value.flatMap((item) => select(item, ...path));
  if (name === undefined) return typeof value === 'string' && value !== '' ? [value] : [];
  return value instanceof Message ? select(value.get(name), ...rest) : [];
}

type Reader = (config: Message) => Partial<Effects>;

/** Omits the options that only rewrite a header or give it a default, because those expect the client to send it. */
function listNewHeaders(options: readonly Message[]): Input[] {
  return options.flatMap((option) => {
    const [name = '', value = ''] = ['key', 'value'].map((field) =>
      option.getChild('header')?.getText(field).toLowerCase(),
    );
    const isNew =
      option.getText('append_action') !== 'ADD_IF_ABSENT' && !value.includes(`(${name}`);
    return isNew ? [toHeader(name)] : [];
  });
}

/** An action reads the first value of a repeated header, but Envoy joins the values of `authorization`. */
function listReplacedHeaders(options: readonly Message[], removed: readonly Input[]): Input[] {
  return options.flatMap((option) => {
    const header = toHeader(option.getChild('header')?.getText('key') ?? '');
    const action = option.getText('append_action');
    const isReplaced =
      action.startsWith('OVERWRITE') ||
      option.isFalse('append') ||
      removed.includes(header) ||
      (header === toHeader('authorization') && action !== 'ADD_IF_ABSENT');
    const value = option.getChild('header')?.getText('value') ?? '';
    return isReplaced && !COPIED_VALUE.test(value) ? header : [];
  });
}

function readMutations(mutations: Message[]): Partial<Effects> {
  const options = mutations.flatMap((mutation) => mutation.getList('append'));
  const adds = listNewHeaders(options);
  const removes = select(mutations, 'remove').map(toHeader);
  const changes = listReplacedHeaders(options, removes);
  return { adds, removes, changes, isOpaque: adds.length < options.length };
}

/** `levels` are the route and the messages around it, each of which can change the request. */
export function readRouterEffects(route: Message, levels: readonly Message[]): Effects {
  const options = levels.flatMap((level) => level.getList('request_headers_to_add'));
  const added = select(options, 'header', 'key').map(toHeader);
  const removed = select([...levels], 'request_headers_to_remove').map(toHeader);
  const changes = listReplacedHeaders(options, removed);
  const prefix = route.getChild('match')?.getText('prefix');
  for (const owner of [...levels, ...route.getList('route')])
    for (const [field, value] of Object.entries(owner.fields)) {
      if (!/rewrite/i.test(field) || value === prefix || owner.isFalse(field)) continue;
      changes.push(...(/host/i.test(field) ? [':authority', 'host'] : [':path']).map(toHeader));
    }
  const removes = removed.filter((header) => !added.includes(header));
  const rest = prefix?.endsWith('/') ? '1/2/3' : '/1/2/3';
  const paths = select(route, 'route', 'prefix_rewrite').flatMap((own) =>
    prefix ? [prefix + rest, own + rest] : [],
  );
  return { adds: listNewHeaders(options), removes, changes, paths, isOpaque: false };
}

/**
 * The first rule that matches a request decides. A token that no rule verifies stays in place and adds no metadata. The
 * `headers` still count as added, because a public route often shares its list with routes that have them.
 */
function narrowJwt(config: Message, headers: readonly Input[]): NonNullable<Effects['narrow']> {
  const rules = config.getList('rules').map((rule) => {
    const named = config.getChild('requirement_map')?.fields[rule.getText('requirement_name')];
    const requirement = JSON.stringify(rule.get('requires') ?? named ?? null);
    const verifies = rule.has('requires') || rule.has('requirement_name');
    const isRequired =
      requirement.includes('["provider_') && !requirement.includes('["allow_missing');
    return { conditions: readRouteConditions(rule), verifies, isRequired };
  });
  return (route) => {
    const last = rules.findIndex(({ conditions }) => matchesAll(conditions, route));
    const possible = rules
      .slice(0, last < 0 ? undefined : last + 1)
      .filter(({ conditions }) => findContradiction([...conditions, ...route]) === null);
    return {
      ...(!possible.some(({ verifies }) => verifies) &&
        !config.has('filter_state_rules') && { adds: headers }),
      ...(!possible.some(({ isRequired }) => isRequired) && { verified: undefined }),
      ...((last < 0 || !possible.every(({ isRequired }) => isRequired)) && { removes: [] }),
    };
  };
}

const readJwt: Reader = (config) => {
  const providers = Object.values(config.getChild('providers')?.fields ?? {}).filter(
    (provider) => provider instanceof Message,
  );
  const removesToken = providers.every(
    (own) =>
      !own.isTrue('forward') && !Object.keys(own.fields).some((name) => name.startsWith('from')),
  );
  const keys = ['payload', 'header', 'failed_status'].flatMap((part) =>
    select(providers, `${part}_in_metadata`),
  );
  const headers = [
    ...select(providers, 'claim_to_headers', 'header_name'),
    ...select(providers, 'forward_payload_header'),
  ].map(toHeader);
  return {
    adds: [...headers, ...keys.flatMap((key) => toNamespaceAndKeys(JWT_FILTER, [key]))],
    removes: removesToken ? [toHeader('authorization')] : [],
    verified: headers,
    narrow: narrowJwt(config, headers),
  };
};

const readLua: Reader = (config) => {
  const source = [
    ...select(config, 'inline_code'),
    ...select(config, 'default_source_code', 'inline_string'),
  ].join();
  const [code = ''] = /envoy_on_request[^]*?(?=envoy_on_response|$)/.exec(source) ?? [];
  // A script that reads a header before it sets it expects the client to send it.
  const read = listMatches(code, /:get\(\s*["']([\w-]+)/g);
  const written = listMatches(code, /headers(?:\(\))?:(?:add|replace)\(\s*["']([\w-]+)/g);
  return {
    adds: [
      ...written.filter((name) => !read.includes(name)).map(toHeader),
      ...listMatches(code, /dynamicMetadata\(\):set\(\s*["']([\w.-]+)/g).map((name) =>
        toMetadata(name),
      ),
    ],
    changes: listMatches(code, /headers(?:\(\))?:(?:remove|replace)\(\s*["'](:?[\w-]+)["']/g).map(
      toHeader,
    ),
    isConditional: /\b(?:if|envoy_on_response)\b/.test(code),
    isOpaque: true,
  };
};

/** Lists what the rules of header_to_metadata or json_to_metadata write. `filter` is the default namespace. */
function listRuleOutputs(rules: readonly Message[], filter: string): Input[] {
  return rules
    .flatMap((rule) => RULE_OUTCOMES.flatMap((outcome) => rule.getList(outcome)))
    .flatMap((pair) =>
      toNamespaceAndKeys(
        pair.getText('metadata_namespace') || `envoy.filters.http.${filter}`,
        select(pair, 'key'),
      ),
    );
}

/** The keys are the packages of the filters' configuration types. */
const READERS: Readonly<Record<string, Reader>> = {
  jwt_authn: readJwt,
  lua: readLua,
  ext_authz: (config) => {
    const response = config.getChild('http_service', 'authorization_response') ?? null;
    const headers = select(response, 'allowed_upstream_headers', 'patterns', 'exact').map(toHeader);
    return { adds: [toMetadata(AUTHZ_FILTER), ...headers], verified: headers, isOpaque: true };
  },
  oauth2: () => ({ verified: [], isOpaque: true }),
  credential_injector: (config) => {
    const [header = 'authorization'] = select(config, 'credential', 'typed_config', 'header');
    return { changes: config.isTrue('overwrite') ? [toHeader(header)] : [], isOpaque: true };
  },
  header_mutation: (config) =>
    readMutations([
      ...(config.type.includes('.early_')
        ? config.getList('mutations')
        : (config.getChild('mutations')?.getList('request_mutations') ?? [])),
    ]),
  header_to_metadata: (config) => {
    const rules = config.getList('request_rules');
    const removed = rules.filter((rule) => rule.isTrue('remove'));
    return {
      adds: listRuleOutputs(rules, 'header_to_metadata'),
      addsFromResponse: listRuleOutputs(config.getList('response_rules'), 'header_to_metadata'),
      removes: select(removed, 'header').map(toHeader),
    };
  },
  json_to_metadata: (config) => {
    const list = (field: string): Input[] =>
      listRuleOutputs(config.getChild(field)?.getList('rules') ?? [], 'json_to_metadata');
    return { adds: list('request_rules'), addsFromResponse: list('response_rules') };
  },
  set_metadata: (config) => ({
    adds: [config, ...config.getList('metadata')].flatMap((own) =>
      select(own, 'metadata_namespace').flatMap((namespace) =>
        toNamespaceAndKeys(namespace, Object.keys(own.getChild('value')?.fields ?? {})),
      ),
    ),
  }),
  api_key_auth: (config) => {
    const adds = select(config, 'forwarding', 'header').map(toHeader);
    const sources = select(config, 'key_sources', 'header').map(toHeader);
    const isHidden = config.getChild('forwarding')?.isTrue('hide_credentials');
    // With a second source, a client can put anything in the first one.
    const verified = config.getList('key_sources').length === 1 ? [...adds, ...sources] : adds;
    return { adds, removes: isHidden ? sources : [], verified };
  },
  basic_auth: (config) => {
    const adds = select(config, 'forward_username_header').map(toHeader);
    return { adds, verified: adds };
  },
};

/** Many routes share a filter. */
const knownEffects = new WeakMap<Message, Effects>();

const NO_EFFECTS: Effects = { adds: [], removes: [], changes: [], isOpaque: false };
const getType = (filter: Message): string =>
  filter.getChild('typed_config')?.type || filter.getText('name');

/** Returns what the filter does wherever it runs, before any route changes that. */
export function readOwnEffects(filter: Message): Effects {
  return knownEffects.getOrInsertComputed(filter, () => {
    const config = filter.getChild('typed_config');
    const name = /\.(\w+)\.v3\./.exec(getType(filter))?.[1] ?? '';
    const read = config && Object.hasOwn(READERS, name) ? READERS[name] : undefined;
    return { ...NO_EFFECTS, isOpaque: !read, ...read?.(config as Message) };
  });
}

/** `override` is the route's own configuration of the filter, which the check does not interpret. */
export function readEffects(
  filter: Message,
  override: Message | undefined,
  conditions: readonly Condition[],
): Effects {
  if (INERT_FILTER.test(getType(filter)) || (filter.isTrue('disabled') && !override))
    return NO_EFFECTS;
  const effects = readOwnEffects(filter);
  if (override === undefined) return { ...effects, ...effects.narrow?.(conditions) };
  if (override.isTrue('disabled')) return { ...NO_EFFECTS, isOpaque: true, isOff: true };
  return { ...NO_EFFECTS, adds: effects.adds, verified: effects.verified, isOpaque: true };
}
