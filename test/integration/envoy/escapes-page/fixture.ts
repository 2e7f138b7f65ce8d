/**
 * One Envoy and four services. `weir` uses Redis. `lonely` counts in memory, has no quota leader and starts with an
 * invalid file. `secured` requires client certificates and has an expired one itself. `steered` gets its limits from
 * xDS.
 */
import { Redis } from 'ioredis';
import { PEMS } from '../../../support/docs/certificates.ts';
import { freePort } from '../../../support/free-ports.ts';
import { type RedisServer, startRedis } from '../../../support/redis/redis-server.ts';
import { Envoy } from '../../../support/servers/envoy.ts';
import { Upstream } from '../../../support/servers/upstream.ts';
import { isListening, type Service, spawnService, startService } from '../../../support/service.ts';
import { buildEdgesBootstrap, COST_HEADER, type EdgeName } from './edges.ts';

/** The default window outlasts every test. */
export function buildLimitsFile(
  domain: string,
  { top = '', unit = 'year', more = '' } = {},
): string {
  const limit = `{ unit: ${unit}, requests_per_unit: 3${more} }`;
  return `domain: ${domain}\n${top}descriptors:\n  - key: user\n    rate_limit: ${limit}\n`;
}

/** The connection limit of `lonely`, which is more than Envoy needs. */
const CONNECTIONS_MAX = 8;

/**
 * Prevents degraded responses on a busy machine. Each Redis outage waits for REDIS_TIMEOUT, and 1s is the
 * maximum QUOTA_TIMEOUT.
 */
const LONG_TIMEOUTS = { REDIS_TIMEOUT: '3s', QUOTA_TIMEOUT: '1s' };

const LEASED = 'leased.yaml';
const FILES = {
  'shop.yaml': buildLimitsFile('shop'),
  'edited.yaml': buildLimitsFile('edited'),
  'seconds.yaml': buildLimitsFile('seconds', { unit: 'second' }),
  'open.yaml': buildLimitsFile('open', { top: 'on_store_failure: open\n' }),
  'error.yaml': buildLimitsFile('error', { top: 'on_store_failure: error\n' }),
  'shadow.yaml': `${buildLimitsFile('shadow')}    shadow_mode: true\n`,
  [LEASED]: buildLimitsFile('leased', { top: 'on_store_failure: open\n', more: ', quota: leased' }),
};

export interface BypassFixture extends AsyncDisposable {
  readonly envoy: Envoy;
  readonly redis: RedisServer;
  readonly redisClient: Redis;
  readonly services: Readonly<Record<'weir' | 'lonely' | 'secured' | 'steered', Service>>;
  /** The port of the xDS control plane. */
  readonly xdsPort: number;
  /** Sends a request as this user and returns the status. */
  get(edge: EdgeName, user: string | null): Promise<number>;
}

export async function startBypassFixture(envoyPath: string): Promise<BypassFixture> {
  await using started = new AsyncDisposableStack();
  const application = started.use(await Upstream.start());
  const redis = started.use(await startRedis());
  const nobody = await freePort();
  const xdsPort = await freePort();
  const [weir, lonely, secured, steered] = await Promise.all([
    startService({
      files: FILES,
      redisPort: redis.port,
      env: { ...LONG_TIMEOUTS, QUOTA_DATA_DIR: '{dir}/quota' },
    }),
    startService({
      files: { ...FILES, 'broken.yaml': 'domain: broken\ndescriptors: [' },
      env: {
        QUOTA_PEERS: `leader=127.0.0.1:${nobody}`,
        QUOTA_NODE_ID: 'lonely',
        GRPC_CONNECTIONS_MAX: String(CONNECTIONS_MAX),
      },
    }),
    startService({
      files: FILES,
      env: {
        ...LONG_TIMEOUTS,
        GRPC_SERVER_USE_TLS: 'true',
        GRPC_SERVER_TLS_CERT: `${PEMS}renewed/ended.pem`,
        GRPC_SERVER_TLS_KEY: `${PEMS}renewed/ended.key.pem`,
        GRPC_CLIENT_TLS_CACERT: `${PEMS}ca.pem`,
        GRPC_CLIENT_TLS_SAN: 'envoy.test',
      },
    }),
    startXdsService(xdsPort),
  ]);
  for (const service of [weir, lonely, secured, steered]) started.use(service);
  const ports = {
    weir: weir.ports.grpc,
    lonely: lonely.ports.grpc,
    secured: secured.ports.grpc,
    steered: steered.ports.grpc,
    nobody,
  };
  const envoy = started.use(
    await Envoy.start(envoyPath, buildEdgesBootstrap(ports, application.port)),
  );
  const redisClient = started.adopt(new Redis(redis.port, '127.0.0.1'), (client) =>
    client.disconnect(),
  );
  const resources = started.move();
  return {
    envoy,
    redis,
    redisClient,
    services: { weir, lonely, secured, steered },
    xdsPort,
    async get(edge, user) {
      const headers: Record<string, string> = { [COST_HEADER]: '0' };
      if (user !== null) headers['x-user-id'] = user;
      const response = await fetch(`${envoy.urls.get(edge)}/${user ?? ''}`, { headers });
      await response.arrayBuffer();
      return response.status;
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** The service is unhealthy until it has limits. */
async function startXdsService(port: number): Promise<Service> {
  const service = await spawnService({
    env: {
      CONFIG_TYPE: 'GRPC_XDS_SOTW',
      CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${port}`,
      XDS_CLIENT_BACKOFF_MAX_INTERVAL: '250ms',
    },
  });
  await service.child.ready(() => isListening(service.ports.grpc));
  return service;
}
