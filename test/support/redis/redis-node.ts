/**
 * One server of a replicated Redis, with a control connection for the test. Commands time out, so a hung or dead server
 * cannot block a test.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { Child, type Exit, pause } from '../child.ts';
import { freePort } from '../free-ports.ts';
import { findRedisProgram } from '../programs.ts';

/** A healthy server can take a second to reply on a busy machine. */
const REPLY_MS_MAX = 2000;
const RECONNECT_MS = 50;
/** Determines the precision of the measured promotion time. */
const PROMOTION_POLL_MS = 10;
/** Far longer than any failover in these tests. */
const PROMOTION_MS_MAX = 60_000;

export interface RedisNodeOptions {
  /** Used in failure messages, for example `sentinel-2`. */
  readonly name: string;
  /** Returns the arguments for a server that listens on `port`. */
  readonly args: (port: number) => readonly string[];
  /** Overrides the default server binary. */
  readonly program?: string | undefined;
  /** Added to the environment of the test process. */
  readonly env?: Readonly<Record<string, string>> | undefined;
}

export class RedisNode {
  readonly name: string;
  readonly port: number;
  readonly #spawn: () => Child;
  #child: Child;
  readonly #client: Redis;

  constructor(name: string, port: number, spawn: () => Child) {
    this.name = name;
    this.port = port;
    this.#spawn = spawn;
    this.#child = spawn();
    this.#client = new Redis({
      host: '127.0.0.1',
      port,
      protocol: 2,
      commandTimeout: REPLY_MS_MAX,
      connectTimeout: REPLY_MS_MAX,
      enableReadyCheck: false,
      maxRetriesPerRequest: 0,
      autoResendUnfulfilledCommands: false,
      retryStrategy: () => RECONNECT_MS,
    });
    // These tests kill servers on purpose.
    this.#client.on('error', () => {});
  }

  get pid(): number {
    return this.#child.pid;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get log(): string {
    return this.#child.output;
  }

  /** Rejects on an error reply, a lost connection or a timeout. */
  call(command: string, ...args: readonly (string | number)[]): Promise<unknown> {
    return this.#client.call(command, ...args);
  }

  /** Like `call`, but binary-safe. */
  callBytes(command: string, ...args: readonly (string | number | Buffer)[]): Promise<unknown> {
    return this.#client.callBuffer(command, ...args);
  }

  /** Like `call`, for text replies such as INFO. */
  async text(command: string, ...args: readonly (string | number)[]): Promise<string> {
    return String(await this.call(command, ...args));
  }

  /** Returns `master`, `slave` or `sentinel`, or null if the server does not reply. */
  async role(): Promise<string | null> {
    const reply = await this.call('ROLE').catch(() => null);
    return Array.isArray(reply) ? String(reply[0]) : null;
  }

  /** Polls until the server replies to PING. */
  ready(): Promise<void> {
    return this.#child.ready(async () => (await this.text('PING')) === 'PONG');
  }

  /** Suspends the process, leaving its connections open. */
  freeze(): void {
    this.#child.signal('SIGSTOP');
  }

  thaw(): void {
    this.#child.signal('SIGCONT');
  }

  /** Shuts the server down cleanly, and starts it with the same port and directory. */
  async restart(): Promise<void> {
    await this.#child.stop('SIGTERM');
    this.#child = this.#spawn();
    await this.ready();
  }

  /** Uses SIGKILL, which also works on a frozen process. */
  async kill(): Promise<Exit> {
    this.#client.disconnect();
    return this.#child.stop('SIGKILL');
  }
}

/** Resolves when the server replies to PING. */
export async function startRedisNode(options: RedisNodeOptions): Promise<RedisNode> {
  const port = await freePort();
  const command = [options.program ?? findRedisProgram(), ...options.args(port)];
  const env = { ...process.env, ...options.env };
  const node = new RedisNode(options.name, port, () => new Child({ command, env }));
  try {
    await node.ready();
  } catch (error) {
    await node.kill();
    throw error;
  }
  return node;
}

/** A node that became primary, and the `performance.now()` time at which this was first observed. */
export interface Promotion {
  readonly node: RedisNode;
  readonly atMs: number;
}

/** Polls until one of the candidates reports that it is a primary. */
export async function pollForPromotion(candidates: readonly RedisNode[]): Promise<Promotion> {
  const deadline = performance.now() + PROMOTION_MS_MAX;
  while (performance.now() < deadline) {
    const [, promotion] = await Promise.all([pause(PROMOTION_POLL_MS), findPrimary(candidates)]);
    if (promotion !== null) return promotion;
  }
  const names = candidates.map(({ name }) => name).join(', ');
  throw new Error(`none of ${names} became a primary in ${PROMOTION_MS_MAX} ms`);
}

/** Returns the arguments for a server that has no persistence and syncs new replicas without delay. */
export function buildServerArgs(port: number, directory: string): string[] {
  // A test can add settings to this file before a restart.
  const file = join(directory, `redis-${port}.conf`);
  writeFileSync(file, '');
  const settings = {
    port,
    bind: '127.0.0.1',
    dir: directory,
    save: '',
    appendonly: 'no',
    'repl-diskless-sync-delay': 0,
  };
  return [
    file,
    ...Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]),
  ];
}

/** Queries the candidates concurrently. A hung node delays the result by at most the command timeout. */
async function findPrimary(candidates: readonly RedisNode[]): Promise<Promotion | null> {
  const probes = candidates.map(async (node) => ({
    node,
    isPrimary: (await node.role()) === 'master',
    atMs: performance.now(),
  }));
  const found = (await Promise.all(probes)).filter(({ isPrimary }) => isPrimary);
  return found[0] === undefined ? null : { node: found[0].node, atMs: found[0].atMs };
}

/** Waits for all nodes to start. If one fails, kills the others and throws the first error. */
export async function startTogether(
  starts: readonly Promise<RedisNode>[],
): Promise<readonly RedisNode[]> {
  const results = await Promise.allSettled(starts);
  const nodes = results.filter((result) => result.status === 'fulfilled').map(({ value }) => value);
  const failed = results.find((result) => result.status === 'rejected');
  if (failed === undefined) return nodes;
  await Promise.all(nodes.map((node) => node.kill()));
  throw failed.reason;
}
