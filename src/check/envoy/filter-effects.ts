/** What an action reads from a request, and what Envoy's other filters add to the request or remove from it. */
import { Message, type Value } from './message.ts';

/** A request header or a namespace of dynamic metadata, as messages name it. */
export type Input = `the header ${string}` | `the metadata ${string}`;

export interface Effects {
  readonly adds: readonly Input[];
  readonly removes: readonly Input[];
  /** The filter runs code or calls a service, so it may add anything. */
  readonly isOpaque: boolean;
  /** Whether `removes` applies to every request whose path starts with `path`. Absent if it always does. */
  readonly removesAt?: (path: string) => boolean;
}

export const JWT_FILTER = 'envoy.filters.http.jwt_authn';
export const AUTHZ_FILTER = 'envoy.filters.http.ext_authz';
/** These filters add nothing that an action is likely to read. */
const INERT_FILTER =
  /\b(?:router|cors|(?:local_)?rate_?limit|rbac|health_check|fault|buffer|compressor|csrf|grpc_(?:web|stats))\b/;

export const toHeader = (name: string): Input => `the header ${name.toLowerCase()}`;
/** jwt_authn shows which keys of its namespace it writes. For other filters, only the namespace is compared. */
export const toMetadata = (namespace: string, key = ''): Input =>
  `the metadata ${namespace === JWT_FILTER && key !== '' ? `${namespace}:${key}` : namespace}`;

const listMatches = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, name = '']) => name);

/** Lists what the actions and the cost of an item need. */
export function listInputs(item: Message): Input[] {
  const inputs: Input[] = [];
  let code = item.getChild('hits_addend')?.getText('format') ?? '';
  for (const action of item.getList('actions')) {
    const [options] = Object.values(action.fields);
    if (!(options instanceof Message)) continue;
    const settings = options.getChild('typed_config') ?? options;
    const key = settings.getChild('metadata_key');
    code += ` ${settings.getText('text')}`;
    if (settings.has('header_name')) inputs.push(toHeader(settings.getText('header_name')));
    if (key !== undefined && /^(?:DYNAMIC|0|)$/i.test(settings.getText('source')))
      inputs.push(toMetadata(key.getText('key'), key.getList('path')[0]?.getText('key')));
    for (const matcher of settings.getList('headers'))
      inputs.push(toHeader(matcher.getText('name')));
  }
  return [
    ...inputs,
    ...listMatches(code, /(?:%REQ\(|request\.headers\[["'])([\w-]+)[)"']/g).map(toHeader),
    ...listMatches(code, /(?:%DYNAMIC_METADATA\(|filter_metadata\[["'])([\w.-]+)/g).map((name) =>
      toMetadata(name),
    ),
  ];
}

/** Returns the texts at a path of fields, through any lists. */
export function select(value: Value, ...path: readonly string[]): string[] {
  const [name, ...rest] = path;
  if (Array.isArray(value)) return value.flatMap((item) => select(item, ...path));
  if (name === undefined) return typeof value === 'string' && value !== '' ? [value] : [];
  return value instanceof Message ? select(value.get(name), ...rest) : [];
}

type Reader = (config: Message) => Partial<Effects>;

/** Omits the options that only rewrite a header or give it a default, because those expect the client to send it. */
export function listNewHeaders(options: readonly Message[]): Input[] {
  return options.flatMap((option) => {
    const [name = '', value = ''] = ['key', 'value'].map((field) =>
      option.getChild('header')?.getText(field).toLowerCase(),
    );
    const isNew =
      option.getText('append_action') !== 'ADD_IF_ABSENT' && !value.includes(`(${name}`);
    return isNew ? [toHeader(name)] : [];
  });
}

function readMutations(mutations: Message[]): Partial<Effects> {
  const options = mutations.flatMap((mutation) => mutation.getList('append'));
  const adds = listNewHeaders(options);
  const removes = select(mutations, 'remove').map(toHeader);
  return { adds, removes, isOpaque: adds.length < options.length };
}

/** The first rule that can match a request decides, and a rule without a requirement leaves the token alone. */
function requiresToken(config: Message, path: string): boolean {
  const rule = config.getList('rules').find((own) => {
    const prefix = own.getChild('match')?.getText('prefix') ?? '';
    return path.startsWith(prefix) || prefix.startsWith(path);
  });
  return (
    rule !== undefined &&
    (rule.has('requires') || rule.has('requirement_name')) &&
    select(rule, 'match', 'prefix').some((prefix) => path.startsWith(prefix))
  );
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
  return {
    adds: [
      ...select(providers, 'claim_to_headers', 'header_name').map(toHeader),
      ...select(providers, 'forward_payload_header').map(toHeader),
      ...keys.flatMap((key) => [toMetadata(JWT_FILTER), toMetadata(JWT_FILTER, key)]),
    ],
    removes: removesToken ? [toHeader('authorization')] : [],
    removesAt: (path) => requiresToken(config, path),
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
    isOpaque: true,
  };
};

/** The keys are the packages of the filters' configuration types. */
const READERS: Readonly<Record<string, Reader>> = {
  jwt_authn: readJwt,
  lua: readLua,
  ext_authz: (config) => {
    const response = config.getChild('http_service', 'authorization_response') ?? null;
    const headers = select(response, 'allowed_upstream_headers', 'patterns', 'exact');
    return { adds: [toMetadata(AUTHZ_FILTER), ...headers.map(toHeader)], isOpaque: true };
  },
  header_mutation: (config) =>
    readMutations([
      ...(config.type.includes('.early_')
        ? config.getList('mutations')
        : (config.getChild('mutations')?.getList('request_mutations') ?? [])),
    ]),
  header_to_metadata: (config) => {
    const rules = config.getList('request_rules');
    const namespaces = rules
      .flatMap((rule) => [
        ...rule.getList('on_header_present'),
        ...rule.getList('on_header_missing'),
      ])
      .map((pair) => pair.getText('metadata_namespace') || 'envoy.filters.http.header_to_metadata');
    const removed = rules.filter((rule) => rule.isTrue('remove'));
    return {
      adds: namespaces.map((name) => toMetadata(name)),
      removes: select(removed, 'header').map(toHeader),
    };
  },
  set_metadata: (config) => ({
    adds: select([config, config.get('metadata')], 'metadata_namespace').map((name) =>
      toMetadata(name),
    ),
  }),
  api_key_auth: (config) => ({
    adds: select(config, 'forwarding', 'header').map(toHeader),
    removes: config.getChild('forwarding')?.isTrue('hide_credentials')
      ? select(config, 'key_sources', 'header').map(toHeader)
      : [],
  }),
  basic_auth: (config) => ({ adds: select(config, 'forward_username_header').map(toHeader) }),
};

/** Many routes share a filter. */
const knownEffects = new WeakMap<Message, Effects>();

/** `isOverridden` means that the route has its own configuration of the filter, which the check does not read. */
export function readEffects(filter: Message, isOverridden: boolean): Effects {
  const config = filter.getChild('typed_config');
  const type = config?.type || filter.getText('name');
  const name = /\.(\w+)\.v3\./.exec(type)?.[1] ?? '';
  const none = { adds: [], removes: [], isOpaque: false };
  if (INERT_FILTER.test(type) || (filter.isTrue('disabled') && !isOverridden)) return none;
  const read = config && Object.hasOwn(READERS, name) ? READERS[name] : undefined;
  const effects = knownEffects.get(filter) ?? {
    ...none,
    isOpaque: !read,
    ...read?.(config as Message),
  };
  knownEffects.set(filter, effects);
  return isOverridden ? { ...effects, removes: [], isOpaque: true } : effects;
}
