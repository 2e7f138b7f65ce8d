import type * as Http from 'node:http';
import type * as Https from 'node:https';
import { createRequire } from 'node:module';
import { defineCommand, requireSettings } from '../command.ts';
import { CommandError, ConfigurationError, ExitCode } from '../errors.ts';

/**
 * An `import` of node:http also loads Node's WebSocket and fetch code, which would dominate this command's run time.
 * `require` does not.
 */
const requireModule = createRequire(import.meta.url);

/** Shorter than the timeout of a container health check. */
const TIMEOUT_MS = 2000;

export const healthCommand = defineCommand({
  name: 'health',
  summary: 'Check the health of the local service',
  details:
    'Use this command as a container health check. It calls /healthcheck, using the settings HOST, PORT and HTTP_SERVER_USE_TLS.',
  options: { json: { help: 'print JSON' } },
  exitCodes: { 0: 'the service is healthy', 1: 'the service is unhealthy or did not respond' },
  async run({ json }, { env, output }) {
    const { http, httpTls } = requireSettings(env).server;
    const { host, port } = http;
    if (port === 0) {
      throw new ConfigurationError('cannot find the HTTP port with PORT=0: set a fixed port');
    }
    const status = await fetchStatus(host || '127.0.0.1', port, httpTls !== null).catch(
      (error: Error) => {
        throw new CommandError(`no response on port ${port}: ${error.message}`);
      },
    );
    if (json) output.print(JSON.stringify({ healthy: status === 200 }));
    if (status !== 200)
      throw new CommandError(`not healthy: see /ready on port ${port} for the cause`);
    return ExitCode.OK;
  },
});

/**
 * Skips certificate verification, because the certificate names the machine's external hosts, not its loopback address.
 */
function fetchStatus(host: string, port: number, useTls: boolean): Promise<number | undefined> {
  const { request } = requireModule(useTls ? 'node:https' : 'node:http') as
    | typeof Http
    | typeof Https;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = { host, port, path: '/healthcheck', signal, rejectUnauthorized: false };
  return new Promise((resolve, reject) => {
    request(options, (response) => {
      response.resume();
      resolve(response.statusCode);
    })
      .once('error', reject)
      .end();
  });
}
