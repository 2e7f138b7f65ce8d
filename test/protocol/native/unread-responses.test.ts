/**
 * A handler that acquired a slot for a call must learn if, and only if, the client disconnects without the response.
 */
import { EventEmitter, once } from 'node:events';
import type { Socket } from 'node:net';
import { connect } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { UnaryCall } from '../../../src/protocol/rpc-server.ts';
import {
  bodyFrame,
  call,
  callFields,
  headers,
  message,
  PREFACE,
  settings,
} from '../../support/clients/http2-frames.ts';
import { bytes, PATH, unary, useListeners } from '../listener-fixture.ts';
import { openRaw, startNative, TLS } from './native-fixture.ts';

const { serve } = useListeners(startNative);
const CALL = call(1, 'x', callFields(PATH));
const RESPONSE = Buffer.from([0, 0, 0, 0, 3, 7, 7, 7]);

async function openTls(port: number): Promise<Socket> {
  const socket = connect({ port, rejectUnauthorized: false, ALPNProtocols: ['h2'] });
  socket.on('error', () => {});
  await once(socket, 'secureConnect');
  socket.write(Buffer.concat([PREFACE, settings()]));
  return socket;
}

/** Reads from the socket until it has received `text`. */
async function waitForBytes(socket: Socket, text: Buffer): Promise<void> {
  let receivedBytes = Buffer.alloc(0);
  while (!receivedBytes.includes(text))
    receivedBytes = Buffer.concat([receivedBytes, (await once(socket, 'data'))[0]]);
}

const TRANSPORTS = [
  { over: 'TCP', tls: null, open: openRaw },
  { over: 'TLS', tls: TLS, open: openTls },
];

describe.each(TRANSPORTS)('over $over', ({ tls, open }) => {
  it.each<[string, number, (socket: Socket, responded: Promise<void>) => Promise<void>]>([
    [
      'disconnects before the response is sent',
      1,
      async (socket) => {
        socket.write(CALL);
        socket.destroy();
      },
    ],
    [
      'disconnects without reading the response',
      1,
      async (socket, responded) => {
        socket.pause().write(CALL);
        await responded;
        socket.destroy();
      },
    ],
    [
      'disconnects right after reading the response',
      0,
      async (socket) => {
        socket.write(CALL);
        await waitForBytes(socket, RESPONSE);
        socket.destroy();
      },
    ],
    [
      'reads the response, calls again and disconnects',
      1,
      async (socket) => {
        socket.write(CALL);
        await waitForBytes(socket, RESPONSE);
        await new Promise((resolve) => setTimeout(resolve, 50));
        socket.write(call(3, 'x', callFields(PATH)));
        socket.destroy();
      },
    ],
  ])('a client that %s causes %i unread responses', async (_name, expected, disconnect) => {
    let unread = 0;
    const { promise: responded, resolve } = Promise.withResolvers<void>();
    const { server, port } = await serve(
      unary((_request, unaryCall) => {
        unaryCall.onUnread?.(() => unread++);
        unaryCall.reply(bytes(7, 7, 7));
        setImmediate(resolve);
      }),
      { tls },
    );
    const socket = await open(port);
    // Reads the server's SETTINGS, because unread data would make the kernel send a TCP reset.
    await once(socket, 'data');
    await disconnect(socket, responded);
    const { http2 } = server.counters;
    while (http2.connectionsClosed === 0) await new Promise(setImmediate);
    expect(unread).toBe(expected);
  });
});

describe.each(TRANSPORTS)('a client that closes its connection over $over', ({ tls, open }) => {
  /** Starts a server that holds each call until the test responds, and connects to it. */
  async function connectCaller(tuning = {}) {
    const calls = new Map<string, UnaryCall>();
    const unread: string[] = [];
    const arrivals = new EventEmitter();
    const hold = unary((request, held) => {
      calls.set(Buffer.from(request).toString(), held);
      arrivals.emit('call');
    });
    const { server, port } = await serve(hold, { tls, tuning });
    const socket = await open(port);
    await once(socket, 'data');
    return {
      socket,
      calls,
      unread,
      send: (...names: string[]) => {
        const frames = names.map((name, i) =>
          call(2 * (calls.size + i) + 1, name, callFields(PATH)),
        );
        socket.write(Buffer.concat(frames));
      },
      /** Resolves after the write, but before the server reads from its socket again. */
      respond: async (name: string) => {
        calls.get(name)?.onUnread?.(() => unread.push(name));
        calls.get(name)?.reply(bytes(7, 7, 7));
        await Promise.resolve();
      },
      /** Resolves in the event loop's poll phase, so no socket is read before the next `setImmediate` callback. */
      received: async (count: number) => {
        while (calls.size < count) await once(arrivals, 'call');
      },
      closed: () => expect.poll(() => server.counters.http2.connectionsClosed).toBe(1),
    };
  }

  it('has all its calls handled even if a write fails before they are read', async () => {
    const caller = await connectCaller();
    caller.send('first', 'second');
    await caller.received(2);
    caller.send('release');
    caller.socket.destroy();
    await caller.respond('first');
    // TLS starts the next write only after this.
    await new Promise(setImmediate);
    await caller.respond('second');
    await caller.closed();
    expect([...caller.calls.keys()]).toEqual(['first', 'second', 'release']);
    expect(caller.unread).toEqual(['first', 'second']);
  });

  it('has all its calls handled even if they take several turns', async () => {
    const caller = await connectCaller({ turnBytesMax: 1 });
    const fields = callFields(PATH, [['grpc-encoding', 'gzip']]);
    const frames = Array.from({ length: 20 }, (_, i) => [
      headers(2 * i + 1, fields),
      bodyFrame(2 * i + 1, message(gzipSync(`call ${i}`), 1)),
    ]);
    caller.socket.end(Buffer.concat(frames.flat()));
    await caller.closed();
    expect(caller.calls.size).toBe(20);
  });

  it('keeps the slot of a response that it read just before', async () => {
    // The whole test takes less than 1 ms on this clock.
    let nowMs = performance.now();
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 1e-6));
    onTestFinished(() => clock.mockRestore());
    const caller = await connectCaller();
    caller.send('read', 'missed');
    await caller.received(2);
    await Promise.all([waitForBytes(caller.socket, RESPONSE), caller.respond('read')]);
    caller.socket.destroy();
    await caller.respond('missed');
    await caller.closed();
    expect(caller.unread).toEqual(['missed']);
  });
});
