/** Settings for the main Redis: address, timeouts and authentication. */
import { bool, choice, defineRows, duration, int, path, text } from '../row.ts';

const YEAR_MS = 31_536_000_000;
const INT_MAX = 2_147_483_647;
const NO_POOL_REASON = 'Weir has no connection pool; all requests share one multiplexed connection';
const NO_PIPELINE_TUNING_REASON = 'Weir batches requests automatically, according to the load';
const NO_STARTUP_WAIT_REASON = 'Weir serves without waiting for Redis and keeps trying to connect';
const HOUR_MS = 3_600_000;
const NO_CALL_QUEUE_REASON =
  'waiting requests are batched into few calls, and REDIS_QUEUED_REQUESTS_MAX limits their number';
const NO_USER_TIMEOUT_REASON = 'Weir closes a connection when a reply is 500 ms overdue';

export const REDIS_ROWS = defineRows({ group: 'Redis', origin: 'reference' }, [
  text('REDIS_URL', '/var/run/nutcracker/ratelimit.sock', {
    hasInferredDefault: true,
    secret: true,
    doc: 'Redis address. See the [examples](../guides/redis.md#topologies) for each topology. If unset, counters are stored in memory.',
  }),
  choice('REDIS_SOCKET_TYPE', 'unix', ['unix', 'tcp', 'tcp4', 'tcp6'], {
    hasInferredDefault: true,
    doc: 'Socket type. Default: inferred from `REDIS_URL`.',
  }),
  choice('REDIS_TYPE', 'SINGLE', ['SINGLE', 'SENTINEL', 'CLUSTER', 'PROXY'], {
    unknownText: 'Unrecognized redis type {value}',
    doc: 'Redis topology. Use `PROXY` for one address in front of several servers, such as Envoy, twemproxy or Redis Enterprise.',
  }),
  bool('REDIS_CLUSTER_CALL_PER_NODE', 'true', {
    origin: 'weir',
    doc: 'Sends [one call per cluster node](redis-use.md#cluster-calls) if the servers support it. Weir spreads counters over 256 hash tags, called bins. With `false`, it sends one call per bin.',
  }),
  text('REDIS_AUTH', '', {
    secret: true,
    doc: 'Password or `user:password`. Takes precedence over credentials in `REDIS_URL`. The user needs these [ACL permissions](../guides/redis.md#acl-permissions).',
  }),
  path('REDIS_AUTH_FILE', '', {
    doc: 'File with a password or `user:password`. Weir reads it for each new connection, so rotating the password needs no restart.',
  }),
  duration('REDIS_TIMEOUT', 'auto', [1, 60_000], {
    word: 'auto',
    doc: "How long a request waits for Redis before the failure mode decides. `auto` [follows Envoy's `timeout`](../guides/high-availability.md#timeouts), up to 250ms.",
  }),
  bool('REDIS_HEALTH_CHECK_ACTIVE_CONNECTION', 'false', {
    doc: 'Fails health checks while Weir has no connection to Redis.',
  }),
  bool('REDIS_TLS', 'false', {
    doc: 'Enables TLS to Redis and its Sentinels. Weir reads the PEM files for each new connection.',
  }),
  path('REDIS_TLS_CLIENT_CERT', '', {
    doc: 'PEM file with the client certificate for mTLS to Redis.',
  }),
  path('REDIS_TLS_CLIENT_KEY', '', { doc: "PEM file with the client certificate's private key." }),
  path('REDIS_TLS_CACERT', '', {
    doc: 'PEM file with CA certificates for Redis, trusted in addition to the system CAs.',
  }),
  path('SSL_CERT_FILE', '', {
    origin: 'weir',
    doc: "PEM file with the system CAs. Default: the Linux distribution's CA bundle.",
  }),
  text('SSL_CERT_DIR', '', {
    origin: 'weir',
    doc: 'Colon-separated directories with additional system CAs.',
  }),
  bool('REDIS_TLS_SKIP_HOSTNAME_VERIFICATION', 'false', {
    doc: 'Skips host name verification of the Redis certificate. [Set `REDIS_TLS_CACERT` as well](../guides/redis.md#tls).',
  }),
  text('REDIS_SENTINEL_AUTH', '', {
    secret: true,
    doc: 'Password or `user:password` for the Sentinels.',
  }),
  int('REDIS_POOL_SIZE', '10', [0, INT_MAX], {
    unit: 'connections',
    noEffectReason: NO_POOL_REASON,
  }),
  choice('REDIS_POOL_ON_EMPTY_BEHAVIOR', 'WAIT', ['WAIT', 'CREATE', 'ERROR'], {
    noEffectReason: NO_POOL_REASON,
  }),
  duration('REDIS_PIPELINE_WINDOW', '0', [0, YEAR_MS], {
    noEffectReason: NO_PIPELINE_TUNING_REASON,
  }),
  int('REDIS_PIPELINE_LIMIT', '0', [0, INT_MAX], {
    unit: 'commands',
    noEffectReason: NO_PIPELINE_TUNING_REASON,
  }),
  int('REDIS_CLUSTER_PIPELINE_PARALLELISM', '1', [0, INT_MAX], {
    unit: 'pipelines',
    noEffectReason: NO_PIPELINE_TUNING_REASON,
  }),
  duration('REDIS_STARTUP_INITIAL_INTERVAL', '1s', [0, YEAR_MS], {
    noEffectReason: NO_STARTUP_WAIT_REASON,
  }),
  duration('REDIS_STARTUP_MAX_INTERVAL', '30s', [0, YEAR_MS], {
    noEffectReason: NO_STARTUP_WAIT_REASON,
  }),
  duration('REDIS_STARTUP_MAX_ELAPSED_TIME', '0', [0, YEAR_MS], {
    noEffectReason: NO_STARTUP_WAIT_REASON,
  }),
  bool('REDIS_CLOSE_CONNECTION_ON_READONLY_ERROR', 'false', {
    noEffectReason: 'Weir always reconnects after a READONLY error',
  }),
  duration('REDIS_IO_TIMEOUT', '', [0, 60_000], {
    doc: 'If set, replaces `REDIS_TIMEOUT`. 0 means 60s.',
  }),
  int('REDIS_MAX_INFLIGHT', '0', [0, INT_MAX], {
    unit: 'pipelines',
    noEffectReason: NO_CALL_QUEUE_REASON,
  }),
  duration('REDIS_TCP_KEEPALIVE', '10s', [-HOUR_MS, HOUR_MS], {
    doc: 'Idle time before TCP keepalive probes start. A negative value disables them.',
  }),
  duration('REDIS_TCP_USER_TIMEOUT', '0', [0, HOUR_MS], {
    noEffectReason: NO_USER_TIMEOUT_REASON,
  }),
  duration('REDIS_HEALTH_CHECK_PING_INTERVAL', '0', [0, HOUR_MS], {
    doc: 'Interval between pings to each Redis. `/ready` fails while a Redis does not respond, so read [Health checks](../guides/high-availability.md#health-checks) first. 0 disables pings.',
  }),
  int('REDIS_HEALTH_CHECK_FAILURE_THRESHOLD', '3', [-INT_MAX, INT_MAX], {
    unit: 'pings',
    doc: 'Number of consecutive failed pings after which `/ready` fails.',
  }),
  bool('REDIS_AWS_IAM_AUTH', 'false', {
    doc: 'Authenticates to [Amazon ElastiCache](../guides/redis.md#elasticache-with-iam) with AWS IAM credentials.',
  }),
  text('REDIS_AWS_IAM_CACHE_NAME', '', {
    doc: 'Name of the replication group or serverless cache.',
  }),
  text('REDIS_AWS_IAM_USER_ID', '', { doc: 'ElastiCache user ID, which is also the user name.' }),
  bool('REDIS_AWS_IAM_SERVERLESS', 'false', {
    doc: 'Specifies that the cache is ElastiCache Serverless.',
  }),
  text('REDIS_AWS_IAM_REGION', '', {
    doc: 'AWS region. Default: the region in `AWS_REGION`, `AWS_DEFAULT_REGION` or the AWS config file.',
  }),
  bool('REDIS_GCP_IAM_AUTH', 'false', {
    doc: 'Authenticates to [Google Cloud Memorystore](../guides/redis.md#memorystore-with-iam) with Application Default Credentials.',
  }),
]);
