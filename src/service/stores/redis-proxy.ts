/**
 * What this process knows about a proxy in front of a Redis. Features ask here instead of reading REDIS_TYPE, because a
 * proxy is usually detected: when the counter store connects, which is after startup if Redis is unavailable until then.
 */
import type { ProxyKind } from '../../counters/redis/proxy/endpoint.ts';
import type { RedisSettings } from '../../settings/settings.ts';

class RedisProxy {
  /** Never returns to null. A declared proxy may be of either kind, so it counts as the more limited one. */
  #kind: ProxyKind | null;
  readonly #listeners: (() => void)[] = [];

  constructor({ isProxy }: RedisSettings) {
    this.#kind = isProxy ? 'first-key' : null;
  }

  get isPresent(): boolean {
    return this.#kind !== null;
  }

  /** Whether keys with one hash tag may be on different servers, which rules out scripts with several shared keys. */
  get splitsKeys(): boolean {
    return this.#kind === 'first-key';
  }

  readonly recordDetection = (kind: ProxyKind): void => {
    if (this.#kind !== null) return;
    this.#kind = kind;
    for (const listener of this.#listeners.splice(0)) listener();
  };

  /** Calls the listener at most once, and not for a proxy that is already known. */
  onDetected(listener: () => void): void {
    if (this.#kind === null) this.#listeners.push(listener);
  }

  /** Like `onDetected`, if `splitsKeys` turns true. */
  onKeysSplit(listener: () => void): void {
    this.onDetected(() => {
      if (this.splitsKeys) listener();
    });
  }
}

const proxies = new WeakMap<RedisSettings, RedisProxy>();

export function getRedisProxy(redis: RedisSettings): RedisProxy {
  return proxies.getOrInsertComputed(redis, () => new RedisProxy(redis));
}
