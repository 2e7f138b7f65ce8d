/**
 * What a user gets by swapping envoyproxy/ratelimit's image for Weir's: the built program with only the variables that
 * Istio's and Envoy Gateway's manifests set, behind a real Envoy with a plain cluster. Unlike the other fixtures, this
 * one raises none of Weir's timeouts and leaves the gRPC address and overload control at their defaults.
 */
import { listMissingV8Options } from '../../../src/cli/commands/serve.ts';
import { Child } from '../../support/child.ts';
import { buildLoadAssignment } from '../../support/servers/adapt-bootstrap.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import {
  type Bootstrap,
  createTestBootstrap,
  setCallTimeout,
} from '../../support/servers/envoy-bootstrap.ts';
import { cloneListener, getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import {
  freeServicePorts,
  isListening,
  SERVICE_MAIN,
  Service,
  ServiceDirectory,
  type ServicePorts,
} from '../../support/service.ts';

type Env = Readonly<Record<string, string>>;

/** For tests of exact counts that are not about timeouts. By default, a Redis that stalls for 250 ms causes local counting. */
export const LONG_REDIS_TIMEOUT = { REDIS_TIMEOUT: '1m' };

export interface DeploymentOptions {
  readonly envoyPath: string;
  /** A limits file for the domain `shop`. The headers x-user and x-customer become the descriptors user and customer. */
  readonly limits: string;
  /** REDIS_URL, such as `127.0.0.1:6379`. */
  readonly redisUrl: string;
  /** Defaults to 1. */
  readonly replicas?: number;
  /** How many of the replicas Envoy calls, in turn. Defaults to all. */
  readonly calledReplicas?: number;
  /** More variables, for every replica or by replica index. */
  readonly env?: Env | ((index: number) => Env);
  /** The entry point of each replica. Defaults to this release. */
  readonly main?: (index: number) => string | undefined;
  /** How long Envoy waits for a decision. Defaults to the 10 s of Istio's example. */
  readonly envoyTimeout?: string;
  /** The address at which Envoy calls the replicas. Defaults to 127.0.0.1. */
  readonly weirAddress?: string;
  /** More fields for Envoy's cluster `weir`, such as `transport_socket`. */
  readonly cluster?: Readonly<Record<string, unknown>>;
  /** Changes the bootstrap before Envoy gets it. */
  readonly adapt?: (bootstrap: Bootstrap) => void;
}

export interface Deployment extends AsyncDisposable {
  readonly envoy: Envoy;
  readonly bootstrap: Bootstrap;
  /** `served` counts the requests that Envoy let through. */
  readonly application: Upstream;
  readonly replicas: readonly Service[];
  /** Stops a replica with SIGTERM, unless it has exited, and starts a new one on the same ports. */
  restart(index: number): Promise<void>;
  /** Returns how many requests Envoy has allowed without a decision. */
  countFailedOpen(): Promise<number>;
}

export async function startDeployment(options: DeploymentOptions): Promise<Deployment> {
  await using stack = new AsyncDisposableStack();
  const replicas: Service[] = [];
  stack.defer(async () => {
    for (const replica of replicas) await replica[Symbol.asyncDispose]();
  });
  const start = async (index: number, ports: ServicePorts): Promise<void> => {
    const replica = spawnReplica(options, index, ports);
    replicas[index] = replica;
    await replica.child.ready(
      async () =>
        (await isListening(ports.grpc)) && (await replica.get('http', '/healthcheck')) === 'OK',
    );
  };
  for (let index = 0; index < (options.replicas ?? 1); index++) {
    await start(index, await freeServicePorts());
  }
  const application = stack.use(await Upstream.start());
  const bootstrap = buildBootstrap(options, replicas, application);
  const envoy = stack.use(await Envoy.start(options.envoyPath, bootstrap));
  const resources = stack.move();
  return {
    envoy,
    bootstrap,
    application,
    replicas,
    async restart(index) {
      const old = replicas[index] as Service;
      await old.stop();
      old.removeDirectory();
      await start(index, old.ports);
    },
    countFailedOpen: () => envoy.stat('cluster.application.ratelimit.failure_mode_allowed'),
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

function spawnReplica(options: DeploymentOptions, index: number, ports: ServicePorts): Service {
  const directory = new ServiceDirectory();
  directory.write('shop.yaml', options.limits);
  const child = new Child({
    command: [process.execPath, ...listMissingV8Options(''), options.main?.(index) ?? SERVICE_MAIN],
    env: {
      NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
      LOG_LEVEL: 'info',
      REDIS_SOCKET_TYPE: 'tcp',
      REDIS_URL: options.redisUrl,
      RUNTIME_ROOT: directory.root,
      RUNTIME_SUBDIRECTORY: 'weir',
      RUNTIME_IGNOREDOTFILES: 'true',
      RUNTIME_WATCH_ROOT: 'false',
      USE_STATSD: 'false',
      USE_PROMETHEUS: 'true',
      PROMETHEUS_ADDR: `:${ports.metrics}`,
      // The replicas share a host, so they cannot keep the default ports.
      PORT: String(ports.http),
      GRPC_PORT: String(ports.grpc),
      DEBUG_PORT: String(ports.debug),
      ...(typeof options.env === 'function' ? options.env(index) : options.env),
    },
  });
  return new Service(child, ports, directory);
}

function buildBootstrap(
  options: DeploymentOptions,
  replicas: readonly Service[],
  application: Upstream,
): Bootstrap {
  const bootstrap = createTestBootstrap('basic.yaml', {
    weir: [],
    application: [application.port],
  });
  const resources = bootstrap.static_resources;
  resources.clusters = resources.clusters.map((cluster) =>
    cluster.name === 'weir' ? buildCluster(options, replicas) : cluster,
  );
  resources.listeners = resources.listeners.map((template) => {
    const listener = cloneListener('shop', template);
    const host = {
      name: 'shop',
      domains: ['*'],
      routes: [{ match: { prefix: '/' }, route: { cluster: 'application' } }],
      rate_limits: ['user', 'customer'].map((key) => ({
        actions: [{ request_headers: { header_name: `x-${key}`, descriptor_key: key } }],
      })),
    };
    getConnectionConfig(listener).route_config.virtual_hosts = [host];
    return listener;
  });
  setCallTimeout(bootstrap, options.envoyTimeout ?? '10s');
  options.adapt?.(bootstrap);
  return bootstrap;
}

/** Like the clusters that the gateways generate, this one has no health checks. */
export function buildCluster(options: Partial<DeploymentOptions>, replicas: readonly Service[]) {
  const ports = replicas.slice(0, options.calledReplicas).map((replica) => replica.ports.grpc);
  return {
    name: 'weir',
    http2_protocol_options: {},
    load_assignment: buildLoadAssignment('weir', ports, options.weirAddress),
    // Kubernetes would remove a stopped replica's endpoint. Here, Envoy must retry every call to it instead, and by
    // default it fails open beyond 3 concurrent retries. The shipped configurations have the same value.
    circuit_breakers: { thresholds: [{ max_retries: 256 }] },
    ...options.cluster,
  };
}
