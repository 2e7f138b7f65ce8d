/** Builds the settings for loading limits from an xDS control plane. */

import type { SettingsContext } from '../context.ts';
import { Secret } from '../secret.ts';
import { SETTINGS_TABLE, type Values } from '../table.ts';
import { getSystemCaPaths } from './redis.ts';

/**
 * The first retry delay if XDS_CLIENT_BACKOFF_INITIAL_INTERVAL is unset. It is shorter than envoyproxy/ratelimit's 10
 * s, so that Weir reconnects quickly after a control plane restart.
 */
const INITIAL_BACKOFF_MS = 250;
/** The default maximum. A gateway route with one rule takes about 170 bytes, so about 400,000 routes fit. */
const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

/** Returns null if limits come from files. */
export function buildXdsSettings(context: SettingsContext) {
  const { values, isSet } = context;
  if (values.CONFIG_TYPE === 'FILE') {
    noteUnusedXds(context);
    return null;
  }
  return {
    url: values.CONFIG_GRPC_XDS_SERVER_URL,
    isDelta: values.CONFIG_TYPE === 'GRPC_XDS_DELTA',
    nodeId: values.CONFIG_GRPC_XDS_NODE_ID,
    nodeMetadata: Object.fromEntries(parsePairs(context, 'CONFIG_GRPC_XDS_NODE_METADATA', '=')),
    headers: parsePairs(context, 'CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS', ':').map(
      ([name, value]) => [name.toLowerCase(), new Secret(value)] as const,
    ),
    tls: buildTlsSettings(context),
    backoff: {
      firstMs: isSet('XDS_CLIENT_BACKOFF_INITIAL_INTERVAL')
        ? values.XDS_CLIENT_BACKOFF_INITIAL_INTERVAL
        : INITIAL_BACKOFF_MS,
      maxMs: values.XDS_CLIENT_BACKOFF_MAX_INTERVAL,
      factor: values.XDS_CLIENT_BACKOFF_RANDOM_FACTOR,
      hasJitter: values.XDS_CLIENT_BACKOFF_JITTER,
    },
    messageBytesMax: values.XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES || MESSAGE_BYTES_MAX,
    /** The file that saves the latest limits for the next start, or '' for none. */
    snapshotPath: values.XDS_SNAPSHOT_FILE,
  } as const;
}

function noteUnusedXds({ isSet, notes }: SettingsContext): void {
  for (const { name, group } of SETTINGS_TABLE) {
    if (group === 'xDS' && isSet(name as keyof Values)) {
      notes.push(`${name} has no effect with CONFIG_TYPE=FILE`);
    }
  }
}

/** Returns null if TLS is disabled. Unset paths are ''. */
function buildTlsSettings({ values, isSet, problems }: SettingsContext) {
  if (!values.CONFIG_GRPC_XDS_SERVER_USE_TLS) return null;
  const pair = ['CONFIG_GRPC_XDS_CLIENT_TLS_CERT', 'CONFIG_GRPC_XDS_CLIENT_TLS_KEY'] as const;
  const unset = pair.filter((name) => !isSet(name));
  if (unset.length === 1) {
    const set = pair.find((name) => name !== unset[0]);
    problems.push(`${unset[0]} must be set to a PEM file, because ${set} is set`);
  }
  return {
    certPath: values.CONFIG_GRPC_XDS_CLIENT_TLS_CERT,
    keyPath: values.CONFIG_GRPC_XDS_CLIENT_TLS_KEY,
    caPath: values.CONFIG_GRPC_XDS_SERVER_TLS_CACERT,
    serverName: values.CONFIG_GRPC_XDS_SERVER_TLS_SAN,
    system: getSystemCaPaths(values),
  } as const;
}

/** Parses `a=1,b=2`. Each pair is split at its first `separator`. */
function parsePairs(
  { values, problems }: SettingsContext,
  name: 'CONFIG_GRPC_XDS_NODE_METADATA' | 'CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS',
  separator: string,
): [string, string][] {
  const pairs = values[name].split(',').filter((pair) => pair.trim() !== '');
  return pairs.flatMap((pair) => {
    const index = pair.indexOf(separator);
    if (index > 0) return [[pair.slice(0, index).trim(), pair.slice(index + 1).trim()]];
    problems.push(`${name} must be pairs such as a${separator}1,b${separator}2`);
    return [];
  });
}
