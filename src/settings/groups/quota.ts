/**
 * Builds and cross-checks the settings of the quota group. Its voters elect a leader through Raft, and its replicas
 * lease shares of global quotas from that leader.
 */
import { toCallTimeout } from '../../core/call-timeout.ts';
import type { SettingsContext } from '../context.ts';
import { sanitizeForMessage, splitHostPort } from '../parse-value.ts';
import type { Address } from '../row.ts';

/** A voter: a Raft member of the quota group. */
export interface QuotaPeer {
  readonly id: string;
  readonly host: string;
  /** If null, `host` is an SRV record name. */
  readonly port: number | null;
}

const TLS_FILES = ['QUOTA_TLS_CERT', 'QUOTA_TLS_KEY', 'QUOTA_TLS_CA'] as const;
const SETTINGS_REQUIRING_PEERS = [
  'QUOTA_LISTEN',
  ...TLS_FILES,
  'QUOTA_PEER_NAMES',
  'QUOTA_INSECURE',
] as const;
const VOTER_COUNTS: readonly number[] = [1, 3, 5];
/** Matches a node ID or cluster ID. It is safe in files, logs and metrics, and accepts any pod name. */
const ID_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$/;
const ID_REQUIREMENT = 'of 1 to 253 letters, digits, dots, hyphens and underscores';
const HOST = /^[A-Za-z0-9_][A-Za-z0-9._-]{0,252}$/;
/** A host name or URI, which may contain `{id}` and `*`. */
const PEER_NAME = /^(?:[A-Za-z0-9._:/@-]|\*|\{id\}){1,253}$/;
const LOOPBACK = /^(?:localhost|127(?:\.\d{1,3}){3}|::1)$/i;
const STANDALONE_NODE_ID = 'alone';
const PEERS_EXAMPLE = 'QUOTA_PEERS=a=weir-0.weir:8082,b=weir-1.weir:8082,c=weir-2.weir:8082';

interface QuotaGroupSettings {
  readonly nodeId: string;
  readonly clusterId: string;
  /** The voters. Empty for a standalone replica. */
  readonly peers: readonly QuotaPeer[];
  /** Null unless this replica is a voter. */
  readonly listen: Address | null;
  readonly tls: {
    readonly certPath: string;
    readonly keyPath: string;
    readonly caPath: string;
  } | null;
  /** A replica that is not a voter must have one of these names in its certificate. If empty, any name is accepted. */
  readonly peerNames: readonly string[];
  /** QUOTA_DATA_DIR, where a voter persists its Raft state. Null if unset. */
  readonly directory: string | null;
}

export function buildQuotaSettings(context: SettingsContext, backend: 'redis' | 'memory') {
  const group = buildGroupSettings(context);
  return {
    ...group,
    /**
     * If false, Redis counts leased limits like any others. A replica without peers leads itself, so it would share
     * nothing with the others on its Redis. A data directory declares that it is the only replica.
     */
    canLease: backend === 'memory' || group.peers.length > 0 || group.directory !== null,
    ...toCallTimeout(context.values.QUOTA_TIMEOUT),
    promote: buildPromoteSettings(context, backend),
  } as const;
}

/**
 * Returns null if promotion is disabled or Redis is not configured. To promote a hot Redis counter, a replica charges
 * hits to it in advance and then spends them in memory.
 */
function buildPromoteSettings(
  { values, isSet, notes }: SettingsContext,
  backend: 'redis' | 'memory',
) {
  const { QUOTA_PROMOTE_RATE: hitsPerSecond, QUOTA_PROMOTED_MAX: keysMax } = values;
  if (hitsPerSecond === 0) {
    if (isSet('QUOTA_PROMOTED_MAX')) {
      notes.push('QUOTA_PROMOTED_MAX has no effect while QUOTA_PROMOTE_RATE is 0');
    }
    return null;
  }
  if (backend === 'redis') return { hitsPerSecond, keysMax } as const;
  notes.push('QUOTA_PROMOTE_RATE has no effect while counters are in memory');
  return null;
}

function buildGroupSettings(context: SettingsContext): QuotaGroupSettings {
  const { values, isSet, notes } = context;
  const clusterId = readId(context, 'QUOTA_CLUSTER_ID');
  const directory = values.QUOTA_DATA_DIR || null;
  if (!isSet('QUOTA_PEERS')) {
    for (const name of SETTINGS_REQUIRING_PEERS) {
      if (isSet(name)) notes.push(`${name} has no effect while QUOTA_PEERS is unset`);
    }
    const nodeId = isSet('QUOTA_NODE_ID') ? readId(context, 'QUOTA_NODE_ID') : STANDALONE_NODE_ID;
    return { nodeId, clusterId, peers: [], listen: null, tls: null, peerNames: [], directory };
  }
  const peers = parsePeers(context);
  const nodeId = readId(context, 'QUOTA_NODE_ID');
  const self = peers.find(({ id }) => id === nodeId) ?? null;
  const listen = resolveListenAddress(context, self);
  const tls = buildTlsFiles(context);
  const peerNames = parsePeerNames(context, tls !== null, self !== null);
  if (tls === null) checkPlaintextAllowed(context, peers, listen);
  if (self !== null && directory === null) {
    context.problems.push(
      `QUOTA_DATA_DIR must be set, because QUOTA_NODE_ID=${nodeId} is a voter and must ` +
        'persist the shares that the group has leased',
    );
  }
  return { nodeId, clusterId, peers, listen, tls, peerNames, directory };
}

function readId(
  { values, isSet, problems }: SettingsContext,
  name: 'QUOTA_NODE_ID' | 'QUOTA_CLUSTER_ID',
): string {
  const value = values[name];
  if (ID_PATTERN.test(value)) return value;
  problems.push(
    isSet(name)
      ? `${name}="${sanitizeForMessage(value)}" must be a name ${ID_REQUIREMENT}`
      : `${name} must be set to the name of this ${name === 'QUOTA_NODE_ID' ? 'replica' : 'group'}; ` +
          `for example ${name}=weir-0`,
  );
  return STANDALONE_NODE_ID;
}

function parsePeers({ values, problems }: SettingsContext): QuotaPeer[] {
  const peers: QuotaPeer[] = [];
  const entries = values.QUOTA_PEERS.split(',').map((entry) => entry.trim());
  if (!VOTER_COUNTS.includes(entries.length)) {
    problems.push(
      `QUOTA_PEERS must list 1, 3 or 5 voters, not ${entries.length}; for example ${PEERS_EXAMPLE}`,
    );
    return peers;
  }
  for (const entry of entries) {
    const peer = parsePeer(entry);
    if (peer === null) {
      problems.push(
        `QUOTA_PEERS: "${sanitizeForMessage(entry)}" must be id=host:port, or id=name for an SRV record; ` +
          `for example ${PEERS_EXAMPLE}`,
      );
    } else if (peers.some(({ id }) => id === peer.id)) {
      problems.push(`QUOTA_PEERS lists the voter ${peer.id} twice`);
    } else peers.push(peer);
  }
  return peers;
}

function parsePeer(entry: string): QuotaPeer | null {
  const separator = entry.indexOf('=');
  const [id, target] = [entry.slice(0, Math.max(0, separator)), entry.slice(separator + 1)];
  if (!ID_PATTERN.test(id)) return null;
  if (target.startsWith('_')) return HOST.test(target) ? { id, host: target, port: null } : null;
  const address = splitHostPort(target);
  if (address === null || address.host === '' || address.port === 0) return null;
  return { id, ...address };
}

function resolveListenAddress(
  { values, isSet, problems, notes }: SettingsContext,
  self: QuotaPeer | null,
) {
  if (self === null) {
    if (isSet('QUOTA_LISTEN')) {
      notes.push('QUOTA_LISTEN has no effect: QUOTA_NODE_ID is not a voter in QUOTA_PEERS');
    }
    return null;
  }
  if (!isSet('QUOTA_LISTEN')) {
    if (self.port !== null)
      return { host: isLoopback(self.host) ? self.host : '', port: self.port };
    problems.push('QUOTA_LISTEN must be set, because QUOTA_PEERS has no port for this voter');
    return null;
  }
  const listen = splitHostPort(values.QUOTA_LISTEN);
  if (listen !== null && listen.port > 0) return listen;
  problems.push(
    `QUOTA_LISTEN="${sanitizeForMessage(values.QUOTA_LISTEN)}" must be host:port or :port, matching the address ` +
      'of this voter in QUOTA_PEERS; for example QUOTA_LISTEN=:8082',
  );
  return null;
}

function buildTlsFiles({
  values,
  isSet,
  problems,
  notes,
}: SettingsContext): QuotaGroupSettings['tls'] {
  const setNames = TLS_FILES.filter((name) => isSet(name));
  if (setNames.length === 0) return null;
  for (const name of TLS_FILES) {
    if (!isSet(name))
      problems.push(`${name} must be set to a PEM file, because ${setNames[0]} is set`);
  }
  if (values.QUOTA_INSECURE) notes.push('QUOTA_INSECURE has no effect while peers use TLS');
  const [certPath, keyPath, caPath] = TLS_FILES.map((name) => values[name]);
  return { certPath: certPath ?? '', keyPath: keyPath ?? '', caPath: caPath ?? '' };
}

function parsePeerNames(
  { values, isSet, problems, notes }: SettingsContext,
  hasTls: boolean,
  isVoter: boolean,
): readonly string[] {
  if (!isSet('QUOTA_PEER_NAMES')) {
    if (hasTls && isVoter) {
      notes.push(
        'QUOTA_PEER_NAMES is unset: any client with a certificate from QUOTA_TLS_CA can lease the whole quota of any limit',
      );
    }
    return [];
  }
  if (!hasTls) notes.push('QUOTA_PEER_NAMES has no effect while peers do not use TLS');
  const names = values.QUOTA_PEER_NAMES.split(',').map((name) => name.trim());
  for (const name of names.filter((listed) => !PEER_NAME.test(listed))) {
    problems.push(
      `QUOTA_PEER_NAMES: "${sanitizeForMessage(name)}" must be a certificate name, where {id} stands for the ` +
        'QUOTA_NODE_ID and * for one DNS label; for example QUOTA_PEER_NAMES={id}.weir.example',
    );
  }
  return names;
}

/**
 * Requires TLS unless all addresses are loopback or QUOTA_INSECURE is set. Without TLS, anyone on the network path
 * could read and forge leases.
 */
function checkPlaintextAllowed(
  { values, problems }: SettingsContext,
  peers: readonly QuotaPeer[],
  listen: Address | null,
): void {
  if (values.QUOTA_INSECURE) return;
  const remotePeer = peers.find(({ host }) => !isLoopback(host));
  const isExposed = listen !== null && !isLoopback(listen.host);
  if (remotePeer === undefined && !isExposed) return;
  const cause =
    remotePeer === undefined
      ? `QUOTA_LISTEN=${values.QUOTA_LISTEN} is not a loopback address`
      : `QUOTA_PEERS lists voter ${remotePeer.id} at the remote address ${remotePeer.host}`;
  problems.push(
    `${cause}: peers must use TLS. Set QUOTA_TLS_CERT, QUOTA_TLS_KEY and QUOTA_TLS_CA, ` +
      'or set QUOTA_INSECURE=true on a trusted network',
  );
}

function isLoopback(host: string): boolean {
  return LOOPBACK.test(host);
}
