/** Runs Weir in a container that has only a loopback network by default, and sends requests from inside it. */
import type { CommandResult, Podman } from '../../scripts/image/podman.ts';

/** The container stops after this long, even if its test has died. */
const LIFE_SECONDS_MAX = 300;
/** Longer than DRAIN_TIMEOUT. */
const STOP_SECONDS_MAX = 30;

/** This address works only if Weir listens on more than 127.0.0.1. */
const URL = 'http://127.0.0.2:8080';
const WAIT_UNTIL_HEALTHY = `
const isHealthy = () => fetch('${URL}/healthcheck').then(({ ok }) => ok, () => false);
for (const giveUpAt = Date.now() + 60000; !(await isHealthy()); ) {
  if (Date.now() > giveUpAt) throw new Error('not healthy');
  await new Promise((resolve) => setTimeout(resolve, 100));
}`;
const SEND_REQUESTS = `
const [body, times] = process.argv.slice(1);
const codes = [];
for (let i = 0; i < Number(times); i++)
  codes.push((await fetch('${URL}/json', { method: 'POST', body })).status);
console.log(codes.join(' '));`;

export interface Descriptor {
  readonly domain: string;
  readonly key: string;
  readonly value: string;
}

export class WeirContainer implements AsyncDisposable {
  readonly #podman: Podman;
  readonly #id: string;

  private constructor(podman: Podman, id: string) {
    this.#podman = podman;
    this.#id = id;
  }

  /** `args` holds the options, the image and an optional command. */
  static async start(
    podman: Podman,
    args: readonly string[],
    network = 'none',
  ): Promise<WeirContainer> {
    const bounds = [`--timeout=${LIFE_SECONDS_MAX}`, `--network=${network}`];
    return new WeirContainer(podman, await podman.run('run', '--detach', ...bounds, ...args));
  }

  async waitUntilHealthy(): Promise<void> {
    await this.#node(WAIT_UNTIL_HEALTHY);
  }

  /** Sends `times` requests and returns their HTTP statuses. */
  send({ domain, key, value }: Descriptor, times: number): Promise<string> {
    const body = JSON.stringify({ domain, descriptors: [{ entries: [{ key, value }] }] });
    return this.#node(SEND_REQUESTS, body, String(times));
  }

  /** Runs a script in the container and returns its stdout. */
  async #node(script: string, ...args: readonly string[]): Promise<string> {
    const node = ['node', '--input-type=module', '-e', script, ...args];
    const { code, stdout, stderr } = await this.exec(...node);
    if (code === 0) return stdout;
    throw new Error(`the script failed: ${stderr}\nWeir's log:\n${await this.readLog()}`);
  }

  async readLog(): Promise<string> {
    const { stdout, stderr } = await this.#podman.try('logs', this.#id);
    return stdout + stderr;
  }

  exec(...args: readonly string[]): Promise<CommandResult> {
    return this.#podman.try('exec', this.#id, ...args);
  }

  /** Returns the exit code of the image's HEALTHCHECK. */
  async health(): Promise<number | null> {
    return (await this.#podman.try('healthcheck', 'run', this.#id)).code;
  }

  /** Stops the container as an orchestrator does, and returns its exit code. */
  async stop(): Promise<string> {
    await this.#podman.run('stop', `--time=${STOP_SECONDS_MAX}`, this.#id);
    return this.#podman.run('inspect', '--format={{.State.ExitCode}}', this.#id);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#podman.run('rm', '--force', '--time=0', this.#id);
  }
}
