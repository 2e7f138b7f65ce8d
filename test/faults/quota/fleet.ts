/**
 * A quota group of real processes: voters with data directories, and lessees. By default they use loopback with mutual
 * TLS. A restarted replica keeps its ports, disk and logs.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createDataDirectory } from '../../quota/peers/support/data-directory.ts';
import { until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import {
  freeServicePorts,
  type Service,
  type ServicePorts,
  spawnService,
} from '../../support/service.ts';
import { MetricsPage } from '../metrics-monitor.ts';
import type { Target } from './fleet-load.ts';
import type { Logs } from './group-log.ts';
import type { Network, ReplicaLocation } from './network.ts';

const pem = (name: string): string =>
  fileURLToPath(new URL(`../../protocol/tls/${name}`, import.meta.url));
const MUTUAL_TLS = {
  QUOTA_TLS_CERT: pem('server.pem'),
  QUOTA_TLS_KEY: pem('server.key.pem'),
  QUOTA_TLS_CA: pem('ca.pem'),
};

/** Allows for five processes starting concurrently on a busy machine. */
const READY_MS_MAX = 180_000;
/** Elections take 1 to 2 s each, and one may be split. */
const LEADER_MS_MAX = 120_000;
/** A /metrics scrape costs as much as 100 calls. */
const POLL_MS = 200;
/** A frozen replica never responds, but a stalled one must not be mistaken for a follower. */
const SCRAPE_MS_MAX = 10_000;

export interface FleetOptions {
  readonly voters: number;
  readonly lessees: number;
  readonly files: Readonly<Record<string, string>>;
  /** Returns the environment of the replica at this index. */
  readonly env?: (replica: number) => Readonly<Record<string, string>>;
  /** The default is loopback without partitions. Peers on other addresses do not use TLS. */
  readonly network?: Network;
  /** The initial ServiceOptions.main of every replica. */
  readonly main?: string;
  /** Overrides a voter's data directory. */
  readonly getDataDirectory?: (id: string) => string | undefined;
}

interface ReplicaOptions {
  readonly id: string;
  readonly location: ReplicaLocation;
  readonly ports: ServicePorts;
  readonly files: Readonly<Record<string, string>>;
  readonly env: Readonly<Record<string, string>>;
  readonly main: string | undefined;
}

export class Replica {
  readonly id: string;
  readonly isVoter: boolean;
  /** The ServiceOptions.main of the next start. */
  main: string | undefined;
  readonly #options: ReplicaOptions;
  readonly #processes: Service[] = [];

  constructor(options: ReplicaOptions) {
    this.id = options.id;
    this.isVoter = options.env['QUOTA_DATA_DIR'] !== undefined;
    this.main = options.main;
    this.#options = options;
  }

  get target(): Target {
    return { host: this.#options.location.host, port: this.#options.ports.grpc };
  }

  /** `host:port` of its /metrics. */
  get metricsAddress(): string {
    return `${this.#options.location.host}:${this.#options.ports.metrics}`;
  }

  get #service(): Service {
    return this.#processes.at(-1) as Service;
  }

  get pid(): number {
    return this.#service.child.pid;
  }

  /** The output of all of this replica's processes. */
  get log(): string {
    return this.#processes.map(({ child }) => child.output).join('');
  }

  /** Resolves when the replica responds. It may have no lease yet. `changes` apply only to this process. */
  async start(changes: Partial<Pick<ReplicaOptions, 'env' | 'files'>> = {}): Promise<void> {
    const { ports, files, env, location } = this.#options;
    const { host, commandPrefix } = location;
    const hosts = { HOST: host, GRPC_HOST: host, DEBUG_HOST: host };
    const metrics = { PROMETHEUS_ADDR: `${host}:${ports.metrics}` };
    const service = await spawnService({
      ports,
      files: changes.files ?? files,
      commandPrefix,
      main: this.main,
      env: { ...hosts, ...metrics, ...env, ...changes.env },
    });
    this.#processes.push(service);
    // This line means that all ports are open. Polling them would cost as much CPU as the startup.
    const hasStarted = async (): Promise<boolean> => service.child.output.includes('weir serves');
    await service.child.ready(hasStarted, READY_MS_MAX);
    await service.child.ready(async () => (await this.readMetrics()) !== null);
  }

  async kill(): Promise<void> {
    await this.#service.child.stop('SIGKILL');
  }

  /** Kills a voter and deletes its data directory. */
  async wipe(): Promise<void> {
    await this.kill();
    rmSync(this.#options.env['QUOTA_DATA_DIR'] as string, { recursive: true });
  }

  /** The group ID in a voter's data directory, or null. */
  readGroupId(): string | null {
    const path = join(this.#options.env['QUOTA_DATA_DIR'] as string, 'identity.json');
    const { group } = JSON.parse(readFileSync(path, 'utf8')) as { group?: { id: string } };
    return group?.id ?? null;
  }

  /** SIGTERM, as a rollout does. */
  async stop(): Promise<void> {
    await this.#service.child.stop('SIGTERM');
  }

  /** Replaces a limits file of the running process. */
  write(name: string, text: string): void {
    this.#service.write(name, text);
  }

  freeze(): void {
    this.#service.child.signal('SIGSTOP');
  }

  thaw(): void {
    this.#service.child.signal('SIGCONT');
  }

  /** Returns null if /metrics does not respond. */
  async readMetrics(): Promise<MetricsPage | null> {
    try {
      const url = `http://${this.metricsAddress}/metrics`;
      const page = await fetch(url, { signal: AbortSignal.timeout(SCRAPE_MS_MAX) });
      return new MetricsPage(await page.text());
    } catch {
      return null;
    }
  }

  /** Returns the status and body of /ready, or '' if the port is closed. */
  async readReadiness(): Promise<string> {
    const { location, ports } = this.#options;
    const page = await fetch(`http://${location.host}:${ports.http}/ready`).catch(() => null);
    return page === null ? '' : `${page.status} ${await page.text()}`;
  }

  /** Returns the /leases page. */
  async leases(): Promise<string> {
    const { location, ports } = this.#options;
    return (await fetch(`http://${location.host}:${ports.debug}/leases`)).text();
  }

  async isLeader(): Promise<boolean> {
    return (await this.readMetrics())?.sum('weir_quota_leader') === 1;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((service) => service[Symbol.asyncDispose]()));
  }
}

export class Fleet {
  readonly replicas: readonly Replica[];
  readonly #root: string;

  private constructor(replicas: readonly Replica[], root: string) {
    this.replicas = replicas;
    this.#root = root;
  }

  /** Resolves when every replica responds and a leader is elected. */
  static async start(options: FleetOptions): Promise<Fleet> {
    const root = createDataDirectory('weir-fleet-');
    const fleet = new Fleet(await createReplicas(options, root), root);
    try {
      await Promise.all(fleet.replicas.map((replica) => replica.start()));
      if (options.voters > 0) await fleet.leader();
      return fleet;
    } catch (error) {
      await fleet[Symbol.asyncDispose]();
      throw error;
    }
  }

  get voters(): readonly Replica[] {
    return this.replicas.filter(({ isVoter }) => isVoter);
  }

  get targets(): Target[] {
    return this.replicas.map(({ target }) => target);
  }

  get logs(): Logs {
    return new Map(this.replicas.map(({ id, log }) => [id, log]));
  }

  /** Waits for a leader among these voters. */
  async leader(among: readonly Replica[] = this.voters): Promise<Replica> {
    const findLeader = async (): Promise<Replica | null> => {
      const found = await Promise.all(among.map((replica) => replica.isLeader()));
      return among[found.indexOf(true)] ?? null;
    };
    return (await until(findLeader, (leader) => leader !== null, LEADER_MS_MAX, POLL_MS))!;
  }

  /** Sums over the replicas that respond. */
  async sum(metric: string, ...labels: readonly string[]): Promise<number> {
    const all = await Promise.all(this.replicas.map((replica) => replica.readMetrics()));
    return all.reduce((sum, numbers) => sum + (numbers?.sum(metric, ...labels) ?? 0), 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.replicas.map((replica) => replica[Symbol.asyncDispose]()));
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** Returns the index that `FleetAnswer.target` uses for the replica. */
export function getReplicaIndex(fleet: Fleet, replica: Replica): number {
  return fleet.replicas.indexOf(replica);
}

const LOOPBACK: ReplicaLocation = { host: '127.0.0.1', peerHost: '127.0.0.1', commandPrefix: [] };

async function createReplicas(options: FleetOptions, root: string): Promise<Replica[]> {
  const { voters, lessees, files, network, main, getDataDirectory } = options;
  const names = [
    ...Array.from({ length: voters }, (_, index) => `voter-${index + 1}`),
    ...Array.from({ length: lessees }, (_, index) => `lessee-${index + 1}`),
  ];
  const voterPorts: number[] = [];
  for (let index = 0; index < voters; index += 1) voterPorts.push(await freePort());
  const tlsSettings = network?.isLoopback === false ? { QUOTA_INSECURE: 'true' } : MUTUAL_TLS;
  const replicas: Replica[] = [];
  for (const [index, id] of names.entries()) {
    const peers = await formatPeers(index, voterPorts, options);
    const env = {
      LOG_LEVEL: 'info',
      LOG_FORMAT: 'json',
      LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
      ...(voters === 0 ? {} : { QUOTA_PEERS: peers, QUOTA_NODE_ID: id, ...tlsSettings }),
      ...(index < voters ? { QUOTA_DATA_DIR: getDataDirectory?.(id) ?? join(root, id) } : {}),
      ...options.env?.(index),
    };
    const location = network?.getLocation(index) ?? LOOPBACK;
    replicas.push(new Replica({ id, location, ports: await freeServicePorts(), files, env, main }));
  }
  return replicas;
}

/** Returns QUOTA_PEERS for the replica at index `from`. */
async function formatPeers(
  from: number,
  voterPorts: readonly number[],
  { network }: FleetOptions,
): Promise<string> {
  const peers: string[] = [];
  for (const [to, port] of voterPorts.entries()) {
    const { peerHost } = network?.getLocation(to) ?? LOOPBACK;
    const reached = (await network?.route(from, to, port)) ?? port;
    peers.push(`voter-${to + 1}=${peerHost}:${reached}`);
  }
  return peers.join(',');
}

/** Returns the settings that count non-leased limits in this Redis. */
export function redisEnv(host: string, port: number): Record<string, string> {
  return {
    BACKEND_TYPE: 'redis',
    REDIS_SOCKET_TYPE: 'tcp',
    REDIS_URL: `${host}:${port}`,
    REDIS_TIMEOUT: '5s',
  };
}

/** Polls a replica's metric until the predicate holds. */
export function waitForMetric(
  replica: Replica,
  metric: string,
  predicate: (value: number) => boolean,
  withinMs: number,
): Promise<number> {
  const read = async (): Promise<number> =>
    (await replica.readMetrics())?.sum(metric) ?? Number.NaN;
  return until(read, predicate, withinMs, POLL_MS);
}
