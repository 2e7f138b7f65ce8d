/** HTTP/1.1 pipelining cannot make one connection run or buffer many requests concurrently. */
import { expect, onTestFinished, test } from 'vitest';
import {
  HttpListener,
  type RouteHandler,
  sendText,
} from '../../../src/admin/http/http-listener.ts';
import { nextTurn } from '../../../src/runtime/pacer.ts';
import { formatHead, sendRaw } from '../../support/clients/raw-http.ts';

async function pipeline(count: number) {
  const calls = { started: 0, active: 0, activeMax: 0 };
  const handler: RouteHandler = async (request, response) => {
    calls.started += 1;
    calls.active += 1;
    calls.activeMax = Math.max(calls.activeMax, calls.active);
    await nextTurn();
    calls.active -= 1;
    sendText(response, 200, `${request.url}\n`);
  };
  const listener = new HttpListener({
    address: { name: 'test', host: '127.0.0.1', port: 0, setting: 'PORT' },
    routes: new Map([['/', handler]]),
    log: () => {},
  });
  onTestFinished(() => listener.close(0));
  const paths = Array.from({ length: count }, (_, index) => `/?${index}`);
  const requests = paths.map((path, index) =>
    formatHead(`GET ${path}`, { connection: index === count - 1 ? 'close' : 'keep-alive' }),
  );
  const response = await sendRaw(await listener.listen(), requests.join(''));
  return { calls, paths, answered: response.match(/\/\?\d+/g) ?? [] };
}

test('pipelined requests are handled one at a time, in order', async () => {
  const { calls, paths, answered: responded } = await pipeline(129);
  expect(responded).toEqual(paths);
  expect(calls.activeMax).toBe(1);
});

test('a connection with more than 128 waiting requests is closed', async () => {
  const { calls, answered: responded } = await pipeline(130);
  expect([calls.started, responded]).toEqual([1, []]);
});
