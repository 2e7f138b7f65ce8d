/** A Redis server that a test can start and kill repeatedly on a fixed port. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../support/free-ports.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import { waitForPing } from './harness.ts';

export class RestartableRedis {
  readonly port: number;
  readonly #args: readonly string[];
  readonly #directory = mkdtempSync(join(tmpdir(), 'weir-redis-'));
  #server: RedisServer | null = null;

  private constructor(port: number, args: readonly string[]) {
    this.port = port;
    this.#args = ['--dir', this.#directory, ...args];
  }

  /** Does not start the server. All starts share `args` and one directory. */
  static async create(args: readonly string[] = []): Promise<RestartableRedis> {
    return new RestartableRedis(await freePort(), args);
  }

  /** Resolves to the time of the first PING reply. */
  async start(): Promise<number> {
    const [server, atMs] = await Promise.all([
      startRedis({ port: this.port, args: this.#args }),
      waitForPing(this.port),
    ]);
    this.#server = server;
    return atMs;
  }

  /** Sends SIGKILL, so Redis cannot save its data. */
  async kill(): Promise<void> {
    await this.#server?.kill();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
