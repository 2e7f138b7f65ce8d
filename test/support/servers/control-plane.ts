/** An xDS control plane (test/interop/control-plane) that runs as a child process, with mutual TLS. */
import { fileURLToPath } from 'node:url';
import { Child } from '../child.ts';

const PEMS = fileURLToPath(new URL('../../protocol/tls/', import.meta.url));
/** The first output line contains the xDS address and the control address. */
const ADDRESSES = /^127\.0\.0\.1:(\d+) (127\.0\.0\.1:\d+)$/m;

export class ControlPlane implements AsyncDisposable {
  readonly #child: Child;
  #controlUrl = '';
  port = 0;
  #version = 0;

  private constructor(child: Child) {
    this.#child = child;
  }

  /** Pass `port` to restart on the same port. 0 picks a free port. */
  static async start(program: string, limits: object, port = 0): Promise<ControlPlane> {
    const options = {
      address: `127.0.0.1:${port}`,
      cert: `${PEMS}server.pem`,
      key: `${PEMS}server.key.pem`,
      ca: `${PEMS}ca.pem`,
    };
    const args = Object.entries(options).flatMap(([name, value]) => [`-${name}`, value]);
    const child = new Child({ command: [program, ...args], env: {} });
    const plane = new ControlPlane(child);
    await child.ready(async () => {
      const [, xdsPort = '', control = ''] = ADDRESSES.exec(child.output) ?? [];
      plane.port = Number(xdsPort);
      plane.#controlUrl = `http://${control}`;
      return control !== '';
    });
    await plane.set(limits);
    return plane;
  }

  /** Replaces all limits with a list of RateLimitConfig, under the next version. */
  async set(limits: object): Promise<void> {
    this.#version += 1;
    const url = `${this.#controlUrl}/limits?version=${this.#version}`;
    const response = await fetch(url, { method: 'PUT', body: JSON.stringify(limits) });
    if (!response.ok) throw new Error(await response.text());
  }

  /** Returns the events on the xDS streams, oldest first. */
  async readEvents(): Promise<string[]> {
    return (await (await fetch(`${this.#controlUrl}/heard`)).text()).trimEnd().split('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stop('SIGKILL');
  }
}
