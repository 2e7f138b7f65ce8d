/**
 * Settings for the quota group, whose replicas divide global quotas among themselves through Raft. The QUOTA_PROMOTE…
 * settings instead reserve hits from hot Redis counters. groups/quota.ts validates all of them.
 */
import { bool, defineRows, duration, int, path, text } from '../row.ts';

export const PEERS_ROWS = defineRows({ group: 'Global quotas', origin: 'weir' }, [
  text('QUOTA_PEERS', '', {
    doc: 'The 1, 3 or 5 voters of a [quota group](../guides/global-quotas.md#run-a-quota-group), as comma-separated `id=host:port` pairs. Use the same list on every replica. If unset, the replica runs standalone.',
  }),
  text('QUOTA_NODE_ID', '', {
    doc: 'Unique name of this replica. For a voter, it must match an ID in `QUOTA_PEERS`.',
  }),
  text('QUOTA_CLUSTER_ID', 'weir', {
    doc: 'Name of the quota group. Replicas and data directories from another group are rejected.',
  }),
  path('QUOTA_DATA_DIR', '', {
    doc: 'Data directory of a voter. It must persist across restarts. Without `QUOTA_PEERS`, it makes a single replica lease limits instead of counting them in Redis.',
  }),
  text('QUOTA_LISTEN', '', {
    doc: 'Listen address of a voter, as `host:port` or `:port`. Default: its port in `QUOTA_PEERS`, on all interfaces.',
  }),
  path('QUOTA_TLS_CERT', '', {
    doc: "PEM file with this replica's certificate for mTLS between peers. Set all three `QUOTA_TLS_*` files or none.",
  }),
  path('QUOTA_TLS_KEY', '', { doc: 'PEM file with the private key for `QUOTA_TLS_CERT`.' }),
  path('QUOTA_TLS_CA', '', {
    doc: 'PEM file with the CA certificates for peers.',
  }),
  text('QUOTA_PEER_NAMES', '', {
    doc: "Comma-separated certificate names of the replicas that can obtain leases. `{id}` matches the replica's `QUOTA_NODE_ID`, and `*` matches one DNS label. Default: any name.",
  }),
  bool('QUOTA_INSECURE', 'false', {
    doc: 'Allows plaintext connections to peers on other hosts.',
  }),
  duration('QUOTA_TIMEOUT', 'auto', [1, 1000], {
    word: 'auto',
    doc: "How long a request waits for the quota group's leader. After that, the failure mode applies. `auto` [follows Envoy's `timeout`](../guides/high-availability.md#timeouts), up to 250ms.",
  }),
  int('QUOTA_PROMOTE_RATE', '0', [0, 1_000_000], {
    unit: 'hits per second',
    doc: 'If a counter gets more requests per second than this, a process [reserves hits in Redis](../guides/global-quotas.md#hot-counters-in-redis) and spends them in memory. A `CHECK` call takes unspent reserved hits for used. 0 disables this.',
  }),
  int('QUOTA_PROMOTED_MAX', '100', [1, 1000], {
    unit: 'counters',
    doc: 'Maximum number of counters for which `QUOTA_PROMOTE_RATE` reserves hits. The hottest counters take priority.',
  }),
]);
