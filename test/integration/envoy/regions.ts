/** Three regions that run envoy/multi-region.yaml over mTLS, each with its own Envoy, Weir and Redis. */
import { useTestCertificates } from '../../support/docs/certificates.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { type ClusterPorts, createTestBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, type Listener } from '../../support/servers/envoy-listeners.ts';
import { type Service, startService } from '../../support/service.ts';

const REGIONS = 3;
export const ROUND_TRIP_MS = 150;
/** The clusters through which an Envoy reaches the other regions. */
export const PEER_CLUSTERS = ['weir-us', 'weir-ap'] as const;

/** A route that a user adds, with a limit that is not reported. */
const LOCAL_ROUTE = {
  match: { prefix: '/local' },
  route: {
    cluster: 'application',
    rate_limits: [
      { actions: [{ generic_key: { descriptor_key: 'user', descriptor_value: 'all' } }] },
    ],
  },
};

export interface Region {
  readonly envoy: Envoy;
  readonly weir: Service;
  /** Carries the other regions' reports to this region's Weir. */
  readonly link: DistantLink;
}

export interface RegionsOptions {
  readonly envoyPath: string;
  readonly limits: string;
  readonly applicationPort: number;
}

function startEnvoy(envoyPath: string, ports: ClusterPorts): Promise<Envoy> {
  const bootstrap = createTestBootstrap('multi-region.yaml', ports);
  const listener = bootstrap.static_resources.listeners[0] as Listener;
  getConnectionConfig(listener).route_config.virtual_hosts[0]?.routes.unshift(LOCAL_ROUTE);
  return Envoy.start(envoyPath, JSON.parse(useTestCertificates(JSON.stringify(bootstrap))));
}

/** Adds every server to `resources`. */
export async function startRegions(
  resources: AsyncDisposableStack,
  { envoyPath, limits, applicationPort }: RegionsOptions,
): Promise<Region[]> {
  const mtls = useTestCertificates(readCodeBlock('guides/security.md', 'GRPC_SERVER_USE_TLS'));
  const startBackend = async (): Promise<Omit<Region, 'envoy'>> => {
    const redis = resources.use(await startRedis());
    const weir = resources.use(
      await startService({
        files: { 'multi-region.yaml': limits },
        env: { ...parseAssignments(mtls), REDIS_TIMEOUT: '30s' },
        redisPort: redis.port,
      }),
    );
    return { weir, link: resources.use(await DistantLink.start(weir.ports.grpc, ROUND_TRIP_MS)) };
  };
  const backends = await Promise.all(Array.from({ length: REGIONS }, startBackend));
  return Promise.all(
    backends.map(async (backend) => {
      const peers = backends.filter((other) => other !== backend);
      const ports: ClusterPorts = {
        application: [applicationPort],
        weir: [backend.weir.ports.grpc],
        ...Object.fromEntries(peers.map(({ link }, index) => [PEER_CLUSTERS[index], [link.port]])),
      };
      return { ...backend, envoy: resources.use(await startEnvoy(envoyPath, ports)) };
    }),
  );
}
