/** An in-process Weir with the admin port enabled, and shorthands for calling it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Terminal } from '../../src/cli/command.ts';
import { runCli } from '../../src/cli/program.ts';
import { startRedis } from './redis/redis-server.ts';
import { startWeir } from './start-weir.ts';
import { NO_TERMINAL } from './terminal.ts';
import { ensureTimeInWindow } from './window.ts';

/** The time that a test with these replicas may need to finish counting. */
const TEST_SECONDS_MAX = 30;

let runningReplicas = 0;

/** Runs the CLI with the given environment, and returns the exit code followed by the output lines. */
export async function runAdminCli(
  env: Readonly<Record<string, string>>,
  args: readonly string[],
  terminal: Terminal = NO_TERMINAL,
  lines: string[] = [],
): Promise<readonly [number, ...string[]]> {
  const collect = (line: string): number => lines.push(line);
  const output = { print: collect, printError: collect };
  const code = await runCli(args, { env, user: 'bob', terminal, output });
  return [code, ...lines];
}

export interface AdminReplicaOptions {
  readonly files: Readonly<Record<string, string>>;
  readonly redisPort?: number | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /** The shortest window that must not end during the test. Defaults to a day, which also covers months and years. */
  readonly windowSeconds?: number;
}

/** The replica stops when the test finishes. */
export async function startAdminReplica(options: AdminReplicaOptions) {
  const { files, redisPort, env = {}, windowSeconds = 86_400 } = options;
  // Only a test's first replica waits for the next window. A later wait would reset the counters of the running ones.
  if (runningReplicas === 0) await ensureTimeInWindow(windowSeconds, TEST_SECONDS_MAX);
  const directory = mkdtempSync(join(tmpdir(), 'weir-'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const weir = await startWeir({
    LIMITS_DIRECTORY: directory,
    LOG_LEVEL: 'info',
    // Requests do not arrive over gRPC, so the production default is safe on a busy machine.
    GRPC_OVERLOAD_CONTROL: 'true',
    // Many tests end with pending writes and without a Redis.
    DRAIN_TIMEOUT: '1s',
    ...(redisPort !== undefined && { REDIS_URL: `127.0.0.1:${redisPort}` }),
    ...env,
  });
  const { service, replica } = weir;
  const { PORT: http, DEBUG_PORT: debug, ADMIN_PORT: admin } = weir.env;
  runningReplicas += 1;
  onTestFinished(async () => {
    runningReplicas -= 1;
    await service.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  return {
    /** The limits directory. */
    directory,
    url: `http://127.0.0.1:${admin}/weir.admin.v1.AdminService/`,
    httpPort: http,
    stop: () => service.stop(),
    debugAddress: `127.0.0.1:${debug}`,
    weir: (...args: string[]) => runAdminCli({ ADMIN_PORT: admin }, args),
    /** Appends to `lines` while the command runs, and resolves with the exit code. */
    tail: async (terminal: Terminal, lines: string[], args: readonly string[]) =>
      (await runAdminCli({ ADMIN_PORT: admin }, ['tail', ...args], terminal, lines))[0],
    json: (body: string) => replica.json(body),
    /** Sends a request with one descriptor, and returns the HTTP status. */
    check: async (key: string, value: string, hits = 1, domain = 'shop'): Promise<number> => {
      const descriptors = [{ entries: [{ key, value }], hitsAddend: String(hits) }];
      return (await replica.json(JSON.stringify({ domain, descriptors }))).status;
    },
    /** Returns the headers and the body that Envoy would send to the client. */
    getClientResponse: async (
      entries: readonly { key: string; value: string }[][],
      domain = 'shop',
    ) => {
      const descriptors = entries.map((descriptorEntries) => ({ entries: descriptorEntries }));
      const { body } = await replica.json(JSON.stringify({ domain, descriptors }));
      const { responseHeadersToAdd = [], rawBody = '' } = JSON.parse(body.split('\n')[0] ?? '') as {
        responseHeadersToAdd?: { key: string; value: string }[];
        rawBody?: string;
      };
      const headers = responseHeadersToAdd.map(({ key, value }) => `${key}: ${value}`);
      return [...headers, Buffer.from(rawBody, 'base64').toString()].filter(Boolean);
    },
    metrics: async () => (await fetch(`http://127.0.0.1:${debug}/metrics`)).text(),
    explain: async (text: string, domain = 'shop') =>
      (await replica.explain(domain, text, 'text')).lines.join('\n'),
  };
}

export async function startOwnRedis(port?: number) {
  const redis = await startRedis(port === undefined ? {} : { port });
  onTestFinished(() => redis[Symbol.asyncDispose]());
  return redis;
}
