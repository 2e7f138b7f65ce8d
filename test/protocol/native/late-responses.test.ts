import { once } from 'node:events';
import { type ClientHttp2Stream, connect, constants } from 'node:http2';
import { expect, it } from 'vitest';
import { callFields, message } from '../../support/clients/http2-frames.ts';
import { bytes, PATH, unary, useListeners } from '../listener-fixture.ts';
import { startNative } from './native-fixture.ts';

const { serve } = useListeners(startNative);

/** Node's client counts header blocks for canceled calls, and closes the connection after 10,000. */
const CALLS = 6000;
const BATCH_SIZE = 500;

it('sends no header blocks after the deadline, so that the client stays connected', {
  tags: 'slow',
}, async () => {
  const open: ClientHttp2Stream[] = [];
  const { server, port } = await serve(
    unary((_request, call) => {
      open.shift()?.close(constants.NGHTTP2_CANCEL);
      call.reply(bytes(1));
    }),
  );
  const session = connect(`http://127.0.0.1:${port}`);
  const errors: unknown[] = [];
  session.on('error', (error) => errors.push(error));
  await once(session, 'remoteSettings');
  const startCall = (timeout: string): ClientHttp2Stream => {
    const fields = callFields(PATH, [['grpc-timeout', timeout]]);
    const request = session.request(Object.fromEntries(fields));
    request.on('error', () => {});
    return request.end(message('x'));
  };
  const { grpc } = server.counters;
  for (let started = BATCH_SIZE; started <= CALLS; started += BATCH_SIZE) {
    for (let i = 0; i < BATCH_SIZE; i++) open.push(startCall('1n'));
    while (grpc.callsStarted < started && errors.length === 0) await new Promise(setImmediate);
  }
  expect(errors).toEqual([]);
  const [response] = (await once(startCall('1H'), 'response')) as [Record<string, unknown>];
  expect(response[':status']).toBe(200);
  session.destroy();
});
