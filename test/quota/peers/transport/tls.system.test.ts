import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerServerOptions } from '../../../../src/quota/peers/transport/peer-server.ts';
import type { PeerTls } from '../../../../src/quota/peers/transport/peer-tls.ts';
import { assertPeerTls } from '../../../../src/service/tls/quota-tls.ts';
import { until } from '../../../support/child.ts';
import { TestLink, type TestLinkOptions, TestServer } from '../support/exchange-fixture.ts';

const readPem = (name: string): Buffer =>
  readFileSync(new URL(`../../../${name.replace(/^(.+)\//, '$1/tls/')}.pem`, import.meta.url));
/** `foreign` has the right names but an untrusted CA. `envoy` has the trusted CA but other names. */
const loadTls = (name: string): PeerTls => {
  const folder = name === 'foreign' ? 'quota/peers' : 'protocol';
  return {
    cert: readPem(`${folder}/${name}`),
    key: readPem(`${folder}/${name}.key`),
    ca: readPem('protocol/ca'),
  };
};
const VALID_TLS = loadTls('server');

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

async function openPair(
  server: PeerTls | null,
  options: TestLinkOptions,
  endpoints?: PeerServerOptions['endpoints'],
): Promise<{ peer: TestServer; client: TestLink }> {
  const peer = await TestServer.open({ tls: server, ...(endpoints && { endpoints }) });
  const client = new TestLink(peer.port, { host: 'localhost', ...options });
  cleanups.push(() => peer.server.close(500));
  cleanups.push(() => client.close());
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
    await expect.poll(() => client.link.isConnected).toBe(true);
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
    await expect.poll(() => client.disconnects).not.toHaveLength(0);
    expect(peer.rejections).toEqual([
      "a: the certificate is not valid for localhost, the host of voter 'a'",
    ]);
  });

  it('rejects a voter until its SRV record is resolved, then accepts it', async () => {
    const endpoint = { serverName: '' };
    const { peer, client } = await openPair(
      VALID_TLS,
      { tls: VALID_TLS },
      new Map([['a', endpoint]]),
    );
    await expect.poll(() => peer.rejections).not.toHaveLength(0);
    expect(peer.rejections[0]).toBe("a: the SRV record for 'a' is not resolved yet");
    endpoint.serverName = 'localhost';
    await expect.poll(() => client.link.isConnected).toBe(true);
  });

  it('closes a connection that never starts the handshake', async () => {
    const peer = await TestServer.open({ tls: VALID_TLS });
    cleanups.push(() => peer.server.close(500));
    const silent = connect(peer.port, 'localhost');
    cleanups.push(() => silent.destroy());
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
