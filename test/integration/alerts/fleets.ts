/** Fleets of real services, each with at most one incident. */

import { ControlPlane } from '../../config/xds/control-plane.ts';
import { Fleet } from '../../faults/quota/fleet.ts';
import { until } from '../../support/child.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { type Service, spawnService, startService } from '../../support/service.ts';

const LIMIT = 'unit: hour, requests_per_unit: 1000000';
const file = (limit: string): string =>
  `domain: shop\ndescriptors: [{ key: user, rate_limit: { ${limit} } }]\n`;
const FILES = { 'shop.yaml': file(LIMIT) };
const REQUEST = { domain: 'shop', descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }] };
const REQUEST_INTERVAL_MS = 50;

export interface AlertScenario {
  /** `host:port` of each /metrics. */
  readonly targets: readonly string[];
  /** Starts the incident and ends it after an alert. */
  readonly runIncident?: (waitForAlert: (alert: string) => Promise<void>) => Promise<void>;
}

/** `resources` owns everything that the function starts. */
export type StartFleet = (resources: AsyncDisposableStack) => Promise<AlertScenario>;

const getTarget = ({ ports }: Service): string => `127.0.0.1:${ports.metrics}`;

/** Redis hangs under load until both of its alerts arrive. */
export const startRedisOutage: StartFleet = async (resources) => {
  const redis = resources.use(await startRedis());
  // Shorter than the hang and longer than a busy machine's delays.
  const env = { REDIS_TIMEOUT: '1s' };
  const service = resources.use(await startService({ files: FILES, redisPort: redis.port, env }));
  const client = resources.use(new RlsClient(service.ports.grpc));
  const timer = setInterval(() => void client.shouldRateLimit(REQUEST), REQUEST_INTERVAL_MS);
  resources.defer(() => clearInterval(timer));
  const runIncident: AlertScenario['runIncident'] = async (waitForAlert) => {
    redis.freeze();
    await waitForAlert('WeirAnswersDegraded');
    await waitForAlert('WeirRedisAvoided');
    redis.thaw();
  };
  return { targets: [getTarget(service)], runIncident };
};

/** A limits file becomes invalid and is then fixed. */
export const startInvalidLimits: StartFleet = async (resources) => {
  const service = resources.use(await startService({ files: FILES }));
  const runIncident: AlertScenario['runIncident'] = async (waitForAlert) => {
    service.write('shop.yaml', file('unit: fortnight'));
    await waitForAlert('WeirLimitsRefused');
    service.write('shop.yaml', file(LIMIT));
  };
  return { targets: [getTarget(service)], runIncident };
};

/** One of two replicas stops and restarts. */
export const startStoppedReplica: StartFleet = async (resources) => {
  const first = resources.use(await startService({ files: FILES }));
  const second = resources.use(await startService({ files: FILES }));
  const runIncident: AlertScenario['runIncident'] = async (waitForAlert) => {
    await second.stop();
    await waitForAlert('WeirReplicaDown');
    resources.use(await startService({ files: FILES, ports: second.ports }));
  };
  return { targets: [first, second].map(getTarget), runIncident };
};

/** Two of three voters stop, and restart after the escalation. */
export const startStoppedVoters: StartFleet = async (resources) => {
  const files = { 'shop.yaml': file(`${LIMIT}, quota: leased`) };
  const fleet = resources.use(await Fleet.start({ voters: 3, lessees: 0, files }));
  const stoppedVoters = fleet.voters.slice(1);
  const runIncident: AlertScenario['runIncident'] = async (waitForAlert) => {
    await Promise.all(stoppedVoters.map((voter) => voter.stop()));
    await waitForAlert('WeirUnresolved');
    await Promise.all(stoppedVoters.map((voter) => voter.start()));
  };
  return { targets: fleet.replicas.map(({ metricsAddress }) => metricsAddress), runIncident };
};

/** Has no traffic and no leased limits. */
export const startIdleFleet: StartFleet = async (resources) => {
  const service = resources.use(await startService({ files: FILES }));
  return { targets: [getTarget(service)] };
};

/** The xDS control plane has no policies and never responds. */
export const startWithoutPolicies: StartFleet = async (resources) => {
  const server = resources.use(new ControlPlane());
  await server.listen();
  const url = `127.0.0.1:${server.port}`;
  const env = { CONFIG_TYPE: 'GRPC_XDS_SOTW', CONFIG_GRPC_XDS_SERVER_URL: url };
  const service = resources.use(await spawnService({ env }));
  await until(
    () => service.metric('weir_xds_connected').catch(() => 0),
    (value) => value === 1,
  );
  return { targets: [getTarget(service)] };
};
