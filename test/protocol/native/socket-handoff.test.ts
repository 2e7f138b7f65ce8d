/** Starts a listener that binds no port, and an acceptor that hands sockets to it. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { UnaryCall } from '../../../src/protocol/rpc-server.ts';
import { ENDLESS_GRACE_MS } from '../../support/waiting.ts';
import { RawClient } from '../grpc-js/raw-client.ts';
import { bytes, echo, PATH, unary } from '../listener-fixture.ts';
import {
  createNativeOptions,
  createTlsClient,
  type NativeOverrides,
  openRaw,
  TLS,
} from './native-fixture.ts';

async function start(options: NativeOverrides = {}, handler = echo) {
  const server = new NativeServer(
    createNativeOptions(unary(handler), { usesHandoff: true, ...options }),
  );
  expect(await server.listen()).toBe(0);
  const acceptor = createServer({ pauseOnConnect: true }, (socket) => server.adoptSocket(socket));
  acceptor.listen(0, '127.0.0.1');
  await once(acceptor, 'listening');
  onTestFinished(async () => {
    acceptor.close();
    await server.drain(0);
  });
  return { server, port: (acceptor.address() as { port: number }).port };
}

test.each([
  ['plain', null],
  ['TLS', TLS],
])('serves calls on an adopted socket (%s)', async (_name, tls) => {
  const { port } = await start({ tls });
  const client = tls === null ? new RawClient(port) : createTlsClient(port);
  onTestFinished(() => client.close());
  const { code, message } = await client.call(PATH, bytes(1, 2));
  expect([code, ...(message as Uint8Array)]).toEqual([0, 1, 2]);
});

test('evicts an idle connection for a new one at the connection limit', async () => {
  const { server, port } = await start({ tuning: { connectionsMax: 1 } });
  const first = await openRaw(port);
  await expect.poll(() => server.connectionCount).toBe(1);
  const second = await openRaw(port);
  onTestFinished(() => void second.destroy());
  await once(first.resume(), 'close');
  expect(server.connectionsEvicted).toBe(1);
  expect(server.counters.connectionsRejected).toBe(0);
});

test('finishes a drain after the last adopted socket has its response and closes', async () => {
  const calls: UnaryCall[] = [];
  const { server, port } = await start({}, (_request, call) => calls.push(call));
  const client = new RawClient(port);
  onTestFinished(() => client.close());
  const response = client.call(PATH, bytes(1));
  await expect.poll(() => calls.length).toBe(1);
  let isDrained = false;
  const drained = server.drain(ENDLESS_GRACE_MS).then(() => {
    isDrained = true;
  });
  await new Promise((resolve) => setImmediate(resolve));
  expect(isDrained).toBe(false);
  calls[0]?.reply(bytes(9));
  expect([...((await response).message as Uint8Array)]).toEqual([9]);
  await drained;
  expect(server.connectionCount).toBe(0);
});

test('finishes a drain immediately without connections', async () => {
  const { server } = await start();
  await server.drain(ENDLESS_GRACE_MS);
});
