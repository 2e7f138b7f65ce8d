/** Emulates a third-party pod: a Weir process with the manifest's environment and a directory as its file system. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Child, type Exit } from '../../support/child.ts';
import { freeServicePorts, SERVICE_MAIN, type ServicePorts } from '../../support/service.ts';
import type { Integrator } from './environments.ts';

/** Integrators keep the default, which listens on every interface. */
const LOOPBACK = { HOST: '127.0.0.1', GRPC_HOST: '127.0.0.1', DEBUG_HOST: '127.0.0.1' };

export class Pod implements AsyncDisposable {
  readonly ports: ServicePorts;
  readonly #child: Child;
  readonly #disk: string;

  private constructor(ports: ServicePorts, child: Child, disk: string) {
    this.ports = ports;
    this.#child = child;
    this.#disk = disk;
  }

  /** `addresses` override variables of the same name. `files` are mounted as ConfigMaps. */
  static async start(
    { env, words = [] }: Integrator,
    addresses: Readonly<Record<string, string>>,
    files: Readonly<Record<string, string>>,
  ): Promise<Pod> {
    const disk = mkdtempSync(join(tmpdir(), 'weir-pod-'));
    for (const [path, text] of Object.entries(files)) mount(join(disk, path), text);
    const ports = await freeServicePorts();
    const relocated = Object.entries(env).map(([name, value]) => [
      name,
      value.startsWith('/') ? join(disk, value) : value,
    ]);
    const child = new Child({
      command: [process.execPath, SERVICE_MAIN, ...words],
      env: {
        PATH: process.env['PATH'],
        // Shares compiled code between starts.
        NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
        ...LOOPBACK,
        ...Object.fromEntries(relocated),
        // With a wildcard, Weir would publish this machine's network address in Redis.
        HOST: LOOPBACK.HOST,
        PORT: String(ports.http),
        GRPC_PORT: String(ports.grpc),
        DEBUG_PORT: String(ports.debug),
        ...(env['USE_PROMETHEUS'] === 'true' && { PROMETHEUS_ADDR: `127.0.0.1:${ports.metrics}` }),
        ...addresses,
        // The default is too short for a busy machine.
        REDIS_TIMEOUT: '5s',
      },
    });
    const pod = new Pod(ports, child, disk);
    await child.ready(async () => (await pod.#get('http', '/healthcheck')).ok);
    return pod;
  }

  #get(port: keyof ServicePorts, path: string): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.ports[port]}${path}`);
  }

  async metrics(): Promise<string> {
    return (await this.#get('metrics', '/metrics')).text();
  }

  stop(): Promise<Exit> {
    return this.#child.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stop('SIGKILL');
    rmSync(this.#disk, { recursive: true });
  }
}

/** Mounts a file as the kubelet does: a link into `..data`, which links to a dated directory. */
function mount(path: string, text: string): void {
  const [folder, name] = [dirname(path), path.slice(dirname(path).length + 1)];
  const dated = '..2026_01_01_00_00_00.1';
  mkdirSync(join(folder, dated), { recursive: true });
  writeFileSync(join(folder, dated, name), text);
  if (!existsSync(join(folder, '..data'))) symlinkSync(dated, join(folder, '..data'));
  symlinkSync(join('..data', name), path);
}
