/**
 * The validated, frozen configuration from the environment, grouped by the module that uses it. Limits are not
 * included, because they change at runtime.
 */
import type { buildSettings } from './build-settings.ts';

export type Settings = ReturnType<typeof buildSettings>;
export type AdminSettings = NonNullable<Settings['server']['admin']>;
export type ServerTlsFiles = NonNullable<Settings['server']['grpcTls']>;
export type RedisSettings = NonNullable<Settings['redis']>;
export type QuotaSettings = Settings['quota'];
export type QuotaTlsFiles = NonNullable<QuotaSettings['tls']>;
export type EventSettings = NonNullable<Settings['events']>;
export type XdsSettings = NonNullable<Settings['limits']['xds']>;
export type StatsdSettings = NonNullable<Settings['metrics']['statsd']>;
