import { connect as connectTcp, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { ServerTls } from '../../../src/protocol/tls/server-tls.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { call, callFields, PREFACE, settings } from '../../support/clients/http2-frames.ts';
import { echo, PATH, unary, useListeners } from '../listener-fixture.ts';
import { readPem } from '../tls/pems.ts';
import { createNativeOptions, createTlsClient, startNative, TLS } from './native-fixture.ts';

const MTLS: ServerTls = { ...TLS, clientCa: readPem('ca') };

const { serve } = useListeners((tls: ServerTls) =>
  startNative(unary(echo), { tls, tuning: { lingerMs: 50 } }),
);

function waitForClose(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
  });
}

async function callForCode(port: number, name: string | null): Promise<number> {
  const { code } = await createTlsClient(port, name).call(PATH, Uint8Array.of(7));
  return code;
}

describe('TLS', () => {
  it('rejects peers that do not use HTTP/2 or TLS', async () => {
    const { server, port } = await serve(TLS);
    const target = { port, host: '127.0.0.1', rejectUnauthorized: false };
    await waitForClose(connectTls(target));
    await waitForClose(connectTls({ ...target, ALPNProtocols: ['http/1.1'] }));
    const plain = connectTcp(port, '127.0.0.1');
    plain.write('GET / HTTP/1.1\r\n\r\n');
    plain.resume();
    await waitForClose(plain);
    expect(server.counters.handshakesFailed).toBe(3);
    expect(await callForCode(port, null)).toBe(0);
  });
});

describe('reloading certificates', () => {
  it('applies to new connections', async () => {
    const { server, port } = await serve(MTLS);
    // Uses a CA that signed no client, and a SAN that no client has.
    server.reloadTls({ ...MTLS, clientCa: readPem('stranger'), clientSan: 'nobody' });
    expect(await callForCode(port, 'envoy')).toBe(14);
    server.reloadTls({ ...MTLS, clientSan: 'nobody' });
    expect(await callForCode(port, 'envoy')).toBe(16);
    server.reloadTls(MTLS);
    expect(await callForCode(port, 'envoy')).toBe(0);
  });

  it('cannot change whether clients need a certificate', async () => {
    const { server, port } = await serve(MTLS);
    expect(() => server.reloadTls(TLS)).toThrow('cannot set or unset GRPC_CLIENT_TLS_CACERT');
    expect(await callForCode(port, null)).toBe(14);
  });

  it('keeps the previous files if the new ones are invalid', async () => {
    const { server, port } = await serve(TLS);
    expect(() => server.reloadTls({ ...TLS, cert: Buffer.from('x') })).toThrow(
      /^gRPC: GRPC_SERVER/,
    );
    expect(await callForCode(port, null)).toBe(0);
  });

  it('throws on a listener without TLS', async () => {
    const server = new NativeServer(createNativeOptions(unary(echo)));
    expect(() => server.reloadTls(TLS)).toThrow('without GRPC_SERVER_USE_TLS');
  });
});

it('does not evict a TLS connection with an active call on a Unix socket', async () => {
  const path = join(createLimitsDirectory(), 'grpc.sock');
  const { server } = await startNative(
    { unary: new Map([[PATH, () => {}]]) },
    { tls: TLS, listen: { socketPath: path }, tuning: { connectionsMax: 1, lingerMs: 50 } },
  );
  onTestFinished(() => server.drain(0));
  const open = (): Socket => connectTls({ path, ALPNProtocols: ['h2'], rejectUnauthorized: false });
  const first = open();
  first.write(Buffer.concat([PREFACE, settings(), call(1, 'x', callFields(PATH))]));
  await expect.poll(() => server.callCount).toBe(1);
  const second = open();
  second.on('error', () => {});
  await expect.poll(() => server.counters.connectionsRejected).toBe(1);
  expect([server.callCount, server.connectionsEvicted]).toEqual([1, 0]);
  first.destroy();
  second.destroy();
});
