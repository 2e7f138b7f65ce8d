/** Envoy cancels every call that times out, which can be thousands after a pause. */
import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2';
import { expect, onTestFinished, test } from 'vitest';
import type { UnaryCall } from '../../../src/protocol/rpc-server.ts';
import { message } from '../../support/clients/http2-frames.ts';
import { bytes, PATH, unary, useListeners } from '../listener-fixture.ts';
import { startServer } from './raw-client.ts';

const { serve } = useListeners(startServer);

/** Starts a server that holds each call, and opens one connection to it. */
async function connectCaller() {
  const waiting: ((call: UnaryCall) => void)[] = [];
  const { port } = await serve(unary((_request, call) => waiting.shift()?.(call)));
  const session: ClientHttp2Session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const closed = once(session, 'close').then(() => Promise.reject(new Error('connection closed')));
  closed.catch(() => {});
  const start = async (): Promise<{ stream: ClientHttp2Stream; call: UnaryCall }> => {
    const held = new Promise<UnaryCall>((resolve) => waiting.push(resolve));
    const fields = { ':method': 'POST', ':path': PATH, 'content-type': 'application/grpc' };
    const stream = session.request(fields).on('error', () => {});
    stream.end(message('x'));
    return { stream, call: await Promise.race([held, closed]) };
  };
  return { start };
}

test('the connection stays open after 1,500 canceled calls', { tags: 'slow' }, async () => {
  const { start } = await connectCaller();
  for (let batch = 0; batch < 15; batch += 1) {
    const calls = await Promise.all(Array.from({ length: 100 }, start));
    for (const { stream } of calls) stream.close(constants.NGHTTP2_CANCEL);
  }
  const { stream, call } = await start();
  call.reply(bytes(7));
  expect(await once(stream, 'data')).toEqual([message(bytes(7))]);
});

test('only the response to a canceled call is reported as unread', async () => {
  const { start } = await connectCaller();
  const canceled = await start();
  canceled.stream.close(constants.NGHTTP2_CANCEL);
  await once(canceled.stream, 'close');
  // The server has processed the cancellation when it has received a later call.
  await start();
  const completed = await start();
  const unread: string[] = [];
  for (const [name, { call }] of Object.entries({ canceled, completed })) {
    call.onUnread?.(() => unread.push(name));
    call.reply(bytes(7));
  }
  await once(completed.stream.resume(), 'close');
  await start();
  expect(unread).toEqual(['canceled']);
});
