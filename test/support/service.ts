/**
 * Runs the real service as a child process, with the Node.js options of `weir serve`, free ports and a temporary limits
 * directory.
 *
 * SERVICE_COMMAND (split on spaces) starts another compatible program instead. Running envoyproxy/ratelimit this way
 * validates the conformance and Envoy tests themselves.
 */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { listMissingV8Options } from '../../src/cli/commands/serve.ts';
import { Child, type Exit, until } from './child.ts';
import { freePort } from './free-ports.ts';
import { forbidInUnitSuite } from './runner/suites.ts';

const source = fileURLToPath(new URL('../../src/main.ts', import.meta.url));
/** The compile cache cuts startup time by a third. */
export const COMPILE_CACHE = fileURLToPath(new URL('../../.cache/compiled', import.meta.url));
/**
 * Node writes the compile cache at exit, but tests kill their services. This writes it whenever a port opens, which
 * cuts a third from later starts of a service that runs from source.
 */
const SAVE_COMPILE_CACHE = `--import=${new URL('./runner/save-compile-cache.mjs', import.meta.url)}`;
const nodeOptions = listMissingV8Options('');
const buildNodeCommand = (entryPoint: string): string[] => [
  process.execPath,
  ...nodeOptions,
  ...(entryPoint.endsWith('.ts') ? [SAVE_COMPILE_CACHE] : []),
  entryPoint,
];
/** The bundle that was built for the tests, or the source if there is none. */
export const SERVICE_MAIN = process.env['SERVICE_MAIN'] ?? source;

/** Only these variables are inherited, so the developer's environment cannot affect a test. */
const INHERITED = ['PATH', 'HOME', 'TMPDIR', 'TZ'];

const SUBDIRECTORY = 'weir';

export interface ServiceOptions {
  /** Limits files by name. Use `write` to change them later. */
  readonly files?: Readonly<Record<string, string>>;
  /** The loopback port of a Redis. Without it, counters are kept in memory. */
  readonly redisPort?: number | undefined;
  /** Overrides the default test settings. `{dir}` expands to RUNTIME_ROOT. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Set this to restart on the same ports. Defaults to free ports. */
  readonly ports?: ServicePorts;
  /** The path of another release's entry point. */
  readonly main?: string | undefined;
  /** Starts another compatible program, like SERVICE_COMMAND. */
  readonly command?: readonly string[];
  /** A command prefix, such as `taskset -c 1`. */
  readonly commandPrefix?: readonly string[];
}

export interface ServicePorts {
  readonly http: number;
  readonly grpc: number;
  readonly debug: number;
  readonly metrics: number;
}

/** The temporary directory that holds one service's limits files. */
export class ServiceDirectory {
  readonly root = mkdtempSync(join(tmpdir(), 'weir-'));
  readonly #limits = join(this.root, SUBDIRECTORY, 'config');

  constructor() {
    mkdirSync(this.#limits, { recursive: true });
  }

  write(name: string, text: string | null): void {
    const target = join(this.#limits, name);
    if (text === null) return rmSync(target, { force: true });
    const tempFile = join(this.root, 'draft');
    writeFileSync(tempFile, text);
    renameSync(tempFile, target);
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}

/** The limits files and ports of a service, which runs either in this process or as a child process. */
export abstract class BaseService {
  readonly ports: ServicePorts;
  readonly #directory: ServiceDirectory;

  constructor(ports: ServicePorts, directory: ServiceDirectory) {
    this.ports = ports;
    this.#directory = directory;
  }

  /** Writes a limits file atomically. Passing null removes the file. */
  write(name: string, text: string | null): void {
    this.#directory.write(name, text);
  }

  /** Returns the response body, regardless of the status. */
  async get(port: keyof ServicePorts, path: string): Promise<string> {
    return (await fetch(`http://127.0.0.1:${this.ports[port]}${path}`)).text();
  }

  /** Sends one descriptor, such as `{ user: 'ann' }`, to /json, and returns the HTTP status. */
  async check(domain: string, descriptor: Record<string, string>, hitsAddend = 1): Promise<number> {
    const entries = Object.entries(descriptor).map(([key, value]) => ({ key, value }));
    const body = JSON.stringify({ domain, descriptors: [{ entries }], hitsAddend });
    const response = await fetch(`http://127.0.0.1:${this.ports.http}/json`, {
      method: 'POST',
      body,
    });
    await response.arrayBuffer();
    return response.status;
  }

  /** Returns one Prometheus sample by its full name and labels, or 0 if it is absent. */
  async metric(sample: string): Promise<number> {
    const lines = (await this.get('metrics', '/metrics')).split('\n');
    const line = lines.find((candidate) => candidate.startsWith(`${sample} `));
    return line === undefined ? 0 : Number(line.slice(sample.length + 1));
  }

  async waitForMetric(sample: string, expected: number): Promise<void> {
    await until(
      () => this.metric(sample),
      (value) => value === expected,
    );
  }

  /** Sums the samples of a metric that have all the given labels, each written as `name="value"`. */
  async metricSum(name: string, ...labels: readonly string[]): Promise<number> {
    const lines = (await this.get('metrics', '/metrics')).split('\n');
    return lines
      .filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `))
      .filter((line) => labels.every((label) => line.includes(label)))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0);
  }

  removeDirectory(): void {
    this.#directory.remove();
  }

  abstract [Symbol.asyncDispose](): Promise<void>;
}

export class Service extends BaseService {
  readonly child: Child;

  constructor(child: Child, ports: ServicePorts, directory: ServiceDirectory) {
    super(ports, directory);
    this.child = child;
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Exit> {
    return this.child.stop(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.child.stop('SIGKILL');
    this.removeDirectory();
  }
}

/** Prepares the ports, limits directory and environment of a service. */
export async function prepareService(options: ServiceOptions) {
  const ports = options.ports ?? (await freeServicePorts());
  const directory = new ServiceDirectory();
  for (const [name, text] of Object.entries(options.files ?? {})) directory.write(name, text);
  const overrides = Object.entries(options.env ?? {}).map(([name, value]) => [
    name,
    value.replaceAll('{dir}', directory.root),
  ]);
  const env: Record<string, string> = {
    ...buildDefaultEnv(ports, directory.root, options),
    ...Object.fromEntries(overrides),
  };
  return { ports, home: directory, env };
}

export async function freeServicePorts(): Promise<ServicePorts> {
  return {
    http: await freePort(),
    grpc: await freePort(),
    debug: await freePort(),
    metrics: await freePort(),
  };
}

function buildCommand({ command, main, env }: ServiceOptions): readonly string[] {
  if (command !== undefined) return command;
  if (main !== undefined) return buildNodeCommand(main);
  // Planted bugs need the source, not the bundle.
  const defaultMain = env?.['WEIR_TEST_BUG'] === undefined ? SERVICE_MAIN : source;
  return process.env['SERVICE_COMMAND']?.split(' ') ?? buildNodeCommand(defaultMain);
}

/** Starts the process without waiting for it to be ready. */
export async function spawnService(options: ServiceOptions = {}): Promise<Service> {
  forbidInUnitSuite('start a service process');
  const { ports, home: directory, env } = await prepareService(options);
  const inherited = INHERITED.map((name) => [name, process.env[name]]);
  const child = new Child({
    command: [...(options.commandPrefix ?? []), ...buildCommand(options)],
    env: { ...Object.fromEntries(inherited), ...env },
  });
  return new Service(child, ports, directory);
}

/** Resolves when the service is healthy. Otherwise rejects with the service's output. */
export async function startService(options: ServiceOptions = {}): Promise<Service> {
  const service = await spawnService(options);
  try {
    await service.child.ready(async () => {
      // A refused fetch costs several times as much as a refused connection.
      if (!(await isListening(service.ports.http))) return false;
      const health = await fetch(`http://127.0.0.1:${service.ports.http}/healthcheck`);
      await health.arrayBuffer();
      return health.ok && (await isListening(service.ports.grpc));
    });
  } catch (error) {
    // The caller has no handle to stop the process, and a leaked process would slow down later tests.
    await service[Symbol.asyncDispose]();
    throw error;
  }
  return service;
}

function buildDefaultEnv(
  ports: ServicePorts,
  root: string,
  options: ServiceOptions,
): Record<string, string> {
  const backend: Record<string, string> =
    options.redisPort === undefined
      ? { BACKEND_TYPE: 'memory' }
      : {
          REDIS_SOCKET_TYPE: 'tcp',
          REDIS_URL: `127.0.0.1:${options.redisPort}`,
          // The production default is too short for a machine that is busy with other tests.
          REDIS_TIMEOUT: '5s',
        };
  return {
    ...backend,
    NODE_COMPILE_CACHE: COMPILE_CACHE,
    HOST: '127.0.0.1',
    PORT: String(ports.http),
    GRPC_HOST: '127.0.0.1',
    GRPC_PORT: String(ports.grpc),
    // Tests count calls, so a busy machine must not cause load shedding.
    GRPC_OVERLOAD_CONTROL: 'false',
    DEBUG_HOST: '127.0.0.1',
    DEBUG_PORT: String(ports.debug),
    USE_STATSD: 'false',
    USE_PROMETHEUS: 'true',
    PROMETHEUS_ADDR: `127.0.0.1:${ports.metrics}`,
    STATS_FLUSH_INTERVAL: '1s',
    RUNTIME_ROOT: root,
    RUNTIME_SUBDIRECTORY: SUBDIRECTORY,
    RUNTIME_WATCH_ROOT: 'false',
    LOG_LEVEL: 'warn',
  };
}

export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
