/** A Redis with both a TLS port and a plain port, which uses the certificates in test/protocol/tls. */
import { spawnSync } from 'node:child_process';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { freePort } from '../free-ports.ts';
import { findRedisProgram } from '../programs.ts';
import { type RedisServer, startRedis } from './redis-server.ts';

/** Without TLS support in the server, the tests are skipped locally and fail in CI. */
export const SKIPS_TLS_TESTS = !hasTls() && process.env['CI'] !== 'true';

/** A build without TLS rejects the first option. Other builds exit on the second. */
function hasTls(): boolean {
  const { stdout, stderr } = spawnSync(findRedisProgram(), ['--tls-port', '0', '--port', 'x']);
  return !`${stdout}${stderr}`.includes("'tls-port");
}

export interface TlsServer extends AsyncDisposable {
  readonly server: RedisServer;
  readonly tlsPort: number;
}

/** `certificate` is the base name of the server's PEM files. */
export async function startTlsRedis(
  certificate = 'server',
  requiresClientCert = false,
): Promise<TlsServer> {
  const tlsPort = await freePort();
  const clientAuth = ['--tls-auth-clients', requiresClientCert ? 'yes' : 'no'];
  const server = await startRedis({ args: [...buildTlsArgs(tlsPort, certificate), ...clientAuth] });
  return {
    server,
    tlsPort,
    [Symbol.asyncDispose]: async () => {
      await server.kill();
    },
  };
}

export function buildTlsArgs(port: number, certificate: string): string[] {
  const settings = {
    'tls-port': port,
    'tls-ca-cert-file': resolvePem('ca'),
    'tls-cert-file': resolvePem(certificate),
    'tls-key-file': resolvePem(`${certificate}.key`),
  };
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
}
