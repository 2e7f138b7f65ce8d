/** Detects misspelled and unknown variables that were probably meant for Weir. */
import { editDistance } from '../core/edit-distance.ts';
import { SETTINGS_TABLE } from './table.ts';

const EDIT_DISTANCE_MAX = 2;
/** Longer names cannot be close to any setting. */
const NAME_LENGTH_MAX = 64;
const NAMES = SETTINGS_TABLE.map(({ name }) => name);
/** Other programs also use these prefixes. '' stands for names without an underscore, such as PORT. */
const COMMON_PREFIXES = ['', 'EXTRA_', 'HTTP_', 'OTEL_', 'SSL_'];
/** Only names with one of these prefixes are compared, so that other programs' variables cause no warnings. */
const SETTING_PREFIXES = new Set(
  NAMES.map(getPrefix).filter((prefix) => !COMMON_PREFIXES.includes(prefix)),
);
/**
 * An unknown variable with one of these prefixes was probably meant for another version of Weir or of
 * envoyproxy/ratelimit.
 */
const RATE_LIMIT_PREFIXES = [
  'CONFIG_GRPC_XDS_',
  'GRPC_CLIENT_TLS_',
  'GRPC_MAX_',
  'GRPC_SERVER_',
  'LIMIT_',
  'MEMCACHE_',
  'REDIS_',
  'STATSD_',
  'TRACING_',
  'USE_CALENDAR_',
  'XDS_CLIENT_',
];
/** Matches the variables that Kubernetes and Docker set for each service, such as REDIS_SERVICE_HOST. */
const SERVICE_LINK_NAME =
  /_(?:SERVICE_HOST|SERVICE_PORT(?:_\w+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_\w+)?)?|NAME|ENV_\w+)$/;

export function looksLikeSetting(name: string): boolean {
  return (
    RATE_LIMIT_PREFIXES.some((prefix) => name.startsWith(prefix)) && !SERVICE_LINK_NAME.test(name)
  );
}

/** Returns the closest setting, or null if `name` has an unrelated prefix or no setting is close. */
export function findClosestSetting(name: string): string | null {
  if (name.length > NAME_LENGTH_MAX) return null;
  if (!SETTING_PREFIXES.has(getPrefix(name))) return null;
  let nearest: string | null = null;
  let bestDistance = EDIT_DISTANCE_MAX + 1;
  for (const candidate of NAMES) {
    if (Math.abs(candidate.length - name.length) >= bestDistance) continue;
    const distance = editDistance(name, candidate);
    if (distance < bestDistance) {
      bestDistance = distance;
      nearest = candidate;
    }
  }
  return nearest;
}

/** Returns the first word, including its `_`. */
function getPrefix(name: string): string {
  return name.slice(0, name.indexOf('_') + 1);
}
