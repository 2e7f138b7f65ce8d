/**
 * Creates the password for Amazon ElastiCache IAM authentication: a URL presigned with AWS Signature Version 4, without
 * the scheme. The request is never sent. The server only verifies the signature.
 *
 * Credentials come from settings or AWS files, never from the network. A token is valid for 15 minutes, but a
 * connection stays authenticated for hours (login-renewal.ts).
 */
import { createHash, createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { WallMs } from '../../../core/time.ts';

export interface IamLogin {
  readonly cacheName: string;
  readonly userId: string;
  readonly isServerless: boolean;
  /** '' to read the region from the AWS config file. */
  readonly region: string;
  /** Null to read the credentials from `files`. */
  readonly keys: {
    readonly accessKeyId: string;
    readonly secretAccessKey: { reveal(): string };
    readonly sessionToken: string;
  } | null;
  /** The credentials file, then the config file. */
  readonly files: readonly string[];
  readonly profile: string;
}

interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string;
}

/** redis-error-rows.ts classifies this error by its `code`. */
class IamError extends Error {
  readonly code = 'AWS_CREDENTIALS';
}

const TOKEN_TTL_SECONDS = 900;

/** Rereads the credentials, so that a rotation applies at once. Throws if they or the region cannot be found. */
export function createIamToken(login: IamLogin, now: WallMs): string {
  return signToken(login, loadCredentials(login), loadRegion(login), now);
}

function signToken(
  { cacheName, userId, isServerless }: IamLogin,
  { accessKeyId, secretAccessKey, sessionToken }: Credentials,
  region: string,
  now: WallMs,
): string {
  const time = new Date(now).toISOString().replace(/[-:]|\.\d+/g, '');
  const scope = `${time.slice(0, 8)}/${region}/elasticache/aws4_request`;
  const query: (readonly [string, string])[] = [
    ['Action', 'connect'],
    ['User', userId],
    ...(isServerless ? [['ResourceType', 'ServerlessCache'] as const] : []),
    ['X-Amz-Algorithm', 'AWS4-HMAC-SHA256'],
    ['X-Amz-Credential', `${accessKeyId}/${scope}`],
    ['X-Amz-Date', time],
    ['X-Amz-Expires', String(TOKEN_TTL_SECONDS)],
    ['X-Amz-SignedHeaders', 'host'],
    ...(sessionToken === '' ? [] : [['X-Amz-Security-Token', sessionToken] as const]),
  ];
  const parameters = query.map(([name, value]) => `${name}=${percentEncode(value)}`);
  const request = [
    'GET',
    '/',
    parameters.toSorted().join('&'),
    `host:${cacheName.toLowerCase()}`,
    '',
    'host',
    hash(''),
  ];
  const toSign = ['AWS4-HMAC-SHA256', time, scope, hash(request.join('\n'))].join('\n');
  const key = scope
    .split('/')
    .reduce<string | Buffer>((secret, part) => hmac(secret, part), `AWS4${secretAccessKey}`);
  return `${cacheName}/?${parameters.join('&')}&X-Amz-Signature=${hmac(key, toSign).toString('hex')}`;
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

function hmac(key: string | Buffer, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}

/** Percent-encodes everything except the unreserved characters of RFC 3986. */
function percentEncode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function loadCredentials({ keys, files, profile }: IamLogin): Credentials {
  if (keys !== null) return { ...keys, secretAccessKey: keys.secretAccessKey.reveal() };
  for (const path of files) {
    const section = readSection(path, profile);
    const accessKeyId = section.get('aws_access_key_id') ?? '';
    const secretAccessKey = section.get('aws_secret_access_key') ?? '';
    if (accessKeyId === '' || secretAccessKey === '') continue;
    return { accessKeyId, secretAccessKey, sessionToken: section.get('aws_session_token') ?? '' };
  }
  const paths = files.join(' and ');
  throw new IamError(
    `no AWS credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add them to profile ${profile} in ${paths}`,
  );
}

function loadRegion({ region, files, profile }: IamLogin): string {
  if (region !== '') return region;
  for (const path of files) {
    const fileRegion = readSection(path, profile).get('region') ?? '';
    if (fileRegion !== '') return fileRegion;
  }
  throw new IamError(
    'no AWS region: set REDIS_AWS_IAM_REGION or AWS_REGION, or add a region to the AWS config file',
  );
}

/** Reads `[name]` or `[profile name]` from an INI file. A missing file or section gives an empty map. */
function readSection(path: string, profile: string): ReadonlyMap<string, string> {
  const section = new Map<string, string>();
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch {
    return section;
  }
  let isInProfile = false;
  for (const line of text.split(/\r?\n/)) {
    const heading = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line);
    if (heading !== null) isInProfile = heading[1] === profile;
    const pair = /^([a-z_]+)\s*=\s*(.*?)\s*$/.exec(line);
    if (isInProfile && pair !== null) section.set(pair[1] as string, pair[2] as string);
  }
  return section;
}
