/** Settings for listeners, shutdown and health checks. */
import { bool, choice, defineRows, duration, int, path, port, text } from '../row.ts';

/** Each worker is a process of about 100 MB. */
const WORKERS_MAX = 256;

/** Also applies if GRPC_MAX_CONCURRENT_STREAMS is 0. One connection with this many streams takes about 0.5 GB. */
export const STREAMS_MAX = 1_000_000;
const DAY_MS = 86_400_000;
const YEAR_MS = 31_536_000_000;

export const SERVER_ROWS = defineRows({ group: 'Server', origin: 'reference' }, [
  int('WORKERS', '1', [1, WORKERS_MAX], {
    origin: 'weir',
    unit: 'processes',
    word: 'auto',
    doc: 'Number of [worker processes](../guides/sizing.md#workers) that serve gRPC. `auto` starts one per core.',
  }),
  text('HOST', '0.0.0.0', {
    doc: 'Listen address of the HTTP port (`/json`, `/healthcheck`, `/livez`, `/ready`). `0.0.0.0` and `::` both accept IPv4 and IPv6, as they do in `DEBUG_HOST`, `GRPC_HOST` and `PROMETHEUS_ADDR`.',
  }),
  port('PORT', '8080', { doc: 'HTTP port.' }),
  text('DEBUG_HOST', '0.0.0.0', {
    doc: 'Listen address of the debug port (`/rlconfig`, `/stats`, `/metrics`).',
  }),
  port('DEBUG_PORT', '6070', { doc: 'Debug port.' }),
  int('ADMIN_PORT', '', [0, 65_535], {
    origin: 'weir',
    unit: 'port',
    doc: 'Port of the [admin API and console](../guides/operating.md). If unset, both are disabled, but the replica still applies the overrides that other replicas store in Redis.',
  }),
  text('ADMIN_HOST', '127.0.0.1', {
    origin: 'weir',
    doc: 'Listen address of the admin port. A non-loopback address requires `ADMIN_TOKEN_FILE`.',
  }),
  path('ADMIN_TOKEN_FILE', '', {
    origin: 'weir',
    doc: 'File of [Bearer tokens for the admin API](../guides/security.md#admin-api-tokens), with one `NAME read TOKEN` or `NAME change TOKEN` per line, optionally followed by `domains=A,B`. If set, every caller needs a token.',
  }),
  path('SNAPSHOT_DIR', '', {
    origin: 'weir',
    doc: 'Directory for a copy of the customer limits and overrides. A replica loads the copy at startup and restores whatever Redis lacks. Replicas may share the directory. Requires Redis.',
  }),
  text('GRPC_HOST', '0.0.0.0', { doc: 'Listen address of the gRPC port.' }),
  port('GRPC_PORT', '8081', {
    doc: 'Port of the gRPC rate limit service that Envoy calls.',
  }),
  path('GRPC_UDS', '', {
    doc: 'Unix socket for gRPC. Replaces `GRPC_HOST:GRPC_PORT`. On Linux, `@name` is an abstract socket.',
  }),
  choice('GRPC_LISTENER', 'native', ['native', 'grpc-js'], {
    origin: 'weir',
    doc: 'gRPC server implementation. `grpc-js` is a fallback that uses many times more CPU and has [fewer protections](compatibility.md#transport).',
  }),
  int('GRPC_MAX_CONCURRENT_STREAMS', '1000', [0, STREAMS_MAX], {
    unit: 'calls',
    doc: 'Maximum number of concurrent calls on one connection. Above it, Envoy opens another connection. 0 means unlimited.',
  }),
  int('GRPC_CONNECTIONS_MAX', '10000', [1, 1_000_000], {
    origin: 'weir',
    unit: 'connections',
    doc: 'Maximum number of gRPC connections. At the maximum, a new connection replaces an idle one.',
  }),
  duration('GRPC_KEEPALIVE_TIME', '2m', [0, YEAR_MS], {
    origin: 'weir',
    doc: 'Idle time after which Weir pings a gRPC connection. 0 disables pings.',
  }),
  duration('GRPC_KEEPALIVE_TIMEOUT', '20s', [1000, DAY_MS], {
    origin: 'weir',
    doc: 'How long to wait for the response to a ping before closing the connection.',
  }),
  duration('GRPC_MAX_CONNECTION_AGE', '24h', [0, YEAR_MS], {
    doc: 'Age at which Weir sends GOAWAY on a gRPC connection, so that Envoy reconnects and finds new replicas. 0 means unlimited.',
  }),
  duration('GRPC_MAX_CONNECTION_AGE_GRACE', '1h', [0, YEAR_MS], {
    doc: 'How long open calls can continue after `GRPC_MAX_CONNECTION_AGE`. 0 means unlimited.',
  }),
  bool('GRPC_SERVER_USE_TLS', 'false', {
    doc: "Enables [TLS](../guides/security.md#tls-and-mtls) on the gRPC port. Envoy's cluster needs `alpn_protocols: [h2]` in its `common_tls_context`.",
  }),
  path('GRPC_SERVER_TLS_CERT', '', {
    doc: 'PEM file with the server certificate chain. Weir picks up [rotated files](../guides/security.md#rotate-certificates) within seconds.',
  }),
  path('GRPC_SERVER_TLS_KEY', '', { doc: "PEM file with the server's private key." }),
  path('GRPC_CLIENT_TLS_CACERT', '', {
    doc: 'PEM file with the root or intermediate CA certificates for clients. Setting it enables mTLS: every client needs a certificate.',
  }),
  text('GRPC_CLIENT_TLS_SAN', '', {
    doc: 'Subject alternative name (DNS, URI, IP or email) required in every client certificate. To accept a wildcard certificate, name the wildcard.',
  }),
  bool('HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED', 'false', {
    doc: 'Fails `/healthcheck` until limits are loaded. See [Health checks](../guides/high-availability.md#health-checks).',
  }),
  text('REPLICAS_DNS_NAME', '', {
    origin: 'weir',
    doc: 'DNS name that lists only the ready replicas of this deployment, such as its headless Service. While one of them is ready, a new replica [fails `/ready` until it has reached Redis](redis-outages.md#starting-a-replica). The chart and the Kustomize base set it.',
  }),
  duration('DRAIN_DELAY', '0s', [0, DAY_MS], {
    origin: 'weir',
    doc: 'How long Weir keeps serving after a shutdown signal. Health checks fail during this time, so that Envoy moves to other replicas. Weir then sends GOAWAY.',
  }),
  duration('DRAIN_TIMEOUT', '20s', [0, DAY_MS], {
    origin: 'weir',
    doc: 'At shutdown, how long to wait for open calls to complete, and for pending hits, refunds and usage to reach Redis.',
  }),
]);
