/** A closed-loop load generator for `/json`, with one call in flight on each HTTP/1.1 connection. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import type { JsonObject } from '@bufbuild/protobuf';

export class JsonLoad {
  /** The number of completed calls. */
  completed = 0;
  readonly #port: number;
  readonly #connections: number;
  readonly #bodies: readonly string[];
  readonly #onEnd: (latencyMs: number) => void;
  readonly #agent = new Agent({ keepAlive: true });
  #started = 0;

  constructor(
    port: number,
    connections: number,
    requests: readonly JsonObject[],
    onEnd: (latencyMs: number) => void,
  ) {
    this.#port = port;
    this.#connections = connections;
    this.#bodies = requests.map((json) => JSON.stringify(json));
    this.#onEnd = onEnd;
  }

  /** Runs for at least `ms`, then drains. Rejects if a connection fails. */
  async run(ms: number): Promise<void> {
    const endMs = performance.now() + ms;
    const postUntilEnd = async (): Promise<void> => {
      do await this.#post();
      while (performance.now() < endMs);
    };
    await Promise.all(Array.from({ length: this.#connections }, postUntilEnd));
  }

  close(): void {
    this.#agent.destroy();
  }

  async #post(): Promise<void> {
    const body = this.#bodies[this.#started % this.#bodies.length];
    this.#started += 1;
    const startMs = performance.now();
    const target = { host: '127.0.0.1', port: this.#port, path: '/json', agent: this.#agent };
    const call = request({ ...target, method: 'POST' }).end(body);
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
    this.#onEnd(performance.now() - startMs);
    this.completed += 1;
  }
}
