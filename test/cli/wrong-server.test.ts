/** A change must not report success, or hide that it may have been applied, when the server misbehaves. */
import type { RequestListener } from 'node:http';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { startHttpServer } from '../integration/http-server.ts';
import { NO_TERMINAL } from '../support/terminal.ts';
import { weirAsync } from './run-weir.ts';

const CHANGES = [
  'override set shop --mode open --reason r',
  'customer set shop a=1 --limit 5 --reason r',
  'override clear shop --reason r',
  'counter reset shop a=1 --reason r',
  'customer import shop - --reason r',
  'customer block shop a=1 --reason r',
  'customer delete shop a=1 --reason r',
];

async function run(line: string, listener: RequestListener, signal = NO_TERMINAL.signal) {
  const { address } = await startHttpServer(listener);
  return weirAsync(line.split(' '), {
    env: { WEIR_SERVER: address },
    terminal: { ...NO_TERMINAL, signal },
    openInput: () => Readable.from([Buffer.from('a=1,5\n')]),
  });
}

test.each([
  ...CHANGES,
  'status',
  'override list',
  'customer get shop a=1',
  'customer export shop',
  'history',
])('weir %s rejects 200 {}', async (line) => {
  expect(await run(line, (_request, response) => response.end('{}'))).toEqual({
    code: 1,
    printed: [],
    errors: [expect.stringContaining('status 200, but the body is not a Weir response')],
  });
});

test.each([
  [500, 'null', '(status 500)'],
  [200, 'null', 'not a Weir response'],
  [200, '[]', 'not a Weir response'],
  [200, '{"ok":true}', 'not a Weir response'],
])('status %i with the body %s is an error', async (status, body, message) => {
  const { code, errors } = await run('status', (_request, response) =>
    response.writeHead(status).end(body),
  );
  expect([code, errors]).toEqual([1, [expect.stringContaining(message)]]);
});

test.each([
  [
    CHANGES[0] as string,
    ['weir: interrupted, but the change may have been applied: check before you repeat it'],
  ],
  [`${CHANGES[0]} --dry-run`, []],
  ['status', []],
])('an interrupted weir %s reports whether anything may have changed', async (line, errors) => {
  const interrupt = new AbortController();
  expect(await run(line, () => interrupt.abort(), interrupt.signal)).toEqual({
    code: 1,
    printed: [],
    errors,
  });
});

test.each<RequestListener>([
  (request) => request.socket.destroy(),
  (_request, response) => response.writeHead(504).end('timeout'),
])('a change whose response is lost may have been applied (%#)', async (listener) => {
  const { errors } = await run(CHANGES[0] as string, listener);
  expect(errors[1]).toContain('the change may have been applied');
});

test('a port without the customer API is named as the cause', async () => {
  const { errors } = await run('customer import shop - --reason r', (_request, response) =>
    response.writeHead(404).end('404 page not found'),
  );
  expect(errors).toEqual([expect.stringContaining('Check that this is the ADMIN_PORT')]);
});

test('an export that fails midway says that it is incomplete', async () => {
  const pages = [{ customers: [{ descriptor: 'a=1' }], nextPageToken: 'next' }, null];
  const { code, errors } = await run('customer export shop', (_request, response) =>
    response.end(JSON.stringify(pages.shift())),
  );
  expect([code, errors[1]]).toEqual([
    1,
    'weir: the export stopped after 1 customer: do not use it',
  ]);
});
