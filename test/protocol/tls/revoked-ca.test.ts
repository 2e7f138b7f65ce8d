/** The root revokes an issuing CA. The certificates come from make-revoked-ca.sh. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type SecureVersion, type TLSSocket } from 'node:tls';
import { credentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { TlsContext } from '../../../src/protocol/tls/tls-context.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { RawClient } from '../grpc-js/raw-client.ts';
import { openPemFolder } from './pems.ts';

const REVOKED = 'the client certificate is revoked';

const { findPem, readPems } = openPemFolder('revoked-ca');
const key = readPems('leaf.key');

function buildTls(cas: string, hasCrl = true) {
  const clientCrl = hasCrl ? readPems('crl') : null;
  return {
    cert: readPems('kept-leaf kept'),
    key,
    clientCa: readPems(cas),
    clientCrl,
    clientSan: '',
  };
}

/** Serves TLS with the options and the checks that the gRPC and HTTP ports share. */
async function listen(tls: ReturnType<typeof buildTls>) {
  const context = new TlsContext(tls);
  const server = createServer(context.initialOptions);
  context.trust.watchHandshakes(server);
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  let session: Buffer | undefined;
  /** Returns the server's socket. The client offers the session of the previous connection. */
  const accept = async (
    chain: string,
    maxVersion: SecureVersion = 'TLSv1.3',
  ): Promise<TLSSocket> => {
    const options = { key, cert: readPems(chain), ca: readPems('root'), maxVersion, session };
    const client = connect({ port, host: '127.0.0.1', ...options });
    onTestFinished(() => void client.destroy());
    client.on('session', (ticket) => void (session = ticket));
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
    socket.on('error', () => {}).write('tickets precede this');
    await once(client, 'data');
    return socket;
  };
  const findDenial = (socket: TLSSocket): string | null =>
    context.trust.verify(socket)?.reason ?? null;
  return { context, server, accept, findDenial };
}

test.each([
  ['root', 'revoked-leaf revoked', REVOKED],
  ['root', 'revoked-leaf root revoked', REVOKED],
  ['root', 'revoked-leaf kept revoked root', REVOKED],
  ['revoked root', 'revoked-leaf', REVOKED],
  ['revoked', 'revoked-leaf', REVOKED],
  ['root', `revoked-leaf ${'root '.repeat(10)}revoked`, expect.stringContaining('more than 10')],
  ['root', 'kept-leaf root kept', null],
  ['root', 'kept-leaf revoked kept', null],
  ['revoked kept root', 'kept-leaf', null],
])('with the CAs "%s", every check of the chain "%s" gives: %s', async (cas, chain, denial) => {
  const { accept, findDenial } = await listen(buildTls(cas));
  const socket = await accept(chain);
  expect([findDenial(socket), findDenial(socket)]).toEqual([denial, denial]);
});

test.each(['TLSv1.2', 'TLSv1.3'] as const)(
  'a client cannot get in by resuming a %s session',
  async (version) => {
    const { accept, findDenial } = await listen(buildTls('root'));
    for (let connection = 0; connection < 3; connection++)
      expect(findDenial(await accept('revoked-leaf revoked', version))).toBe(REVOKED);
  },
);

test('reloads keep valid clients, and disconnect those of a CA that is now revoked', async () => {
  const { context, server, accept, findDenial } = await listen(buildTls('root', false));
  const disconnected: string[] = [];
  // Connections are rechecked together, five at a time.
  const chains = [
    'kept-leaf kept',
    'kept-leaf kept',
    'kept-leaf root kept',
    'revoked-leaf root revoked',
  ];
  for (const chain of chains) {
    const socket = await accept(chain);
    expect(findDenial(socket)).toBeNull();
    context.trust.track(socket, () => disconnected.push(chain));
  }
  const reload = async (hasCrl: boolean): Promise<void> => {
    context.reload(server, buildTls('root', hasCrl));
    await new Promise(setImmediate);
  };
  await reload(false);
  expect(disconnected).toEqual([]);
  await reload(true);
  expect(disconnected).toEqual(['revoked-leaf root revoked']);
});

test("the gRPC and HTTP ports reject only the revoked CA's clients", { tags: 'slow' }, async () => {
  await using service = await startInProcessService({
    files: { 'shop.yaml': 'domain: shop' },
    env: {
      GRPC_SERVER_USE_TLS: 'true',
      HTTP_SERVER_USE_TLS: 'true',
      GRPC_SERVER_TLS_CERT: findPem('kept-leaf'),
      GRPC_SERVER_TLS_KEY: findPem('leaf.key'),
      GRPC_CLIENT_TLS_CACERT: findPem('root'),
      GRPC_CLIENT_TLS_CRL: findPem('crl'),
    },
  });
  const ca = readPems('kept root');
  const body = JSON.stringify({
    domain: 'shop',
    descriptors: [{ entries: [{ key: 'a', value: 'b' }] }],
  });
  const callEachPort = async (chain: string): Promise<unknown[]> => {
    const cert = readPems(chain);
    const results: unknown[] = [];
    // The agent opens a connection per request, and tries to resume the previous session.
    const agent = new Agent({ ca, key, cert });
    for (let connection = 0; connection < 2; connection++) {
      const sent = request(`https://127.0.0.1:${service.ports.http}/json`, {
        agent,
        method: 'POST',
      }).end(body);
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      results.push(response.resume().statusCode);
    }
    const tls = credentials.createSsl(ca, key, cert);
    const client = new RawClient(`localhost:${service.ports.grpc}`, tls);
    const { code } = await client.call('/grpc.health.v1.Health/Check', Buffer.of());
    client.close();
    return [...results, code === 0];
  };
  expect(await callEachPort('kept-leaf root kept')).toEqual([200, 200, true]);
  expect(await callEachPort('revoked-leaf root revoked')).toEqual([403, 403, false]);
});
