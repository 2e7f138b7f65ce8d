/**
 * Builds the settings of the main Redis and of the optional Redis for per-second limits. The per-second Redis has its
 * own address and credentials, and shares the other settings.
 */
import { toCallTimeout } from '../../core/call-timeout.ts';
import type { DurationMs } from '../../core/time.ts';
import { type BreakerThresholds, parseBreakerThresholds } from '../breaker-thresholds.ts';
import type { SettingsContext } from '../context.ts';
import {
  createRedisEndpoint,
  parseRedisAuth,
  parseRedisUrl,
  type RedisEndpoint,
} from '../redis-target.ts';
import type { RedisPrefix } from '../rows/redis-second.ts';
import { Secret } from '../secret.ts';
import { SETTINGS_TABLE, type Values } from '../table.ts';

const TLS_FILES = ['REDIS_TLS_CACERT', 'REDIS_TLS_CLIENT_CERT', 'REDIS_TLS_CLIENT_KEY'] as const;
const SETTINGS_REQUIRING_PER_SECOND = [
  'REDIS_PERSECOND_URL',
  'REDIS_PERSECOND_TYPE',
  'REDIS_PERSECOND_SOCKET_TYPE',
  'REDIS_PERSECOND_AUTH',
  'REDIS_PERSECOND_AUTH_FILE',
  'REDIS_PERSECOND_SENTINEL_AUTH',
  'REDIS_PERSECOND_TLS',
  'REDIS_PERSECOND_TIMEOUT',
  'REDIS_PERSECOND_IO_TIMEOUT',
  'REDIS_PERSECOND_TCP_KEEPALIVE',
  'REDIS_PERSECOND_AWS_IAM_AUTH',
  'REDIS_PERSECOND_GCP_IAM_AUTH',
] as const;

/** Envoy's default timeout for the entire rate limit call. */
const ENVOY_TIMEOUT_MS = 20;
/** REDIS_IO_TIMEOUT=0 means no timeout in envoyproxy/ratelimit. Weir always needs a timeout, and uses this one. */
const NO_TIMEOUT_FALLBACK_MS = 60_000;

/** `redis` is null if counters are in memory. `redisPerSecond` is null unless a second Redis is in use. */
export function buildRedisSettings(context: SettingsContext, backend: 'redis' | 'memory') {
  const { values, isSet, notes } = context;
  if (backend === 'memory') {
    noteUnusedRedis(context);
    return { redis: null, redisPerSecond: null };
  }
  const breakers = parseBreakerThresholds(values, context.problems);
  const redis = buildInstanceSettings(context, 'REDIS', breakers);
  const redisPerSecond = values.REDIS_PERSECOND
    ? buildInstanceSettings(context, 'REDIS_PERSECOND', breakers)
    : null;
  if (redisPerSecond === null) {
    for (const name of SETTINGS_REQUIRING_PER_SECOND) {
      if (isSet(name)) notes.push(`${name} has no effect while REDIS_PERSECOND is false`);
    }
  }
  if (redis.tls === null && (redisPerSecond?.tls ?? null) === null) noteUnusedTls(context);
  return { redis, redisPerSecond };
}

/**
 * Counters are in memory, so each replica allows the full limit. An operator who set Redis variables probably does not
 * expect that, so each such variable gets a note.
 */
function noteUnusedRedis({ values, isSet, notes }: SettingsContext): void {
  const cause = values.BACKEND_TYPE === '' ? ': set REDIS_URL' : ' (BACKEND_TYPE=memory)';
  for (const { name, noEffectReason } of SETTINGS_TABLE) {
    const setting = name as keyof Values;
    if (noEffectReason !== undefined || !name.startsWith('REDIS_') || !isSet(setting)) continue;
    if (values[setting] !== false)
      notes.push(`${name} has no effect while counters are in memory${cause}`);
  }
}

function buildInstanceSettings(
  context: SettingsContext,
  prefix: RedisPrefix,
  breakers: BreakerThresholds,
) {
  const { values, problems } = context;
  const { isSecure, ...endpoint } = parseEndpoint(context, prefix);
  const auth = values[`${prefix}_AUTH`];
  const authFile = values[`${prefix}_AUTH_FILE`];
  // This text matches envoyproxy/ratelimit.
  if (auth !== '' && authFile !== '') {
    problems.push(`${prefix}_AUTH and ${prefix}_AUTH_FILE are mutually exclusive`);
  }
  const usesTls = values[`${prefix}_TLS`] || isSecure;
  return {
    ...endpoint,
    ...(auth === '' ? {} : withUrlUsername(parseRedisAuth(auth), endpoint.username)),
    /** A file with credentials, which is read for each new connection. It takes precedence over `password`. */
    authFile: authFile || null,
    iam:
      buildGoogleIamSettings(context, prefix, usesTls) ??
      buildIamSettings(context, prefix, usesTls),
    target: withSentinelAuth(context, prefix, endpoint.target),
    /** The address belongs to a proxy in front of several Redis servers. */
    isProxy: values[`${prefix}_TYPE`] === 'PROXY',
    tls: usesTls ? buildTlsSettings(context, endpoint.target) : null,
    ...toCallTimeout(resolveTimeout(context, prefix)),
    /** A negative value disables keepalive. */
    keepAliveMs: Math.ceil(values[`${prefix}_TCP_KEEPALIVE`]),
    batchChargesMax: values.REDIS_BATCH_CHARGES_MAX,
    allowsNodeCalls: values.REDIS_CLUSTER_CALL_PER_NODE,
    queuedRequestsMax: values.REDIS_QUEUED_REQUESTS_MAX,
    breakers,
  } as const;
}

/**
 * REDIS_IO_TIMEOUT takes precedence over REDIS_TIMEOUT. A timeout as long as Envoy's default, or longer, gets a note:
 * it can leave too little time for the response.
 */
function resolveTimeout(
  { values, getEnv, notes }: SettingsContext,
  prefix: RedisPrefix,
): DurationMs | 'auto' {
  const ioTimeout = values[`${prefix}_IO_TIMEOUT`];
  const name = `${prefix}${ioTimeout === '' ? '' : '_IO'}_TIMEOUT` as const;
  const timeout =
    ioTimeout === '' ? values[`${prefix}_TIMEOUT`] : ioTimeout || NO_TIMEOUT_FALLBACK_MS;
  if (timeout === 'auto') return timeout;
  const timeoutMs = Math.ceil(timeout);
  if (timeoutMs < ENVOY_TIMEOUT_MS) return timeoutMs;
  notes.push(
    `${name}=${getEnv(name)}: Envoy waits ${ENVOY_TIMEOUT_MS}ms by default and then allows the request. ` +
      `Unset ${name}, and Weir follows Envoy's timeout`,
  );
  return timeoutMs;
}

/** If REDIS_AUTH has only a password, the user name comes from the URL. */
function withUrlUsername(
  { username, password }: ReturnType<typeof parseRedisAuth>,
  urlUsername: string,
) {
  return { username: username === '' ? urlUsername : username, password };
}

function parseEndpoint(
  { values, isSet, problems, notes }: SettingsContext,
  prefix: RedisPrefix,
): RedisEndpoint {
  const type = values[`${prefix}_TYPE`];
  const socketType = isSet(`${prefix}_SOCKET_TYPE`) ? values[`${prefix}_SOCKET_TYPE`] : null;
  if (socketType === 'unix' && (type === 'CLUSTER' || type === 'SENTINEL')) {
    notes.push(`${prefix}_SOCKET_TYPE has no effect with ${prefix}_TYPE=${type}`);
  } else if (socketType === 'tcp4' || socketType === 'tcp6') {
    notes.push(`${prefix}_SOCKET_TYPE=${socketType} acts as tcp: Weir tries both address families`);
  }
  if (type === 'CLUSTER' && values.KEY_FORMAT === 'reference') {
    problems.push(
      `${prefix}_TYPE=CLUSTER does not support KEY_FORMAT=reference: those keys have no hash tag ` +
        'to keep the counters of a request on one node; use KEY_FORMAT=exact',
    );
  }
  const usesHashTags = type === 'CLUSTER' || (type === 'PROXY' && values.KEY_FORMAT === 'exact');
  if (usesHashTags && values.CACHE_KEY_PREFIX.includes('{')) {
    problems.push(
      `CACHE_KEY_PREFIX must not contain { with ${prefix}_TYPE=${type}: it would replace the hash tag ` +
        'that distributes counters across nodes',
    );
  }
  const result = parseRedisUrl(values[`${prefix}_URL`], type, socketType);
  if ('endpoint' in result) {
    if (result.isTcpAssumed) {
      notes.push(`${prefix}_SOCKET_TYPE is unset: ${prefix}_URL is not a path, so tcp is used`);
    }
    return result.endpoint;
  }
  const examples = {
    SINGLE: 'localhost:6379',
    SENTINEL: 'mymaster,sentinel-1:26379,sentinel-2:26379',
    CLUSTER: 'node-1:6379,node-2:6379',
    PROXY: 'proxy:6379',
  };
  const detail = 'text' in result ? `: ${result.text}` : ` must be ${result.expected}`;
  problems.push(`${prefix}_URL=***${detail}; for example ${prefix}_URL=${examples[type]}`);
  return createRedisEndpoint({ kind: 'unix', path: '' });
}

function withSentinelAuth(
  { values, isSet, notes }: SettingsContext,
  prefix: RedisPrefix,
  target: RedisEndpoint['target'],
): RedisEndpoint['target'] {
  const auth = values[`${prefix}_SENTINEL_AUTH`];
  if (target.kind !== 'sentinel') {
    const type = values[`${prefix}_TYPE`];
    if (isSet(`${prefix}_SENTINEL_AUTH`) && type !== 'SENTINEL') {
      notes.push(`${prefix}_SENTINEL_AUTH has no effect with ${prefix}_TYPE=${type}`);
    }
    return target;
  }
  if (auth === '') return target;
  const login = parseRedisAuth(auth);
  return { ...target, sentinels: target.sentinels.map((sentinel) => ({ ...sentinel, ...login })) };
}

/** The PEM files are read for each connection. A path is null if it is unset. */
function buildTlsSettings(
  { values, isSet, problems, notes }: SettingsContext,
  target: RedisEndpoint['target'],
) {
  const pair = ['REDIS_TLS_CLIENT_CERT', 'REDIS_TLS_CLIENT_KEY'] as const;
  const [unset] = pair.filter((name) => !isSet(name));
  if (unset !== undefined && pair.some((name) => isSet(name))) {
    const set = pair.find((name) => name !== unset);
    const text = `${unset} must be set to a PEM file, because ${set} is set`;
    // This function runs for both the main and the per-second Redis, but the problem is reported once.
    if (!problems.includes(text)) problems.push(text);
  }
  if (values.REDIS_TLS_SKIP_HOSTNAME_VERIFICATION && values.REDIS_TLS_CACERT === '') {
    const text =
      'REDIS_TLS_SKIP_HOSTNAME_VERIFICATION accepts any certificate from a public CA: ' +
      'set REDIS_TLS_CACERT to the CA of your Redis server';
    if (!notes.includes(text)) notes.push(text);
  }
  const [caPath, certPath, keyPath] = TLS_FILES.map((name) => values[name] || null);
  return {
    caPath: caPath ?? null,
    certPath: certPath ?? null,
    keyPath: keyPath ?? null,
    skipsHostnameVerification: values.REDIS_TLS_SKIP_HOSTNAME_VERIFICATION,
    clusterHosts: target.kind === 'cluster' ? target.nodes.map(({ host }) => host) : [],
    system: getSystemCaPaths(values),
  } as const;
}

export function getSystemCaPaths(values: Values): { file?: string; folders?: string } {
  return {
    ...(values.SSL_CERT_FILE === '' ? {} : { file: values.SSL_CERT_FILE }),
    ...(values.SSL_CERT_DIR === '' ? {} : { folders: values.SSL_CERT_DIR }),
  };
}

function noteUnusedTls({ values, isSet, notes }: SettingsContext): void {
  for (const name of TLS_FILES) {
    if (isSet(name)) notes.push(`${name} has no effect while REDIS_TLS is false`);
  }
  if (values.REDIS_TLS_SKIP_HOSTNAME_VERIFICATION) {
    notes.push('REDIS_TLS_SKIP_HOSTNAME_VERIFICATION has no effect while REDIS_TLS is false');
  }
}

/** Returns 'gcp' if Memorystore IAM authentication is enabled. Google's library itself finds the credentials. */
function buildGoogleIamSettings(
  { values, problems, notes }: SettingsContext,
  prefix: RedisPrefix,
  usesTls: boolean,
): 'gcp' | null {
  const name = `${prefix}_GCP_IAM_AUTH` as const;
  if (!values[name]) return null;
  for (const other of ['AUTH', 'AUTH_FILE', 'AWS_IAM_AUTH'] as const) {
    if (values[`${prefix}_${other}`])
      problems.push(`${name} and ${prefix}_${other} are mutually exclusive`);
  }
  if (!usesTls)
    notes.push(`${name} sends a Google access token unencrypted: set ${prefix}_TLS=true`);
  return 'gcp';
}

/**
 * Returns the settings for ElastiCache IAM authentication, or null if it is disabled. The AWS SDK itself reads the
 * variables that describe a role, such as AWS_WEB_IDENTITY_TOKEN_FILE.
 */
function buildIamSettings(context: SettingsContext, prefix: RedisPrefix, usesTls: boolean) {
  const { values, problems, notes, getEnv } = context;
  const name = `${prefix}_AWS_IAM` as const;
  if (!values[`${name}_AUTH`]) return null;
  for (const other of ['AUTH', 'AUTH_FILE'] as const) {
    if (values[`${prefix}_${other}`] === '') continue;
    problems.push(`${name}_AUTH and ${prefix}_${other} are mutually exclusive`);
  }
  for (const needed of ['CACHE_NAME', 'USER_ID'] as const) {
    if (values[`${name}_${needed}`] === '') {
      problems.push(`${name}_${needed} must be set, because ${name}_AUTH is true`);
    }
  }
  if (!usesTls) notes.push(`${name}_AUTH requires TLS: set ${prefix}_TLS=true`);
  const home = getEnv('HOME');
  return {
    cacheName: values[`${name}_CACHE_NAME`],
    userId: values[`${name}_USER_ID`],
    isServerless: values[`${name}_SERVERLESS`],
    /** If '', the region comes from the AWS config file. */
    region: values[`${name}_REGION`] || getEnv('AWS_REGION') || getEnv('AWS_DEFAULT_REGION'),
    /** The AWS access keys from the environment. If null, the SDK looks for credentials, in `files` first. */
    keys: readAwsKeys(getEnv),
    /** The AWS credentials and config files, which are read each time a token is created. */
    files: [
      getEnv('AWS_SHARED_CREDENTIALS_FILE') || `${home}/.aws/credentials`,
      getEnv('AWS_CONFIG_FILE') || `${home}/.aws/config`,
    ],
    profile: getEnv('AWS_PROFILE') || 'default',
  } as const;
}

function readAwsKeys(getEnv: SettingsContext['getEnv']) {
  const accessKeyId = getEnv('AWS_ACCESS_KEY_ID');
  const secretAccessKey = getEnv('AWS_SECRET_ACCESS_KEY');
  if (accessKeyId === '' || secretAccessKey === '') return null;
  // The session token is '' for long-term access keys.
  const sessionToken = getEnv('AWS_SESSION_TOKEN');
  return { accessKeyId, secretAccessKey: new Secret(secretAccessKey), sessionToken } as const;
}
