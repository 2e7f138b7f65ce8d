/** Tests many peers that send the start of large messages and never finish them. */
import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import type { UnaryHandler } from '../../../src/protocol/rpc-server.ts';
import { bodyFrame, callFields, headers, message } from '../../support/clients/http2-frames.ts';
import { echo, PATH, unary, useListeners } from '../listener-fixture.ts';
import { openRaw, startNative } from './native-fixture.ts';

const CONNECTIONS = 60;
const STREAMS = 3;
const PART_BYTES = 16_000;
/** Enough for about 20 of the connections. */
const TOTAL_BYTES_MAX = 1_000_000;
/** Takes two frames, so it also needs reassembly memory. */
const ORDINARY = new Uint8Array(20_000).fill(7);

const { serve, clientOf } = useListeners(startNative);

/** Encodes the first fragment of each message of a connection. */
function encodeFragments(): Buffer {
  const part = message(new Uint8Array(60_000)).subarray(0, PART_BYTES);
  const frames = Array.from({ length: STREAMS }, (_, i) => [
    headers(2 * i + 1, callFields(PATH)),
    bodyFrame(2 * i + 1, part, 0),
  ]);
  return Buffer.concat(frames.flat());
}

it('limits the memory of all connections together and keeps serving other clients', {
  tags: 'slow',
}, async () => {
  const { server, port } = await serve(unary(echo), {
    receiveBytesMax: 65_536,
    tuning: { assemblyTotalBytesMax: TOTAL_BYTES_MAX, tickMs: 20 },
  });
  let bytesMax = 0;
  const client = clientOf(port);
  const sockets: Socket[] = [];
  let closed = 0;
  for (let i = 0; i < CONNECTIONS; i++) {
    const socket = await openRaw(port);
    socket.resume();
    socket.once('close', () => closed++);
    sockets.push(socket);
    socket.write(encodeFragments());
    const outcome = await client.call(PATH, ORDINARY);
    expect(outcome).toMatchObject({ code: 0 });
    bytesMax = Math.max(bytesMax, server.assemblyBytes);
  }
  const { http2, grpc } = server.counters;
  expect(bytesMax).toBeLessThanOrEqual(TOTAL_BYTES_MAX);
  expect(bytesMax).toBeGreaterThan(TOTAL_BYTES_MAX / 2);
  expect(grpc.assembliesEvicted + grpc.assembliesRejected).toBeGreaterThan(0);
  // Eviction fails calls but keeps the connections open.
  expect([http2.connectionsFailed, closed]).toEqual([0, 0]);
  for (const socket of sockets) socket.destroy();
  while (server.connectionCount > 1) await new Promise(setImmediate);
  expect(server.assemblyBytes).toBe(0);
});

it('passes an oversized message to the tooLarge handler without affecting other calls', {
  tags: 'slow',
}, async () => {
  const tooLarge: UnaryHandler = (request, call) => call.reply(Uint8Array.of(request.length, 42));
  const { server, port } = await serve(
    { ...unary(echo), tooLarge: new Map([[PATH, tooLarge]]) },
    { receiveBytesMax: 30_000, tuning: { assemblyBytesMax: 0, assemblyTotalBytesMax: 0 } },
  );
  const client = clientOf(port);
  const sizes = [ORDINARY.length, 30_001, 5_000_000];
  const outcomes = await Promise.all(sizes.map((size) => client.call(PATH, new Uint8Array(size))));
  expect(outcomes.map(({ code, message: text }) => [code, text?.length])).toEqual([
    [0, ORDINARY.length],
    [0, 2],
    [0, 2],
  ]);
  const { http2, grpc } = server.counters;
  expect([http2.connectionsFailed, http2.connectionsOpened, grpc.callsInvalid]).toEqual([0, 1, 0]);
  expect(server.assemblyBytes).toBe(0);
});

it('releases the memory of a message that times out', async () => {
  const { server, port } = await serve(unary(echo), {
    receiveBytesMax: 65_536,
    tuning: { requestMsMax: 50, tickMs: 10 },
  });
  const socket = await openRaw(port);
  socket.resume();
  socket.write(encodeFragments());
  while (server.assemblyBytes === 0) await new Promise(setImmediate);
  while (server.assemblyBytes > 0) await new Promise(setImmediate);
  expect(server.counters.http2.stalls).toBe(STREAMS);
  socket.destroy();
});
