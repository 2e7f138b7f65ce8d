import { once } from 'node:events';
import { type AddressInfo, connect, isIP } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { PeerServerOptions } from '../../../../src/quota/peers/transport/peer-server.ts';
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';
import { assertPeerTls } from '../../../../src/service/tls/quota-tls.ts';
import { until } from '../../../support/child.ts';
import {
  openServer,
  TestLink,
  type TestLinkOptions,
  type TestServer,
} from '../support/exchange-fixture.ts';
import { loadTls } from '../support/peer-tls.ts';

const VALID_TLS = loadTls('server');

async function openPair(
  server: PeerTls | null,
  options: TestLinkOptions,
  endpoints?: PeerServerOptions['endpoints'],
): Promise<{ peer: TestServer; client: TestLink }> {
  const peer = await openServer({ tls: server, ...(endpoints && { endpoints }) });
  const client = new TestLink(peer.port, { host: 'localhost', ...options });
  return { peer, client };
}

/** Waits long enough for several connection attempts. */
async function expectNoConnection({ client }: { client: TestLink }): Promise<void> {
  const deadline = performance.now() + 700;
  await until(
    () => {
      expect(client.link.isConnected).toBe(false);
      return performance.now();
    },
    (now) => now > deadline,
  );
}

describe('TLS between voters', () => {
  it('accepts a voter with a trusted certificate for its host', async () => {
    const { client } = await openPair(VALID_TLS, { tls: VALID_TLS });
    await client.waitForConnection();
  });

  it('checks the certificate of a voter that is listed by IP address against that address', async () => {
    const options = { tls: VALID_TLS, host: '127.0.0.1' };
    await (await openPair(VALID_TLS, options)).client.waitForConnection();
    await expectNoConnection(await openPair(loadTls('envoy'), options));
  });

  it('sends no IP address as SNI, which Node refuses', async () => {
    const server = createServer(VALID_TLS, (socket) => socket.destroy());
    onTestFinished(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    new TestLink((server.address() as AddressInfo).port, { tls: VALID_TLS });
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
    expect(isIP(String(socket.servername))).toBe(0);
  });

  it.each([
    ['a client with an untrusted certificate', VALID_TLS, loadTls('foreign')],
    ['a client without TLS', VALID_TLS, null],
    ['a server with an untrusted certificate', loadTls('foreign'), VALID_TLS],
    ['a server with the certificate of another host', loadTls('envoy'), VALID_TLS],
    ['a server without TLS', null, VALID_TLS],
  ])('rejects %s', async (_name, server, client) => {
    await expectNoConnection(await openPair(server, { tls: client }));
  });

  it("rejects a voter with another host's certificate", async () => {
    const { peer, client } = await openPair(VALID_TLS, { tls: loadTls('envoy') });
    await client.waitForDisconnect();
    expect(peer.rejections).toEqual([
      "a: the certificate is not valid for localhost, the host of voter 'a'",
    ]);
  });

  it('rejects a voter until its SRV record is resolved, then accepts it', async () => {
    const endpoint = { serverName: '' };
    const endpoints = new Map([['a', endpoint]]);
    const { peer, client } = await openPair(VALID_TLS, { tls: VALID_TLS }, endpoints);
    await expect.poll(() => peer.rejections).not.toHaveLength(0);
    expect(peer.rejections[0]).toBe("a: the SRV record for 'a' is not resolved yet");
    endpoint.serverName = 'localhost';
    await client.waitForConnection();
  });

  it('closes a connection that never starts the handshake', async () => {
    const peer = await openServer({ tls: VALID_TLS });
    const silent = connect(peer.port, 'localhost');
    onTestFinished(() => void silent.destroy());
    await once(silent.resume(), 'close');
    expect(peer.rejections).toEqual([': the TLS handshake failed: ERR_TLS_HANDSHAKE_TIMEOUT']);
  });

  it('names the setting if the key does not match the certificate', () => {
    expect(() => assertPeerTls({ ...VALID_TLS, key: loadTls('envoy').key })).toThrow(
      'QUOTA_TLS_KEY',
    );
    expect(() => assertPeerTls(VALID_TLS)).not.toThrow();
  });
});
