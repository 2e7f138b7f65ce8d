/**
 * Parses REDIS_URL in the forms that envoyproxy/ratelimit accepts: `host:port`, a `redis://` or `rediss://` URL, a Unix
 * socket path, a primary's name followed by Sentinels, or cluster nodes. If REDIS_SOCKET_TYPE is unset, a path means a
 * Unix socket and anything else means TCP. (envoyproxy/ratelimit always defaults to `unix`.)
 */
import { splitHostPort } from './parse-value.ts';
import type { Address } from './row.ts';
import { Secret } from './secret.ts';

export type RedisTarget =
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number }
  | { readonly kind: 'unix'; readonly path: string }
  | {
      readonly kind: 'sentinel';
      /** The name under which the Sentinels monitor the primary. */
      readonly primary: string;
      readonly sentinels: readonly SentinelTarget[];
    }
  /** Seed nodes, from which the others are discovered. */
  | { readonly kind: 'cluster'; readonly nodes: readonly Address[] };

/** Each Sentinel has its own credentials. If they are unset, `username` is '' and `password` is null. */
export interface SentinelTarget extends Address {
  readonly username: string;
  readonly password: Secret | null;
}

export interface RedisEndpoint {
  readonly target: RedisTarget;
  /** '' if unset. */
  readonly username: string;
  readonly password: Secret | null;
  /** 0 unless the URL specifies a database. */
  readonly database: number;
  /** True if the scheme is rediss://. */
  readonly isSecure: boolean;
}

/** An invalid URL gives `expected`, which completes "VARIABLE must be …", or `text`, a full explanation. */
export type RedisEndpointResult =
  | { readonly endpoint: RedisEndpoint; readonly isTcpAssumed: boolean }
  | { readonly expected: string }
  | { readonly text: string };

export type RedisType = 'SINGLE' | 'SENTINEL' | 'CLUSTER' | 'PROXY';
export type SocketType = 'unix' | 'tcp' | 'tcp4' | 'tcp6' | null;

const DEFAULT_PORT = 6379;
/** The list is capped because all Sentinels are queried concurrently. */
const SENTINELS_MAX = 32;
const SEED_NODES_MAX = 32;
const SINGLE_ADDRESS_EXPECTED =
  'host:port, redis[s]://[user:password@]host[:port][/database], or the path of a unix socket';
/** Each applies unless the URL also has the value in its usual place. */
const URL_PARAMETERS: readonly string[] = ['db', 'username', 'password'];
/** This text matches envoyproxy/ratelimit. */
const SENTINEL_FORMAT_MESSAGE =
  'Expected master name and a list of urls for the sentinels, in the format: ' +
  '<redis master name>,<sentinel1>,...,<sentineln>';

/** `socketType` is null if its variable is unset. Sentinels and cluster nodes always use TCP. */
export function parseRedisUrl(
  url: string,
  type: RedisType,
  socketType: SocketType,
): RedisEndpointResult {
  if (type === 'SENTINEL') return parseSentinels(url);
  if (type === 'CLUSTER') return parseCluster(url);
  // A URL's password may contain a comma.
  if (url.replace(/\/\/[^/]*@|\?.*/g, '').includes(',')) {
    return {
      expected: `a single address with type ${type}: only SENTINEL and CLUSTER accept a list`,
    };
  }
  const result = parseSingle(url, socketType);
  if (type === 'PROXY' && 'endpoint' in result && result.endpoint.database !== 0) {
    return { expected: 'a URL without a database number: a proxy supports only database 0' };
  }
  return result;
}

/** Parses a password or `user:password`. */
export function parseRedisAuth(text: string): { username: string; password: Secret } {
  const colon = text.indexOf(':');
  if (colon < 0) return { username: '', password: new Secret(text) };
  return { username: text.slice(0, colon), password: new Secret(text.slice(colon + 1)) };
}

export function createRedisEndpoint(target: RedisTarget): RedisEndpoint {
  return { target, username: '', password: null, database: 0, isSecure: false };
}

function parseSentinels(url: string): RedisEndpointResult {
  const [primary = '', ...parts] = url.split(',').map((part) => part.trim());
  if (parts.length === 0) return { text: SENTINEL_FORMAT_MESSAGE };
  if (!/^[\w.-]{1,128}$/.test(primary)) {
    return {
      text: `${SENTINEL_FORMAT_MESSAGE}; the name may contain only letters, digits and ._-`,
    };
  }
  if (parts.length > SENTINELS_MAX)
    return { expected: `a list of at most ${SENTINELS_MAX} sentinels` };
  const sentinels: SentinelTarget[] = [];
  let isSecure = false;
  for (const [index, part] of parts.entries()) {
    const result = parseSingle(part, 'tcp');
    if (!('endpoint' in result) || result.endpoint.target.kind !== 'tcp') {
      return { text: `${SENTINEL_FORMAT_MESSAGE}; sentinel ${index + 1} is not host:port` };
    }
    const { target, database, username, password } = result.endpoint;
    if (database !== 0)
      return { expected: 'a URL without a database number: Sentinels have no databases' };
    sentinels.push({ host: target.host, port: target.port, username, password });
    isSecure ||= result.endpoint.isSecure;
  }
  const endpoint = { ...createRedisEndpoint({ kind: 'sentinel', primary, sentinels }), isSecure };
  return { endpoint, isTcpAssumed: false };
}

function parseCluster(url: string): RedisEndpointResult {
  const parts = url.split(',').map((part) => part.trim());
  if (parts.length > SEED_NODES_MAX)
    return { expected: `a list of at most ${SEED_NODES_MAX} nodes` };
  const results = parts.map((part) => parseSingle(part, 'tcp'));
  const nodes: Address[] = [];
  let first: RedisEndpoint | null = null;
  for (const [index, result] of results.entries()) {
    if (!('endpoint' in result) || result.endpoint.target.kind !== 'tcp') {
      return {
        expected: `a comma-separated list of nodes, but node ${index + 1} is not host:port`,
      };
    }
    const { target, database } = result.endpoint;
    if (database !== 0)
      return {
        expected: 'a URL without a database number: Redis Cluster supports only database 0',
      };
    nodes.push({ host: target.host, port: target.port });
    first ??= result.endpoint;
  }
  return {
    endpoint: {
      ...(first ?? createRedisEndpoint({ kind: 'cluster', nodes })),
      target: { kind: 'cluster', nodes },
    },
    isTcpAssumed: false,
  };
}

function parseSingle(url: string, socketType: SocketType): RedisEndpointResult {
  if (/^rediss?:\/\//i.test(url)) return parseSchemeUrl(url, socketType);
  if (url.startsWith('/') || (socketType === 'unix' && /^[^:@]+$/.test(url))) {
    if (socketType !== null && socketType !== 'unix')
      return { expected: 'host:port, because the socket type is tcp' };
    return { endpoint: createRedisEndpoint({ kind: 'unix', path: url }), isTcpAssumed: false };
  }
  const address = parseConnectAddress(url);
  if (address === null) return { expected: SINGLE_ADDRESS_EXPECTED };
  if (socketType === 'unix') return { expected: 'a path, because the socket type is unix' };
  const { host, port } = address;
  return {
    endpoint: createRedisEndpoint({ kind: 'tcp', host, port }),
    isTcpAssumed: socketType === null,
  };
}

function parseConnectAddress(text: string): Address | null {
  const address = splitHostPort(text);
  if (address === null || address.port === 0) return null;
  // In Go, `:6379` is a port on this machine.
  return { host: address.host || 'localhost', port: address.port };
}

function parseSchemeUrl(url: string, socketType: SocketType): RedisEndpointResult {
  if (socketType === 'unix') return { expected: 'a path, because the socket type is unix' };
  const parsed = URL.canParse(url) ? new URL(url) : null;
  if (parsed === null || parsed.hostname === '' || parsed.port === '0' || parsed.hash !== '') {
    return { expected: SINGLE_ADDRESS_EXPECTED };
  }
  const { searchParams: parameters } = parsed;
  // The message omits the unknown name, because it could be part of a password.
  if ([...parameters.keys()].some((name) => !URL_PARAMETERS.includes(name))) {
    return { expected: `a URL with no parameters other than ${URL_PARAMETERS.join(', ')}` };
  }
  const read = (part: string, parameter: string): string | null =>
    part === '' ? (parameters.get(parameter) ?? '') : tryPercentDecode(part);
  const database = read(parsed.pathname.slice(1), 'db');
  const username = read(parsed.username, 'username');
  const password = read(parsed.password, 'password');
  if (username === null || password === null || database === null || !/^\d{0,5}$/.test(database)) {
    return { expected: SINGLE_ADDRESS_EXPECTED };
  }
  const host = parsed.hostname.replace(/^\[|\]$/g, '');
  const port = parsed.port === '' ? DEFAULT_PORT : Number(parsed.port);
  return {
    endpoint: {
      target: { kind: 'tcp', host, port },
      username,
      password: password === '' ? null : new Secret(password),
      database: Number(database),
      isSecure: parsed.protocol === 'rediss:',
    },
    isTcpAssumed: false,
  };
}

function tryPercentDecode(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
