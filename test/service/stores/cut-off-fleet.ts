/** Real replicas, each with a path of its own to Redis that a test can cut. */
import { startOwnRedis } from '../../support/admin-replica.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { disposeAfterTest } from '../../support/runner/closing.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';
import { type ServiceOptions, startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
  - { key: pool, concurrent: { requests: 5, expires: 1h } }`;

/** Resolves when all replicas know each other. Workers and other releases run as child processes. */
export async function startFleet(members: readonly ServiceOptions[]) {
  const redis = await startOwnRedis();
  const closedPort = await freePort();
  const startMember = async (options: ServiceOptions) => {
    const path = disposeAfterTest(await startForwarder(redis.port));
    const adminPort = String(await freePort());
    const env = { ADMIN_PORT: adminPort, DRAIN_TIMEOUT: '1s', ...options.env };
    const start =
      options.main !== undefined || 'WORKERS' in env ? startService : startInProcessService;
    const files = { 'shop.yaml': LIMITS };
    const service = disposeAfterTest(await start({ ...options, files, redisPort: path.port, env }));
    const client = disposeAfterTest(new RlsClient(service.ports.grpc));
    return {
      service,
      adminPort,
      health: () => client.health('ratelimit'),
      cut: () => path.reconnectTo(closedPort),
      repair: () => path.reconnectTo(redis.port),
    };
  };
  const replicas = await Array.fromAsync(members, startMember);
  for (const { service } of replicas)
    await service.waitForMetric('weir_local_share_replicas', members.length);
  return { redis, replicas, listHealth: () => Promise.all(replicas.map(({ health }) => health())) };
}
