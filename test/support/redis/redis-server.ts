/** A dedicated Redis for a test, on loopback and without persistence. It never outlives the test process. */
import { connect } from 'node:net';
import { Child, type Exit } from '../child.ts';
import { freePort } from '../free-ports.ts';
import { findRedisProgram } from '../programs.ts';

export interface RedisServerOptions {
  /** Set this to restart on the same port. Defaults to a free port. */
  readonly port?: number;
  /** Extra arguments, such as `['--requirepass', 'x']`. */
  readonly args?: readonly string[];
  /** Overrides the default server binary. */
  readonly program?: string;
  /** `password` or `user:password`, for the readiness check. */
  readonly password?: string;
  /** Added to the environment of the test process. */
  readonly env?: Readonly<Record<string, string>>;
}

export class RedisServer {
  readonly port: number;
  readonly #child: Child;
  readonly #hasFakeClock: boolean;

  constructor(port: number, child: Child, hasFakeClock: boolean) {
    this.port = port;
    this.#child = child;
    this.#hasFakeClock = hasFakeClock;
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Suspends the process, leaving its connections open. */
  freeze(): void {
    this.#child.signal('SIGSTOP');
  }

  thaw(): void {
    this.#child.signal('SIGCONT');
  }

  kill(): Promise<Exit> {
    return this.#child.stop('SIGKILL');
  }

  stop(): Promise<Exit> {
    this.thaw();
    return this.#child.stop('SIGTERM');
  }

  /** Redis takes up to 100 ms to notice SIGTERM, but libfaketime needs a clean exit to remove its shared memory. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#hasFakeClock ? this.stop() : this.kill());
  }
}

/** Resolves when the server replies to PING. */
export async function startRedis(options: RedisServerOptions = {}): Promise<RedisServer> {
  const port = options.port ?? (await freePort());
  const child = new Child({
    command: [
      options.program ?? findRedisProgram(),
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--save',
      '',
      '--appendonly',
      'no',
      ...(options.args ?? []),
    ],
    env: { ...process.env, ...options.env },
  });
  try {
    await child.ready(async () => (await pingRedis(port, options.password)).endsWith('+PONG\r\n'));
  } catch (error) {
    await child.stop('SIGKILL');
    throw error;
  }
  return new RedisServer(port, child, options.env?.['LD_PRELOAD'] !== undefined);
}

/** Returns the raw reply to PING from a port or a Unix socket path. Rejects if the server is unreachable. */
export function pingRedis(port: number | string, password?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = typeof port === 'string' ? connect(port) : connect(port, '127.0.0.1');
    let text = '';
    socket.setEncoding('utf8');
    socket.setTimeout(1000, () => socket.destroy(new Error('PING timed out')));
    socket.on('data', (chunk: string) => {
      text += chunk;
      if (text.includes('PONG') || text.startsWith('-')) socket.end();
    });
    socket.once('error', reject);
    socket.once('close', () => resolve(text));
    // Proxies do not support inline commands, so this uses RESP arrays.
    const credentials = password?.split(':') ?? [];
    if (credentials.length > 0) {
      const bulkStrings = ['AUTH', ...credentials].map(
        (argument) => `$${argument.length}\r\n${argument}\r\n`,
      );
      socket.write(`*${bulkStrings.length}\r\n${bulkStrings.join('')}`);
    }
    socket.write('*1\r\n$4\r\nPING\r\n');
  });
}
