/** Converts Redis settings to connection options. Unset fields are omitted, and secrets are revealed. */
import type { RedisTarget, SentinelTarget } from './redis-target.ts';
import type { RedisSettings } from './settings.ts';

/** Returns the options that every connection to this Redis gets. */
export function toRedisAccess(redis: RedisSettings) {
  const { authFile, iam, tls, keepAliveMs } = redis;
  const others = { ...(authFile === null ? {} : { authFile }), ...(iam === null ? {} : { iam }) };
  return { ...revealCredentials(redis), ...others, tls, keepAliveMs };
}

function revealCredentials({ username, password }: Pick<SentinelTarget, 'username' | 'password'>) {
  return {
    ...(username === '' ? {} : { username }),
    ...(password === null ? {} : { password: password.reveal() }),
  };
}

export function toRedisAddress(target: Exclude<RedisTarget, { kind: 'cluster' }>) {
  switch (target.kind) {
    case 'tcp':
      return { host: target.host, port: target.port };
    case 'unix':
      return { path: target.path };
    case 'sentinel': {
      const { primary, sentinels } = target;
      return {
        primary,
        sentinels: sentinels.map(({ host, port, ...login }) => ({
          host,
          port,
          ...revealCredentials(login),
        })),
      };
    }
  }
}
