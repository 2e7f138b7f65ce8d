/** Tests hostile peers over real sockets, while other clients are served. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import type { UnaryHandler } from '../../../src/protocol/rpc-server.ts';
import {
  call,
  callFields,
  describeFrames,
  settings,
  windowUpdate,
} from '../../support/clients/http2-frames.ts';
import { until } from '../../support/waiting.ts';
import { bytes, echo, PATH, unary, useListeners } from '../listener-fixture.ts';
import { openRaw, startNative } from './native-fixture.ts';

/** The responses total 12 MB, and the kernel buffers at most 4 MB. */
const CALLS = 3000;

/** Opens the windows fully, so that only the socket blocks the responses. */
const OPEN_WINDOWS = Buffer.concat([settings([4, 0x7fff_ffff]), windowUpdate(0, 0x7ff0_0000)]);

const { serve, clientOf } = useListeners(startNative);

const replyWith = (length: number) => unary((_request, held) => held.reply(new Uint8Array(length)));
const encodeCalls = (count: number, text = 'x', path = PATH): Buffer =>
  Buffer.concat(Array.from({ length: count }, (_, i) => call(2 * i + 1, text, callFields(path))));

describe('a hostile peer', () => {
  it('that never reads is paused and then disconnected, while others are served', {
    tags: 'slow',
  }, async () => {
    const { server, port } = await serve(replyWith(1000), {
      tuning: { stallMsMax: 300, tickMs: 20, backlogBytesMax: 65_536 },
    });
    const socket = await openRaw(port);
    socket.pause();
    socket.write(OPEN_WINDOWS);
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    let id = 1;
    const pump = (): void => {
      while (!socket.destroyed) {
        const calls = Buffer.concat(
          Array.from({ length: 100 }, () => call((id += 2), 'x', callFields(PATH))),
        );
        if (!socket.write(calls)) return;
      }
    };
    socket.on('drain', pump);
    pump();
    const client = clientOf(port);
    while (server.counters.http2.stalls === 0) {
      expect(await client.call(PATH, bytes(1))).toMatchObject({ code: 0 });
    }
    socket.resume();
    await closed;
    while (server.connectionCount > 1) await new Promise(setImmediate);
  });

  it.each([
    ['opens no window', settings([4, 0])],
    ['does not read', OPEN_WINDOWS],
  ])(
    'that %s is disconnected if it exceeds the unsent limit for a second',
    { tags: 'slow' },
    async (_name, windowFrames) => {
      const { server, port } = await serve(replyWith(40_000), {
        sendBytesMax: 100_000,
        tuning: { unsentBytesMax: 1_500_000, tickMs: 20 },
      });
      const { http2 } = server.counters;
      const openWithCalls = async (calls: number): Promise<Socket> => {
        const socket = await openRaw(port);
        socket.pause().write(Buffer.concat([windowFrames, encodeCalls(calls)]));
        return socket;
      };
      const small = await openWithCalls(20);
      const sinceMs = performance.now();
      const large = await openWithCalls(400);
      while (http2.streamsOpened < 420) await new Promise(setImmediate);
      expect(http2.overflows).toBe(0);
      await until(() => http2.overflows > 0, Boolean);
      expect(performance.now() - sinceMs).toBeGreaterThanOrEqual(1000);
      large.resume();
      await once(large, 'close');
      expect(small.destroyed).toBe(false);
      small.destroy();
    },
  );

  it('that sends junk gets GOAWAY and is disconnected without affecting others', async () => {
    const { port } = await serve(unary(echo), { tuning: { lingerMs: 20, tickMs: 10 } });
    const client = clientOf(port);
    await client.call(PATH, bytes());
    const socket = connect(port, '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\n\r\n');
    const received: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => received.push(chunk));
    socket.on('error', () => {});
    await once(socket, 'close');
    expect(describeFrames(Buffer.concat(received)).at(-1)).toBe(
      'GOAWAY 0 last=0 PROTOCOL_ERROR not HTTP/2 (RFC 9113, 3.4)',
    );
    expect(await client.call(PATH, bytes())).toMatchObject({ code: 0 });
  });

  it('that sends megabytes in one write shares the event loop and loses no calls', {
    tags: 'slow',
  }, async () => {
    const seen = { bulk: 0 };
    const bulk: UnaryHandler = (_request, unaryCall) => {
      seen.bulk++;
      unaryCall.reply(bytes());
    };
    const methods = { unary: new Map([[PATH, echo]]).set('/bulk', bulk) };
    const { port } = await serve(methods, { tuning: { turnBytesMax: 1 } });
    const socket = await openRaw(port);
    socket.resume();
    socket.write(encodeCalls(2000, 'x'.repeat(1000), '/bulk'));
    const client = clientOf(port);
    while (seen.bulk < 2000) {
      expect(await client.call(PATH, bytes(1))).toMatchObject({ code: 0 });
    }
    socket.destroy();
  });

  it('that keeps its side open after GOAWAY is disconnected', async () => {
    const { server, port } = await serve(unary(echo), { tuning: { lingerMs: 30, tickMs: 5 } });
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    socket.on('error', () => {});
    socket.write('junk');
    socket.resume();
    await once(socket, 'end');
    while (server.connectionCount > 0) await new Promise(setImmediate);
    socket.destroy();
  });
});

it('closes only the largest holder when unsent responses exceed the total limit', async () => {
  const { server, port } = await serve(replyWith(1000), {
    tuning: { unsentTotalBytesMax: 100_000, tickMs: 10 },
  });
  const { http2 } = server.counters;
  const openWithZeroWindow = async (calls: number): Promise<Socket> => {
    const socket = await openRaw(port);
    const before = http2.streamsOpened;
    socket.resume().write(Buffer.concat([settings([4, 0]), encodeCalls(calls)]));
    while (http2.streamsOpened < before + calls) await new Promise(setImmediate);
    return socket;
  };
  const small = await openWithZeroWindow(1);
  // Only the last connection pushes the total above the limit.
  const large = [
    await openWithZeroWindow(40),
    await openWithZeroWindow(50),
    await openWithZeroWindow(30),
  ];
  await Promise.race(large.map((socket) => once(socket, 'close')));
  while (server.connectionCount > 3) await new Promise(setImmediate);
  expect(large.map(({ closed }) => closed)).toEqual([false, true, false]);
  expect(http2.overflows).toBe(1);
  small.write(settings([4, 2000]));
  const [response] = (await once(small, 'data')) as [Buffer];
  expect(response.length).toBeGreaterThan(1000);
  for (const socket of [small, ...large]) socket.destroy();
});

describe('a slow reader', () => {
  it.each([
    ['while reading is paused', 1000],
    ['while reading continues', 20_000_000],
  ])('receives every response intact %s', { tags: 'slow' }, async (_name, backlogBytesMax) => {
    const { server, port } = await serve(
      unary((request, unaryCall) => unaryCall.reply(new Uint8Array(4000).fill(request[0] ?? 0))),
      { tuning: { backlogBytesMax } },
    );
    const socket = await openRaw(port);
    socket.setNoDelay(true).pause();
    socket.write(OPEN_WINDOWS);
    // Sends one call at a time, so that each response is a separate write.
    for (let i = 0; i < CALLS; i++) {
      socket.write(call(2 * i + 1, String.fromCharCode(i % 128), callFields(PATH)));
      await new Promise(setImmediate);
    }
    const received: Buffer[] = [];
    let receivedBytes = 0;
    socket.on('data', (chunk: Buffer) => {
      received.push(chunk);
      receivedBytes += chunk.length;
    });
    socket.resume();
    const { http2 } = server.counters;
    while (http2.streamsClosed < CALLS || receivedBytes < http2.bytesSent) {
      await new Promise(setImmediate);
    }
    const bodies = describeFrames(Buffer.concat(received)).filter((line) =>
      line.startsWith('DATA'),
    );
    expect(bodies).toHaveLength(CALLS);
    for (const [i, line] of bodies.entries()) {
      const body = JSON.parse(line.slice(line.indexOf('"'))) as string;
      expect(body.slice(5)).toBe(String.fromCharCode(i % 128).repeat(4000));
    }
    socket.destroy();
  });
});
