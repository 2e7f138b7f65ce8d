/**
 * Tests which client certificates are accepted, how rejections are reported, and what a reload does to open
 * connections.
 */
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { TlsRejection, WireRejection } from '../../../src/protocol/tls/rejection.ts';
import type { ServerTls } from '../../../src/protocol/tls/server-tls.ts';
import { PREFACE, settings } from '../../support/clients/http2-frames.ts';
import type { RawClient } from '../grpc-js/raw-client.ts';
import { echo, PATH, unary, useListeners } from '../listener-fixture.ts';
import { readPem } from '../tls/pems.ts';
import { createTlsClient, startNative, TLS } from './native-fixture.ts';

const oldCa = readPem('renewed/old-ca');
const bothCas = Buffer.concat([oldCa, readPem('renewed/new-ca')]);
const MTLS: ServerTls = { ...TLS, clientCa: oldCa };
const KEPT = { cert: readPem('renewed/kept'), key: readPem('renewed/kept.key') };
const LOCAL = '127.0.0.1';

let rejections: (TlsRejection | WireRejection)[] = [];
beforeEach(() => {
  rejections = [];
});

const { serve } = useListeners((tls: Partial<ServerTls> = {}) =>
  startNative(unary(echo), {
    tls: { ...MTLS, ...tls },
    tuning: { lingerMs: 20 },
    onRejection: (rejection) => rejections.push(rejection),
  }),
);

function createClient(port: number, name: string | null): RawClient {
  return createTlsClient(port, name && `renewed/${name}`);
}

async function callForCode(client: RawClient): Promise<number> {
  return (await client.call(PATH, Uint8Array.of(7))).code;
}

/** Opens a plain TLS connection, to observe what gRPC libraries hide. */
async function connectTls(port: number, options: ConnectionOptions): Promise<TLSSocket> {
  const socket = connect({
    port,
    host: LOCAL,
    ALPNProtocols: ['h2'],
    rejectUnauthorized: false,
    ...options,
  });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'secureConnect');
  return socket;
}

describe('a rejected client', () => {
  it.each([
    ['without a certificate', null, 'the client presented no certificate', ''],
    ['signed by another CA', 'renewed', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'CN=renewed'],
    ['whose certificate has expired', 'ended', 'CERT_HAS_EXPIRED', 'CN=ended'],
  ])(
    '%s is reported with its address, reason and subject',
    async (_name, identity, reason, subject) => {
      const { server, port } = await serve();
      expect(await callForCode(createClient(port, identity))).toBe(14);
      expect(rejections[0]).toEqual({
        cause: 'certificate',
        address: expect.stringContaining(LOCAL),
        reason,
        subject,
      });
      expect(server.counters.tlsRejections.certificate).toBe(rejections.length);
      expect(server.connectionCount).toBe(0);
    },
  );

  it('without the required SAN is reported once per connection', async () => {
    const { server, port } = await serve({ clientSan: 'other' });
    const caller = createClient(port, 'kept');
    expect([await callForCode(caller), await callForCode(caller)]).toEqual([16, 16]);
    expect(rejections).toMatchObject([{ cause: 'name', subject: 'CN=kept' }]);
    expect(server.counters.tlsRejections).toMatchObject({ name: 1, certificate: 0 });
  });

  it('without HTTP/2 or with only weak ciphers is reported', async () => {
    const { port } = await serve();
    await connectTls(port, { ...KEPT, ALPNProtocols: [] }).catch(() => {});
    const weak = { ...KEPT, maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' } as const;
    await expect(connectTls(port, weak)).rejects.toThrow('handshake failure');
    expect(rejections).toMatchObject([
      { cause: 'protocol', reason: expect.stringContaining('alpn_protocols') },
      { cause: 'handshake', reason: 'ERR_SSL_NO_SHARED_CIPHER' },
    ]);
  });
});

describe('a client that disconnects during the handshake', () => {
  it('is counted but not reported as rejected', async () => {
    const { server, port } = await serve();
    const scanner = connectTcp(port, LOCAL);
    await once(scanner, 'connect');
    scanner.resetAndDestroy();
    await expect.poll(() => server.counters.handshakesFailed).toBe(1);
    expect(rejections).toEqual([]);
  });
});

describe('TLS versions', () => {
  it('are 1.2 with forward secrecy, and 1.3', async () => {
    const { port } = await serve();
    const socket = await connectTls(port, { ...KEPT, maxVersion: 'TLSv1.2' });
    expect(socket.getCipher().name).toMatch(/^ECDHE-.*(?:GCM|POLY1305)/);
    expect((await connectTls(port, KEPT)).getProtocol()).toBe('TLSv1.3');
  });

  it('can be restricted to 1.3', async () => {
    const { port } = await serve({ minVersion: 'TLSv1.3' });
    await expect(connectTls(port, { ...KEPT, maxVersion: 'TLSv1.2' })).rejects.toThrow('protocol');
    expect((await connectTls(port, KEPT)).getProtocol()).toBe('TLSv1.3');
  });
});

describe('reloading the CAs', () => {
  it('keeps trusted clients connected and gracefully closes the others', async () => {
    const { server, port } = await serve({ clientCa: bothCas });
    const [oldClient, newClient] = [createClient(port, 'kept'), createClient(port, 'renewed')];
    expect([await callForCode(oldClient), await callForCode(newClient)]).toEqual([0, 0]);
    const opened = (): number => server.counters.http2.connectionsOpened;
    expect(opened()).toBe(2);
    // Adds and removes a CA that signed none of the clients.
    server.reloadTls({ ...MTLS, clientCa: Buffer.concat([bothCas, readPem('ca')]) });
    server.reloadTls({ ...MTLS, clientCa: bothCas });
    expect([await callForCode(oldClient), await callForCode(newClient)]).toEqual([0, 0]);
    expect(opened()).toBe(2);
    server.reloadTls({ ...MTLS, clientCa: readPem('renewed/new-ca') });
    await expect.poll(() => server.connectionCount).toBe(1);
    expect([await callForCode(newClient), opened()]).toEqual([0, 2]);
    expect(await callForCode(oldClient)).toBe(14);
  });

  it('sends GOAWAY to a client of a removed CA', async () => {
    const { server, port } = await serve();
    const socket = await connectTls(port, KEPT);
    const frames: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => frames.push(chunk));
    socket.write(Buffer.concat([PREFACE, settings()]));
    await expect.poll(() => frames.length).toBeGreaterThan(0);
    frames.length = 0;
    server.reloadTls({ ...MTLS, clientCa: readPem('renewed/new-ca') });
    // Frame type 7 is GOAWAY.
    await expect.poll(() => Buffer.concat(frames)[3]).toBe(7);
  });

  it.each([
    ['empty', Buffer.alloc(0), 'contains no certificate'],
    ['truncated', oldCa.subarray(0, 300), 'has a PEM block without an END line'],
    ['not a certificate', readPem('renewed/kept.key'), 'contains no certificate'],
  ])('keeps the previous CAs if the file is %s', async (_name, clientCa, reason) => {
    const { server, port } = await serve();
    expect(() => server.reloadTls({ ...MTLS, clientCa })).toThrow(
      `gRPC: GRPC_CLIENT_TLS_CACERT: ${reason}`,
    );
    expect(await callForCode(createClient(port, 'kept'))).toBe(0);
    expect(await callForCode(createClient(port, 'renewed'))).toBe(14);
  });
});

describe('a certificate revocation list', () => {
  it('rejects the listed clients, even after it has expired', async () => {
    const { port } = await serve({ clientCrl: readPem('renewed/overdue') });
    expect(await callForCode(createClient(port, 'kept'))).toBe(0);
    expect(await callForCode(createClient(port, 'revoked'))).toBe(14);
    expect(rejections[0]).toMatchObject({ reason: 'the client certificate is revoked' });
  });

  it('disconnects clients that a reloaded list revokes', async () => {
    const { server, port } = await serve({ clientCrl: readPem('renewed/none-revoked') });
    const [kept, revoked] = [createClient(port, 'kept'), createClient(port, 'revoked')];
    expect([await callForCode(kept), await callForCode(revoked)]).toEqual([0, 0]);
    server.reloadTls({ ...MTLS, clientCrl: readPem('renewed/one-revoked') });
    await expect.poll(() => server.connectionCount).toBe(1);
    expect([await callForCode(kept), await callForCode(revoked)]).toEqual([0, 14]);
  });

  it('that is invalid fails with the name of the setting', async () => {
    await expect(serve({ clientCrl: oldCa })).rejects.toThrow(
      'gRPC: GRPC_CLIENT_TLS_CRL: contains no X509 CRL',
    );
  });
});
