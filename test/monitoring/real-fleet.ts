/**
 * The real harness: replicas, their Redis and, on request, Envoy. A replica looks for problems every 5 s, so use it to
 * check that the parts are connected, and situations/simulated-fleet.ts to check a decision.
 */
import { Redis } from 'ioredis';
import { type DeploymentOptions, startDeployment } from '../integration/defaults/deployment.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { parseCommand } from '../support/docs/commands.ts';
import { freePort } from '../support/free-ports.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { formatRequest } from '../support/replica-pair.ts';
import { isUnitSuite } from '../support/runner/suites.ts';
import { buildLoadAssignment } from '../support/servers/adapt-bootstrap.ts';
import {
  type Service,
  type ServiceOptions,
  type ServicePorts,
  spawnService,
  startService,
} from '../support/service.ts';
import { EVENT_MS_MAX, until } from '../support/waiting.ts';
import { type Check, evaluate, parsePage, SCRAPE_SECONDS, type Scrape } from './promtool.ts';

export interface ReplicaOptions extends ServiceOptions {
  /** The text of shop.yaml. Defaults to 1,000 requests per user. */
  readonly limits?: string;
  /** Does not wait for the replica to become healthy. */
  readonly isUnhealthy?: true;
}

export interface FleetOptions extends ReplicaOptions {
  /** How each replica differs from the others. Defaults to one replica. */
  readonly replicas?: readonly ReplicaOptions[];
  readonly redisArgs?: readonly string[];
}

export interface EnvoyOptions
  extends Pick<DeploymentOptions, 'cluster' | 'adapt' | 'envoyTimeout'> {
  /** The port that Envoy calls instead of the gRPC port. */
  readonly port?: keyof ServicePorts;
  /** How many of the replicas Envoy calls. Defaults to all. */
  readonly calledReplicas?: number;
}

export type Replica = Awaited<ReturnType<typeof startReplica>>;
export type RealFleet = Awaited<ReturnType<typeof startFleet>>;

export const PAIR = [{}, {}];
export const WITHOUT_REDIS = { redisPort: undefined };
const POLL_MS = 250;
const COUNTER = /^envoy_|^\w+_(?:total|count|sum|bucket)\{/;

/** The window cannot end during a test. `amount` may go on with more fields. */
export const buildLimits = (amount: number | string, rule = 'key: user'): string =>
  `domain: shop\ndescriptors: [{ ${rule}, rate_limit: { unit: year, requests_per_unit: ${amount} } }]`;

const awaitMatch = (read: () => Promise<string> | string, pattern: RegExp): Promise<string> =>
  until(read, (text) => pattern.test(text), EVENT_MS_MAX, POLL_MS);

async function startReplica({ limits = buildLimits(1000), ...options }: ReplicaOptions) {
  // Many tests end with pending writes and without a Redis.
  const env = { ADMIN_PORT: String(await freePort()), DRAIN_TIMEOUT: '1s', ...options.env };
  // Coverage sees only the test's own process, and the unit suite cannot start another.
  const startProcess = options.isUnhealthy ? spawnService : startService;
  const start = isUnitSuite() ? startInProcessService : startProcess;
  const service = await start({ files: { 'shop.yaml': limits }, ...options, env });
  const metrics = () => service.get('metrics', '/metrics');
  /** Runs a command line, and returns a line with the exit code, followed by the output. */
  const run = async (line: string): Promise<string> =>
    (await runAdminCli({ ADMIN_PORT: env.ADMIN_PORT }, parseCommand(line).args)).join('\n');
  const { child } = service as Partial<Service>;
  return {
    service,
    child,
    metrics,
    run,
    awaitOutput: (line: string, pattern: RegExp) => awaitMatch(() => run(line), pattern),
    awaitStatus: (pattern: RegExp) => awaitMatch(() => run('weir status'), pattern),
    awaitMetric: (pattern: RegExp) => awaitMatch(metrics, new RegExp(`^${pattern.source}`, 'm')),
    awaitLog: (pattern: RegExp) => awaitMatch(() => child?.output ?? '', pattern),
    /** Resolves when the new limits are active. */
    async edit(text: string): Promise<void> {
      const readVersion = () => service.metricSum('weir_rule_set_version');
      const before = await readVersion();
      service.write('shop.yaml', text);
      await until(readVersion, (version) => version > before, EVENT_MS_MAX, POLL_MS);
    },
    /** Sends requests in the notation of `formatRequest`, where `#` is their number. Returns how many were allowed. */
    async send(text: string, times = 1): Promise<number> {
      let allowed = 0;
      for (let n = 0; n < times; n++) {
        const body = formatRequest('shop', text.replaceAll('#', String(n)));
        const url = `http://127.0.0.1:${service.ports.http}/json`;
        const response = await fetch(url, { method: 'POST', body });
        await response.text();
        if (response.ok) allowed += 1;
      }
      return allowed;
    },
  };
}

/** Turns the scrapes before and after a minute's traffic into any number of such minutes. */
class Recording {
  readonly scrapes: Scrape[] = [];
  /** By counter, its last real value, and what repeated minutes and earlier processes have added to it. */
  readonly #counters = new Map<string, { readonly last: number; readonly offset: number }>();

  /** A gauge keeps its value, and a counter keeps its rate. */
  repeat(minutes: number, before: Scrape, after: Scrape): void {
    const added = Array.from(
      { length: (60 * minutes) / SCRAPE_SECONDS },
      () => new Map<string, number>(),
    );
    for (const [series, last] of after) {
      const isCounter = COUNTER.test(series);
      const first = isCounter ? (before.get(series) ?? 0) : last;
      const known = this.#counters.get(series) ?? { last: 0, offset: 0 };
      const offset = known.offset + (first < known.last ? known.last : 0);
      const perMinute = last - first;
      for (const [index, samples] of added.entries())
        samples.set(series, first + offset + (perMinute * index * SCRAPE_SECONDS) / 60);
      if (isCounter)
        this.#counters.set(series, { last, offset: offset + perMinute * (minutes - 1) });
    }
    this.scrapes.push(...added);
  }
}

function scrapeReplica({ metrics, service }: Replica): Promise<[string, number][]> {
  const labels = `job="weir",namespace="limits",instance="${service.ports.metrics}"`;
  return metrics().then(
    (page) => parsePage(page, labels),
    () => [[`up{${labels},}`, 0]],
  );
}

export async function startFleet({ redisArgs = [], ...options }: FleetOptions = {}) {
  await using starting = new AsyncDisposableStack();
  const server = starting.use(await startRedis({ args: redisArgs }));
  const redis = new Redis(server.port, '127.0.0.1', { lazyConnect: true, enableReadyCheck: false });
  starting.defer(() => redis.disconnect());
  const resources = starting.use(new AsyncDisposableStack());
  const start = async (own: ReplicaOptions = {}): Promise<Replica> => {
    const env = { ...options.env, ...own.env };
    const replica = await startReplica({ redisPort: server.port, ...options, ...own, env });
    resources.use(replica.service);
    return replica;
  };
  const replicas: Replica[] = [];
  for (const own of options.replicas ?? [{}]) replicas.push(await start(own));
  let envoy: Awaited<ReturnType<typeof startDeployment>>['envoy'] | undefined;
  const recording = new Recording();

  async function scrape(): Promise<Scrape> {
    const pages = replicas.map(scrapeReplica);
    const ofEnvoy = envoy ? parsePage(await envoy.prometheus(), 'job="envoy"') : [];
    return new Map([...(await Promise.all(pages)).flat(), ...ofEnvoy]);
  }

  const started = starting.move();
  return {
    get a() {
      return replicas[0] as Replica;
    },
    get b() {
      return replicas[1] as Replica;
    },
    replicas,
    server,
    redis,
    /** Starts a replica that is not in `replicas`, and stops with the fleet. */
    start,
    /** Replaces a replica with one on the same ports, which differs from the fleet only by `own`. */
    async restart(index: number, own: ReplicaOptions = {}): Promise<void> {
      const { service, child } = replicas[index] as Replica;
      await child?.stop('SIGTERM');
      replicas[index] = await start({ ports: service.ports, ...own });
    },
    async edit(text: string): Promise<void> {
      await Promise.all(replicas.map((replica) => replica.edit(text)));
    },
    async awaitMetric(pattern: RegExp): Promise<void> {
      for (const replica of replicas) await replica.awaitMetric(pattern);
    },
    /** The headers x-user and x-customer become the descriptors user and customer. */
    async addEnvoy(envoyPath: string, { port = 'grpc', ...own }: EnvoyOptions = {}) {
      const ports = replicas.slice(0, own.calledReplicas).map(({ service }) => service.ports[port]);
      const load_assignment = buildLoadAssignment('weir', ports);
      const cluster = { load_assignment, ...own.cluster };
      const onlyEnvoy = { envoyPath, replicas: 0, limits: '', redisUrl: '', ...own, cluster };
      envoy = resources.use(await startDeployment(onlyEnvoy)).envoy;
      return envoy;
    },
    /** Records `traffic` as one minute, which repeats. */
    async record(minutes: number, traffic: () => Promise<unknown>): Promise<void> {
      const before = await scrape();
      await traffic();
      recording.repeat(minutes, before, await scrape());
    },
    /** Evaluates every shipped rule on the recorded minutes. */
    check: (checks: readonly Check[]) => evaluate(recording.scrapes, checks),
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}

/** Returns the edits in the history, newest first. */
export async function readEdits({ run }: Replica): Promise<string[]> {
  return (await run('weir history')).match(/\d+\/year \(was .+?\)/g) ?? [];
}

/** Each replica first makes an edit of its own. Once that is listed, it cannot add a duplicate of an earlier one. */
export async function readSettledEdits(
  { replicas }: RealFleet,
  build: (amount: number) => string = buildLimits,
): Promise<string[]> {
  for (const [index, replica] of replicas.entries()) {
    await replica.edit(build(900 + index));
    await replica.awaitOutput('weir history', new RegExp(`${900 + index}/year \\(was`));
  }
  return (await readEdits(replicas[0] as Replica)).filter((text) => !/^90\d\//.test(text));
}
