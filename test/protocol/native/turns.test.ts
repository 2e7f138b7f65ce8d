/**
 * A peer that sends a lot, or sends data that expands a lot, has its calls spread over several turns of the event loop.
 */
import { once } from 'node:events';
import { connect as connectTls } from 'node:tls';
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { TurnScheduler } from '../../../src/protocol/native/turns.ts';
import {
  bodyFrame,
  call,
  callFields,
  headers,
  message,
  PREFACE,
  settings,
} from '../../support/clients/http2-frames.ts';
import { countTurns } from '../../support/runner/turn-counter.ts';
import { bytes, PATH, unary, useListeners } from '../listener-fixture.ts';
import { readPem } from '../tls/pems.ts';
import { openRaw, startNative, TLS } from './native-fixture.ts';

const CALLS = 40;
const INFLATED_BYTES = 100_000;

const { serve } = useListeners(startNative);

/** Creates a method that records the event loop turn of each call. */
function createTurnRecorder(): { turns: number[]; methods: ReturnType<typeof unary> } {
  const turns: number[] = [];
  const readTurn = countTurns();
  const methods = unary((_request, unaryCall) => {
    turns.push(readTurn());
    unaryCall.reply(bytes());
  });
  return { turns, methods };
}

it('spreads highly compressed messages over several turns', async () => {
  const { turns, methods } = createTurnRecorder();
  const { port } = await serve(methods);
  const socket = await openRaw(port);
  const fields = callFields(PATH, [['grpc-encoding', 'gzip']]);
  const body = message(gzipSync(new Uint8Array(INFLATED_BYTES)), 1);
  const calls = Array.from({ length: CALLS }, (_, i) => [
    headers(2 * i + 1, fields),
    bodyFrame(2 * i + 1, body),
  ]);
  socket.resume().write(Buffer.concat(calls.flat()));
  while (turns.length < CALLS) await new Promise(setImmediate);
  expect(new Set(turns).size).toBe(CALLS);
  socket.destroy();
});

it('spreads small TLS records over several turns', async () => {
  const { turns, methods } = createTurnRecorder();
  const { port } = await serve(methods, { tls: TLS, tuning: { turnBytesMax: 1 } });
  const socket = connectTls({ port, host: 'localhost', ca: readPem('ca'), ALPNProtocols: ['h2'] });
  await once(socket, 'secureConnect');
  socket.setMaxSendFragment(512);
  // Node joins records into chunks of up to 16 KiB, so a call with its headers must be larger than that.
  const bodyBytes = 16_370;
  const calls = Array.from({ length: CALLS }, (_, i) =>
    call(2 * i + 1, 'x'.repeat(bodyBytes), callFields(PATH)),
  );
  socket.resume().write(Buffer.concat([PREFACE, settings(), ...calls]));
  while (turns.length < CALLS) await new Promise(setImmediate);
  expect(new Set(turns).size).toBe(CALLS);
  socket.destroy();
});

it('resumes waiting readers in order, at most 8 per turn', async () => {
  const turns = new TurnScheduler();
  const resumed: number[][] = [];
  let currentBatch: number[] = [];
  for (let peer = 0; peer < 20; peer++) turns.wait({ resume: () => currentBatch.push(peer) });
  turns.current();
  while (resumed.flat().length < 20) {
    await new Promise(setImmediate);
    resumed.push(currentBatch);
    currentBatch = [];
  }
  expect(resumed.flat()).toEqual(Array.from({ length: 20 }, (_, peer) => peer));
  expect(Math.max(...resumed.map((batch) => batch.length))).toBe(8);
});
