import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import {
  call,
  callFields,
  describeFrames,
  headers,
  settings,
} from '../../support/clients/http2-frames.ts';
import { ENDLESS_GRACE_MS, pause } from '../../support/waiting.ts';
import { bytes, echo, PATH, unary, useListeners } from '../listener-fixture.ts';
import { createNativeOptions, openRaw, startNative } from './native-fixture.ts';

const { serve, clientOf } = useListeners(startNative);

it('counts calls and connections', async () => {
  const { port, server } = await serve(unary(echo));
  const client = clientOf(port);
  await Promise.all(Array.from({ length: 50 }, (_, i) => client.call(PATH, bytes(i))));
  expect(server.callCount).toBe(0);
  expect(server.connectionCount).toBe(1);
  expect(server.counters.grpc.callsStarted).toBe(50);
});

describe('a node:http2 client', () => {
  it('gets a plain HTTP response to a request that is not gRPC', async () => {
    const { port } = await serve(unary(echo));
    const session = connectHttp2(`http://127.0.0.1:${port}`);
    const request = session.request({ ':path': '/' });
    const [fields] = await once(request, 'response');
    request.setEncoding('utf8');
    let text = '';
    for await (const part of request) text += part;
    expect([fields[':status'], text]).toEqual([415, 'content-type must be application/grpc\n']);
    session.close();
    await once(session, 'close');
  });
});

it('a drain resolves immediately if the server never listened', async () => {
  await new NativeServer(createNativeOptions({})).drain(ENDLESS_GRACE_MS);
});

describe('at connectionsMax', () => {
  it('closes a new connection if all others have active calls', async () => {
    const { server, port } = await serve(
      unary(() => {}),
      { tuning: { connectionsMax: 1 } },
    );
    const first = await openRaw(port);
    first.write(call(1, 'x', callFields(PATH)));
    await expect.poll(() => server.callCount).toBe(1);
    const second = connect(port, '127.0.0.1');
    second.on('error', () => {});
    await once(second, 'close');
    expect([server.counters.connectionsRejected, server.connectionsEvicted]).toEqual([1, 0]);
    first.destroy();
  });

  it('does not let idle connections lock out new clients', async () => {
    const { server, port } = await serve(unary(echo), { tuning: { connectionsMax: 20 } });
    const client = clientOf(port);
    await client.call(PATH, bytes(1));
    const idle = await Promise.all(Array.from({ length: 60 }, () => openRaw(port)));
    const closes = idle.map((socket) => once(socket.resume(), 'close'));
    // The client that has made a call is evicted last, so it keeps its connection.
    expect((await client.call(PATH, bytes(2))).code).toBe(0);
    expect((await clientOf(port).call(PATH, bytes(3))).code).toBe(0);
    await Promise.all(closes.slice(0, 40));
    expect(server.counters.connectionsRejected).toBe(0);
    expect(server.connectionsEvicted).toBeGreaterThanOrEqual(42);
    for (const socket of idle) socket.destroy();
  });
});

describe('at connectionsMax, a new connection evicts one', () => {
  it.each([
    ['whose request is incomplete', headers(1, callFields(PATH))],
    [
      'that does not read its response',
      Buffer.concat([settings([4, 0]), call(1, 'x', callFields(PATH))]),
    ],
  ])('%s', async (_name, text) => {
    const { server, port } = await serve(unary(echo), { tuning: { connectionsMax: 1 } });
    const first = await openRaw(port);
    first.resume().write(text);
    await expect.poll(() => server.callCount).toBe(1);
    expect((await clientOf(port).call(PATH, bytes(1))).code).toBe(0);
    expect([server.counters.connectionsRejected, server.connectionsEvicted]).toEqual([0, 1]);
  });
});

describe('the maximum connection age', () => {
  it('starts a graceful shutdown, and aborts calls after the grace period', async () => {
    const { server, port } = await serve(
      unary(() => {}),
      {
        connectionAgeMsMax: 60,
        connectionAgeGraceMs: 30,
        tuning: { tickMs: 10, lingerMs: 30 },
      },
    );
    const socket = await openRaw(port);
    socket.write(call(1, 'x', callFields(PATH)));
    const received: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => received.push(chunk));
    await once(socket, 'close');
    const lines = describeFrames(Buffer.concat(received));
    expect(lines.filter((line) => line.startsWith('GOAWAY'))).toEqual([
      'GOAWAY 0 last=2147483647 NO_ERROR',
      'GOAWAY 0 last=1 NO_ERROR',
    ]);
    while (server.connectionCount > 0) await new Promise(setImmediate);
  });

  it('lets grpc-js move to a new connection without a failed call', { tags: 'slow' }, async () => {
    const { server, port } = await serve(unary(echo), {
      connectionAgeMsMax: 1000,
      connectionAgeGraceMs: ENDLESS_GRACE_MS,
      tuning: { tickMs: 5 },
    });
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    const identity = (message: Buffer): Buffer => message;
    // grpc-js retries a call that races with a GOAWAY only once, so a connection must outlive a stall of this process.
    while (server.counters.http2.connectionsOpened < 3) {
      await new Promise<void>((resolve, reject) => {
        client.makeUnaryRequest(PATH, identity, identity, Buffer.of(1), (error) => {
          if (error === null) resolve();
          else reject(error);
        });
      });
      await pause(5);
    }
    client.close();
  });
});

describe('closed connections', () => {
  it('are all removed and counted', async () => {
    const { server, port } = await serve(unary(echo));
    const sockets = await Promise.all(Array.from({ length: 20 }, () => openRaw(port)));
    while (server.connectionCount < 20) await new Promise(setImmediate);
    for (const socket of sockets) socket.destroy();
    while (server.connectionCount > 0) await new Promise(setImmediate);
    expect(server.counters.http2.connectionsClosed).toBe(20);
  });
});
