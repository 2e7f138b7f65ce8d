/**
 * The environments that third-party gateways, charts and operators give /bin/ratelimit. The test replaces only
 * addresses, ports and directories.
 */
export interface Integrator {
  readonly env: Readonly<Record<string, string>>;
  readonly words?: readonly string[];
}

/** Redis over TCP, and limits files from a ConfigMap. */
const FILES = {
  REDIS_SOCKET_TYPE: 'tcp',
  REDIS_URL: 'redis:6379',
  RUNTIME_ROOT: '/data',
  RUNTIME_SUBDIRECTORY: 'ratelimit',
  RUNTIME_IGNOREDOTFILES: 'true',
};
const QUIET = { USE_STATSD: 'false' };
const EXPORTER = { USE_STATSD: 'true', STATSD_HOST: 'localhost', STATSD_PORT: '9125' };

export const WITH_FILES: Readonly<Record<string, Integrator>> = {
  'Istio, samples/ratelimit': {
    env: {
      ...FILES,
      ...QUIET,
      LOG_LEVEL: 'debug',
      RUNTIME_WATCH_ROOT: 'false',
      HOST: '::',
      GRPC_HOST: '::',
    },
  },
  'Contour, examples/ratelimit': {
    env: { ...FILES, ...QUIET, LOG_LEVEL: 'debug', RUNTIME_WATCH_ROOT: 'false' },
  },
  kgateway: { env: { ...FILES, ...QUIET } },
  KubeZero: {
    env: {
      ...FILES,
      ...QUIET,
      USE_PROMETHEUS: 'true',
      LOG_FORMAT: 'json',
      LOCAL_CACHE_SIZE_IN_BYTES: '1048576',
    },
  },
  'softonic/go-ratelimit-chart': { env: FILES },
  'Hevelop/helm-charts': { env: { ...FILES, ...EXPORTER, HOST: '::' } },
  'DoodleScheduling/ratelimit-controller': {
    env: {
      ...FILES,
      ...EXPORTER,
      RUNTIME_SUBDIRECTORY: 'runtime',
      REDIS_TYPE: 'cluster',
      REDIS_PIPELINE_WINDOW: '150us',
      TRACING_EXPORTER_PROTOCOL: 'grpc',
      OTEL_PROPAGATORS: 'b3multi',
    },
  },
  'istio-ratelimit-operator': {
    env: {
      ...FILES,
      ...EXPORTER,
      REDIS_POOL_ON_EMPTY_BEHAVIOR: 'wait',
      REDIS_POOL_ON_EMPTY_WAIT_DURATION: '10ms',
    },
  },
};

export const ENVOY_GATEWAY: Integrator = {
  env: {
    ...FILES,
    ...QUIET,
    LOG_LEVEL: 'info',
    RUNTIME_WATCH_ROOT: 'false',
    CONFIG_TYPE: 'GRPC_XDS_SOTW',
    CONFIG_GRPC_XDS_SERVER_URL: 'envoy-gateway:18001',
    CONFIG_GRPC_XDS_NODE_ID: 'envoy-ratelimit',
    CONFIG_GRPC_XDS_SERVER_USE_TLS: 'true',
    CONFIG_GRPC_XDS_CLIENT_TLS_CERT: '/certs/tls.crt',
    CONFIG_GRPC_XDS_CLIENT_TLS_KEY: '/certs/tls.key',
    CONFIG_GRPC_XDS_SERVER_TLS_CACERT: '/certs/ca.crt',
    FORCE_START_WITHOUT_INITIAL_CONFIG: 'true',
    GRPC_SERVER_USE_TLS: 'true',
    GRPC_SERVER_TLS_CERT: '/certs/tls.crt',
    GRPC_SERVER_TLS_KEY: '/certs/tls.key',
    GRPC_SERVER_TLS_CA_CERT: '/certs/ca.crt',
    USE_PROMETHEUS: 'true',
    PROMETHEUS_ADDR: ':19001',
    PROMETHEUS_MAPPER_YAML: '/etc/statsd-exporter/conf.yaml',
  },
};

export const ENVOY_AI_GATEWAY: Integrator = {
  env: {
    ...FILES,
    ...QUIET,
    LOG_LEVEL: 'debug',
    CONFIG_TYPE: 'GRPC_XDS_SOTW',
    CONFIG_GRPC_XDS_SERVER_URL: 'ai-gateway-controller:18002',
    CONFIG_GRPC_XDS_NODE_ID: 'envoy-ai-gateway-ratelimit',
    GRPC_PORT: '8081',
  },
  words: ['--quotaRateLimitServiceAddr=envoy-ai-gateway-ratelimit.envoy-gateway-system'],
};
