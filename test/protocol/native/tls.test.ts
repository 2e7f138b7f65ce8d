import { mkdtempSync, rmSync } from 'node:fs';
import { connect as connectTcp, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { credentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { ServerTls } from '../../../src/protocol/tls/server-tls.ts';
import { call, callFields, PREFACE, settings } from '../../support/clients/http2-frames.ts';
import { RawClient } from '../grpc-js/raw-client.ts';
import { createNativeOptions, pem, type StartedNative, startNative } from './native-fixture.ts';

const PATH = '/weir.test.v1.Echo/Say';
const METHODS = {
  unary: new Map([
    [
      PATH,
      (request: Uint8Array, unaryCall: { reply(m: Uint8Array): void }) => unaryCall.reply(request),
    ],
  ]),
};
const TLS: ServerTls = {
  cert: pem('server'),
  key: pem('server.key'),
  clientCa: null,
  clientSan: '',
};
const MTLS: ServerTls = { ...TLS, clientCa: pem('ca') };

const started: StartedNative[] = [];
const clients: RawClient[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await Promise.all(started.splice(0).map(({ server }) => server.drain(0)));
});

async function serve(tls: ServerTls): Promise<StartedNative> {
  const running = await startNative(METHODS, { tls, tuning: { lingerMs: 50 } });
  started.push(running);
  return running;
}

function createClient(port: number, name: string | null): RawClient {
  const identity = name === null ? [] : [pem(`${name}.key`), pem(name)];
  const client = new RawClient(`localhost:${port}`, credentials.createSsl(pem('ca'), ...identity));
  clients.push(client);
  return client;
}

function waitForClose(socket: Socket): Promise<void> {
  socket.on('error', () => {});
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
  });
}

async function callForCode(port: number, name: string | null): Promise<number> {
  const { code } = await createClient(port, name).call(PATH, Uint8Array.of(7));
  return code;
}

describe('TLS', () => {
  it('rejects peers that do not use HTTP/2 or TLS', async () => {
    const { server, port } = await serve(TLS);
    const withoutAlpn = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
    await waitForClose(withoutAlpn);
    const other = connectTls({
      port,
      host: '127.0.0.1',
      rejectUnauthorized: false,
      ALPNProtocols: ['http/1.1'],
    });
    await waitForClose(other);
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
    server.reloadTls({ ...MTLS, clientCa: pem('stranger'), clientSan: 'nobody' });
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
    const server = new NativeServer(createNativeOptions(METHODS));
    expect(() => server.reloadTls(TLS)).toThrow('without GRPC_SERVER_USE_TLS');
  });
});

it('does not evict a TLS connection with an active call on a Unix socket', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'weir-'));
  const path = join(directory, 'grpc.sock');
  const { server } = await startNative(
    { unary: new Map([[PATH, () => {}]]) },
    { tls: TLS, listen: { socketPath: path }, tuning: { connectionsMax: 1, lingerMs: 50 } },
  );
  onTestFinished(async () => {
    await server.drain(0);
    rmSync(directory, { recursive: true });
  });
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
