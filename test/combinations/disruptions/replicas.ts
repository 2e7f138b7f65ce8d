/** A whole Weir service, either in this process or as a supervisor with workers. */
import { Agent, type IncomingMessage, request } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { runCli } from '../../../src/cli/program.ts';
import { Child } from '../../support/child.ts';
import { buildTestEnvironment, startWeir } from '../../support/start-weir.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import type { CallMode } from '../inputs.ts';

type Environment = Readonly<Record<string, string>>;

const HOST = '127.0.0.1';
const MAIN = fileURLToPath(new URL('../../../src/main.ts', import.meta.url));
const CLOCK_HOOK = new URL('./clock-hook.ts', import.meta.url);
/** With one connection per request, a slow machine exceeds the listener's header timeout. */
const CONNECTIONS_MAX = 64;

export interface Reply {
  readonly status: number;
  readonly body: string;
}

export interface Replica extends AsyncDisposable {
  /** Each descriptor is written as `key=value`. */
  send(descriptors: readonly string[], mode?: CallMode): Promise<Reply>;
  weir(args: readonly string[]): Promise<{ code: number; stdout: string; stderr: string }>;
  readMetrics(): Promise<string>;
}

export async function startInProcess(settings: Environment): Promise<Replica> {
  const { service, replica, env } = await startWeir(settings);
  return {
    ...connect(env),
    send: (descriptors, mode) => replica.json(formatBody(descriptors, mode)),
    [Symbol.asyncDispose]: () => service.stop(),
  };
}

export async function startWithWorkers(settings: Environment, clockPath: string): Promise<Replica> {
  const env = await buildTestEnvironment(settings);
  const child = new Child({
    command: [process.execPath, MAIN],
    env: { ...env, NODE_OPTIONS: `--import=${CLOCK_HOOK}`, WEIR_TEST_CLOCK: clockPath },
  });
  const url = `http://${HOST}:${env.PORT}`;
  await child.ready(async () => (await (await fetch(`${url}/healthcheck`)).text()).includes('OK'));
  // Idle connections close before the listener would close them.
  const agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS_MAX, timeout: 1000 });
  return {
    ...connect(env),
    send: async (descriptors, mode) => {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(`${url}/json`, { method: 'POST', agent }, resolve)
          .on('error', reject)
          .end(formatBody(descriptors, mode));
      });
      return { status: response.statusCode ?? 0, body: await readText(response) };
    },
    [Symbol.asyncDispose]: async () => {
      await child.stop('SIGTERM');
    },
  };
}

function connect({
  ADMIN_PORT,
  DEBUG_PORT,
}: Record<'ADMIN_PORT' | 'DEBUG_PORT', string>): Pick<Replica, 'weir' | 'readMetrics'> {
  return {
    weir: async (args) => {
      const result = { stdout: '', stderr: '' };
      const output = {
        print: (line: string) => (result.stdout += `${line}\n`),
        printError: (line: string) => (result.stderr += `${line}\n`),
      };
      const context = { env: { ADMIN_PORT }, user: 'test', terminal: NO_TERMINAL, output };
      const code = await runCli(args, context);
      return { code, ...result };
    },
    readMetrics: async () => (await fetch(`http://${HOST}:${DEBUG_PORT}/metrics`)).text(),
  };
}

function formatBody(descriptors: readonly string[], quotaMode?: CallMode): string {
  const parsed = descriptors.map((text) => {
    const [key, value] = text.split('=');
    return { entries: [{ key, value }] };
  });
  return JSON.stringify({ domain: 'shop', descriptors: parsed, quotaMode });
}
