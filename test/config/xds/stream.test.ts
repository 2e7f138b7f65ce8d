/** The connection to the control plane. test/settings/effects/xds.test.ts covers the settings that configure it. */
// @module-tag slow
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import {
  createServer as createHttp2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { ServerCredentials, status } from '@grpc/grpc-js';
import { describe, expect, test, vi } from 'vitest';
import type { XdsTls } from '../../../src/config/xds/stream.ts';
import { readPem, resolvePem } from '../../protocol/tls/pems.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { createLimitsDirectory } from '../support.ts';
import { startControlPlane } from './control-plane.ts';
import { FedReplica, RETRY_MS, toResources, useManualClock, waitUntil } from './fed-replica.ts';

useManualClock();

const TLS: XdsTls = {
  certPath: '',
  keyPath: '',
  caPath: resolvePem('ca'),
  systemCas: () => [],
  serverName: '',
};
const CLIENT = { certPath: resolvePem('envoy'), keyPath: resolvePem('envoy.key') };

/** `clientCa` makes the control plane require a client certificate. */
function startTlsControlPlane(cert: string, key = `${cert}.key`, clientCa: Buffer | null = null) {
  const pair = { cert_chain: readPem(cert), private_key: readPem(key) };
  return startControlPlane(0, ServerCredentials.createSsl(clientCa, [pair], clientCa !== null));
}

const connect = (port: number, tls: Partial<XdsTls>) =>
  new FedReplica(port, { server: { tls: { ...TLS, ...tls } } });

test('each stream sends the headers, reports why it ended, and closes its connection', async () => {
  const server = closeAfterTest(createHttp2Server().listen(0, '127.0.0.1'));
  const calls: [ServerHttp2Stream, IncomingHttpHeaders][] = [];
  let connectionCount = 0;
  server.on('stream', (stream: ServerHttp2Stream, fields) =>
    calls.push([stream.on('error', () => {}).resume(), fields]),
  );
  server.on('session', (session) => {
    connectionCount += 1;
    session.on('close', () => void (connectionCount -= 1));
  });
  await once(server, 'listening');
  const headers = { 'x-team': 'edge', 'x-key': 'a' };
  const replica = new FedReplica((server.address() as AddressInfo).port, {
    server: { headers: Object.entries(headers) },
    backoff: { firstMs: RETRY_MS, maxMs: RETRY_MS, factor: 2, hasJitter: false },
  });
  for (const [code, details, reason] of [
    [status.PERMISSION_DENIED, 'unknown node', 'unknown node'],
    [status.UNAVAILABLE, '', 'the stream ended with gRPC status 14'],
    [status.RESOURCE_EXHAUSTED, 'too many streams', 'too many streams'],
    [status.INTERNAL, 'larger than max', 'larger than max'],
  ] as const) {
    await waitUntil(() => calls.length === 1);
    const [stream, fields] = calls.pop() ?? [];
    expect(fields).toMatchObject(headers);
    stream?.respond({ 'grpc-status': code, 'grpc-message': details }, { endStream: true });
    expect(await replica.takeEvents(2)).toEqual(['connected', `retry in 250 ms: ${reason}`]);
    await waitUntil(() => connectionCount === 0);
    await replica.reconnect();
  }
  await replica.feed.close();
  await waitUntil(() => connectionCount === 0);
});

test.each([
  [100, /^retry in 250 ms: .*larger than max.*: raise XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES$/],
  [300, /^added \[search,shop\]/],
])('two domains of about 100 bytes each, with a maximum of %d', async (messageBytesMax, event) => {
  const server = await startControlPlane();
  server.set(toResources({ shop: 1, search: 2 }));
  const replica = new FedReplica(server.port, { server: { messageBytesMax } });
  await waitUntil(() => replica.isLoadDue || replica.feed.failures > 0);
  if (replica.isLoadDue) await replica.load();
  expect((await replica.takeEvents())[1]).toMatch(event);
});

test('a feed that closes while it connects reports nothing, and cannot be started again', async () => {
  const server = await startControlPlane();
  const closed = new FedReplica(server.port);
  await closed.feed.close();
  await closed.feed.start(() => {});
  expect(await new FedReplica(server.port).takeEvents(1)).toEqual(['connected']);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(await closed.takeEvents()).toEqual([]);
});

describe('with TLS', () => {
  const readCas = (name: string) => () => [String(readPem(name))];
  const OTHER_CA = 'intermediate/root';

  test.each<[string, string, Partial<XdsTls>, RegExp]>([
    ['a custom CA', 'server', { systemCas: readCas(OTHER_CA) }, /^connected/],
    ['a system CA', 'server', { caPath: '', systemCas: readCas('ca') }, /^connected/],
    [
      'a system CA beside a custom one',
      'server',
      { caPath: resolvePem(OTHER_CA), systemCas: readCas('ca') },
      /^connected/,
    ],
    ['an unknown CA', 'server', { caPath: resolvePem(OTHER_CA) }, /unable to (get|verify)/],
    ['the expected name', 'envoy', { serverName: 'envoy.test' }, /^connected/],
    ['another name', 'server', { serverName: 'envoy.test' }, /does not match certificate/],
    ['another address', 'envoy', {}, /does not match certificate/],
  ])('checks a certificate with %s', async (_name, cert, tls, event) => {
    const { port } = await startTlsControlPlane(cert);
    expect((await connect(port, tls).takeEvents(1))[0]).toMatch(event);
  });

  test('trusts an intermediate CA without its root', async () => {
    const { port } = await startTlsControlPlane(
      'intermediate/issuing-leaf',
      'intermediate/leaf.key',
    );
    const replica = connect(port, { caPath: resolvePem('intermediate/issuing') });
    expect(await replica.takeEvents(1)).toEqual(['connected']);
  });

  test.each([
    ['caPath', 'CONFIG_GRPC_XDS_SERVER_TLS_CACERT'],
    ['certPath', 'CONFIG_GRPC_XDS_CLIENT_TLS_CERT'],
    ['keyPath', 'CONFIG_GRPC_XDS_CLIENT_TLS_KEY'],
  ])('names the setting if the file in %s is missing', async (option, setting) => {
    const replica = connect(0, { ...CLIENT, [option]: resolvePem('missing') });
    expect(await replica.takeEvents()).toEqual([
      expect.stringContaining(`cannot read ${setting}: ENOENT`),
    ]);
  });

  test('reads the client certificate for each stream, and survives its rotation', async () => {
    const server = await startTlsControlPlane('server', 'server.key', readPem('ca'));
    const folder = createLimitsDirectory({ cert: readPem('envoy'), key: readPem('envoy.key') });
    const [certPath, keyPath] = [join(folder, 'cert'), join(folder, 'key')];
    const replica = connect(server.port, {
      certPath,
      keyPath,
      caPath: '',
      systemCas: readCas('ca'),
    });
    const readClientName = async () => {
      await waitUntil(() => server.streams.length === 1);
      return server.streams[0]?.getAuthContext().sslPeerCertificate?.subject.CN;
    };
    expect(await readClientName()).toBe('envoy');
    writeFileSync(certPath, readPem('stranger'));
    server.endStreams();
    await replica.takeEvents(2);
    vi.advanceTimersByTime(RETRY_MS);
    expect(await replica.takeEvents()).toEqual([
      expect.stringContaining(`cannot load the TLS files ${certPath}, ${keyPath}: `),
    ]);
    writeFileSync(keyPath, readPem('stranger.key'));
    await replica.reconnect(2 * RETRY_MS);
    expect(await readClientName()).toBe('stranger');
  });

  test.each([
    ['dns:127.0.0.1:PORT', '127.0.0.1.address.invalid'],
    ['dns:///127.0.0.1:PORT', '127.0.0.1.address.invalid'],
    ['ipv4:127.0.0.1:PORT,127.0.0.1:PORT', '127.0.0.1.address.invalid'],
    ['unix:SOCKET', 'localhost'],
  ])('the server name for %s is %s', async (target, expected) => {
    const names: string[] = [];
    const server = createServer({
      SNICallback: (name, finish) => {
        names.push(name);
        finish(new Error('the test needs only the name'));
      },
    });
    const path = join(createLimitsDirectory(), 'socket');
    closeAfterTest(server).listen(
      target.startsWith('unix:') ? { path } : { host: '127.0.0.1', port: 0 },
    );
    await once(server, 'listening');
    const url = target
      .replaceAll('PORT', String((server.address() as AddressInfo).port))
      .replace('SOCKET', path);
    const { feed } = new FedReplica(0, { server: { url, tls: TLS } });
    await waitUntil(() => names.length + feed.failures > 0);
    expect(names[0]).toBe(expected);
  });
});
