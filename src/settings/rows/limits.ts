/** Settings for the source of limits: files or an xDS control plane. */
import { bool, choice, defineRows, duration, float, int, path, text } from '../row.ts';

const YEAR_MS = 31_536_000_000;

export const LIMITS_ROWS = [
  ...defineRows({ group: 'Limits files', origin: 'reference' }, [
    choice('CONFIG_TYPE', 'FILE', ['FILE', 'GRPC_XDS_SOTW', 'GRPC_XDS_DELTA'], {
      doc: 'Source of the limits: files, or an xDS control plane such as Envoy Gateway. Use `GRPC_XDS_DELTA` for a control plane that sends incremental updates.',
    }),
    bool('FORCE_START_WITHOUT_INITIAL_CONFIG', 'false', {
      noEffectReason:
        'Weir always starts, reports any limits it cannot load, and loads them when they become available',
    }),
    bool('MERGE_DOMAIN_CONFIG', 'false', {
      doc: 'Allows [several files](limits.md#multiple-files) to define rules for the same domain.',
    }),
    choice('LIMITS_FAILURE_MODE', 'error', ['error', 'open', 'closed'], {
      origin: 'weir',
      doc: 'Response for a domain whose files have never been valid: an error (Envoy decides), fail open, or fail closed. With `error`, a replica that starts with an invalid file is not ready. With `open`, a replica does not wait for the customer records either.',
    }),
    path('LIMITS_DIRECTORY', '', {
      origin: 'weir',
      doc: 'Directory of the limits files, or a single file. Use it instead of `RUNTIME_ROOT`, `RUNTIME_SUBDIRECTORY` and `RUNTIME_APPDIRECTORY`. If all four are unset, Weir loads its example limits, unless `/srv/runtime_data` exists and Redis or `RUNTIME_WATCH_ROOT` is configured.',
    }),
    path('RUNTIME_ROOT', '/srv/runtime_data/current', {
      doc: 'Root of the path to the limits files, `RUNTIME_ROOT/RUNTIME_SUBDIRECTORY/RUNTIME_APPDIRECTORY`.',
    }),
    path('RUNTIME_SUBDIRECTORY', '', { doc: 'Second component of the path to the limits files.' }),
    path('RUNTIME_APPDIRECTORY', 'config', {
      doc: 'Last component of the path to the limits files. It may name a single file.',
    }),
    bool('RUNTIME_IGNOREDOTFILES', 'false', {
      doc: 'Skips files and directories whose names start with a dot.',
    }),
    bool('RUNTIME_WATCH_ROOT', 'true', {
      doc: 'Also reloads the limits when `RUNTIME_ROOT` is a symbolic link and its target changes. Beside the directory `config`, also loads `config.yaml`, `config.*.yaml` (or `.yml`, `.json`) and `config.d`.',
    }),
  ]),
  ...defineRows({ group: 'xDS', origin: 'reference' }, [
    text('CONFIG_GRPC_XDS_NODE_ID', 'default', {
      doc: "Node ID that the control plane uses to select this replica's limits.",
    }),
    text('CONFIG_GRPC_XDS_NODE_METADATA', '', {
      doc: 'Node metadata, as comma-separated `key=value` pairs.',
    }),
    text('CONFIG_GRPC_XDS_SERVER_URL', 'localhost:18000', {
      doc: 'Address of the control plane, as `host:port` or a gRPC target.',
    }),
    duration('CONFIG_GRPC_XDS_SERVER_CONNECT_RETRY_INTERVAL', '3s', [0, YEAR_MS], {
      noEffectReason:
        'envoyproxy/ratelimit also ignores this setting; use XDS_CLIENT_BACKOFF_INITIAL_INTERVAL',
    }),
    text('CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS', '', {
      secret: true,
      doc: 'Headers to send to the control plane, as comma-separated `name:value` pairs.',
    }),
    bool('CONFIG_GRPC_XDS_SERVER_USE_TLS', 'false', {
      doc: 'Enables TLS to the control plane.',
    }),
    path('CONFIG_GRPC_XDS_CLIENT_TLS_CERT', '', {
      doc: 'PEM file with the client certificate for mTLS to the control plane.',
    }),
    path('CONFIG_GRPC_XDS_CLIENT_TLS_KEY', '', {
      doc: "PEM file with the client certificate's private key.",
    }),
    path('CONFIG_GRPC_XDS_SERVER_TLS_CACERT', '', {
      doc: 'PEM file with CA certificates for the control plane, trusted in addition to the system CAs.',
    }),
    text('CONFIG_GRPC_XDS_SERVER_TLS_SAN', '', {
      doc: "Subject alternative name required in the control plane's certificate. Default: the host in `CONFIG_GRPC_XDS_SERVER_URL`.",
    }),
    duration('XDS_CLIENT_BACKOFF_INITIAL_INTERVAL', '10s', [0, YEAR_MS], {
      hasInferredDefault: true,
      doc: 'Initial retry delay after a failure. Default: 250ms. Values below 100ms are treated as 100ms.',
    }),
    duration('XDS_CLIENT_BACKOFF_MAX_INTERVAL', '60s', [0, YEAR_MS], {
      doc: 'Maximum retry delay.',
    }),
    float('XDS_CLIENT_BACKOFF_RANDOM_FACTOR', '0.5', [0, 1000], {
      doc: 'Multiplier applied to the delay after each retry. Values of 1 or less are treated as 2.',
    }),
    bool('XDS_CLIENT_BACKOFF_JITTER', 'true', {
      doc: 'Adds random jitter to retry delays.',
    }),
    int('XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES', '', [0, 2_147_483_647], {
      unit: 'bytes',
      doc: 'Maximum size of an xDS response. Default: 64 MiB, enough for about 400,000 routes.',
    }),
    path('XDS_SNAPSHOT_FILE', '', {
      origin: 'weir',
      doc: 'File in which Weir saves the latest limits, so that it can start while the control plane is unavailable.',
    }),
  ]),
];
