/**
 * Creates the password for Amazon ElastiCache IAM authentication: a URL presigned with AWS Signature Version 4, without
 * the scheme. The request is never sent. The server only verifies the signature. A token is valid for 15 minutes, but a
 * connection stays authenticated for hours (login-renewal.ts).
 *
 * This module loads the AWS SDK, so import it lazily.
 */
import { defaultProvider } from '@aws-sdk/credential-provider-node';
import { Sha256 } from '@smithy/core/checksum';
import { loadSharedConfigFiles } from '@smithy/core/config';
import { buildQueryString } from '@smithy/core/protocols';
import { SignatureV4 } from '@smithy/signature-v4';
import { getErrorMessage } from '../../../core/error-text.ts';
import type { DurationMs, WallMs } from '../../../core/time.ts';
import { awaitWithin } from '../../../runtime/waits.ts';

export interface IamLogin {
  readonly cacheName: string;
  readonly userId: string;
  readonly isServerless: boolean;
  /** '' to read the region from the AWS config file. */
  readonly region: string;
  /** Null to get the credentials from `files`, or else from the role of the pod, task or instance. */
  readonly keys: {
    readonly accessKeyId: string;
    readonly secretAccessKey: { reveal(): string };
    readonly sessionToken: string;
  } | null;
  readonly files: readonly [credentials: string, config: string];
  readonly profile: string;
}

type CredentialProvider = ReturnType<typeof defaultProvider>;
type Credentials = Awaited<ReturnType<CredentialProvider>>;

/** redis-error-rows.ts classifies this error by its `code`. */
class IamError extends Error {
  readonly code = 'AWS_CREDENTIALS';
}

const TOKEN_TTL_SECONDS = 900;
/** A login waits this long for credentials. A slower lookup continues, and serves the next login. */
const CREDENTIALS_WAIT_MS: DurationMs = 5000;
/** By default, the SDK waits forever for STS. */
const STS_TIMEOUTS = { connectionTimeout: 2000, requestTimeout: 5000, throwOnRequestTimeout: true };

/** A provider caches its credentials and refreshes a role's. */
interface CachedProvider {
  readonly profileText: string;
  readonly provide: CredentialProvider;
  /** When the credentials that it last returned expire. */
  expiresAt: WallMs;
}

const providers = new WeakMap<IamLogin, CachedProvider>();

/** Rereads the AWS files, so that a rotation applies at once. Rejects if credentials or the region cannot be found. */
export async function createIamToken(login: IamLogin, now: () => WallMs): Promise<string> {
  const { cacheName, userId, isServerless } = login;
  const profile = await readProfile(login);
  const region = login.region || (profile['region'] ?? '');
  if (region === '') {
    throw new IamError(
      'no AWS region: set REDIS_AWS_IAM_REGION or AWS_REGION, or add a region to the AWS config file',
    );
  }
  const credentials = await loadCredentials(login, region, JSON.stringify(profile));
  const signer = new SignatureV4({ service: 'elasticache', region, credentials, sha256: Sha256 });
  const host = cacheName.toLowerCase();
  const request = {
    method: 'GET',
    protocol: 'http:',
    hostname: host,
    path: '/',
    headers: { host },
    query: {
      Action: 'connect',
      User: userId,
      ...(isServerless && { ResourceType: 'ServerlessCache' }),
    },
  };
  const signingDate = new Date(now());
  const { query = {} } = await signer.presign(request, {
    expiresIn: TOKEN_TTL_SECONDS,
    signingDate,
  });
  return `${cacheName}/?${buildQueryString(query)}`;
}

function buildFileOptions({ files: [filepath, configFilepath], profile }: IamLogin) {
  return { filepath, configFilepath, profile, ignoreCache: true };
}

async function readProfile(login: IamLogin): Promise<Record<string, string | undefined>> {
  const { configFile, credentialsFile } = await loadSharedConfigFiles(buildFileOptions(login));
  return { ...configFile[login.profile], ...credentialsFile[login.profile] };
}

async function loadCredentials(
  login: IamLogin,
  region: string,
  profileText: string,
): Promise<Credentials> {
  const { keys, files, profile } = login;
  if (keys !== null) return { ...keys, secretAccessKey: keys.secretAccessKey.reveal() };
  let provider = providers.get(login);
  // After a failed refresh, a provider returns its expired credentials for minutes. A new provider asks AWS again.
  if (provider?.profileText !== profileText || provider.expiresAt <= Date.now()) {
    const clientConfig = { region, requestHandler: STS_TIMEOUTS };
    provider = {
      profileText,
      provide: defaultProvider({ ...buildFileOptions(login), clientConfig }),
      expiresAt: Infinity,
    };
    providers.set(login, provider);
  }
  let cause = `no response in ${CREDENTIALS_WAIT_MS / 1000} s`;
  try {
    const credentials = await awaitWithin(provider.provide(), CREDENTIALS_WAIT_MS);
    if (credentials !== undefined) {
      provider.expiresAt = credentials.expiration?.getTime() ?? Infinity;
      if (provider.expiresAt > Date.now()) return credentials;
      cause = `they expired at ${new Date(provider.expiresAt).toISOString()}`;
    }
  } catch (error) {
    cause = getErrorMessage(error);
  }
  throw new IamError(
    `no AWS credentials (${cause}): check the role of this pod, task or instance, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add them to profile ${profile} in ${files.join(' or ')}`,
  );
}
