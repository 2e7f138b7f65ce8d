/** `weir explain` waits for a server that never responds only once, and not once for each call. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { weirAsync } from '../run-weir.ts';

test('asks for the counters without waiting for the rejections', { timeout: 60_000 }, async () => {
  const waiting = new Set<ServerResponse>();
  let waitingMax = 0;
  await using server = createServer((_request, response) => {
    waiting.add(response.on('close', () => waiting.delete(response)));
    waitingMax = Math.max(waitingMax, waiting.size);
    // This spares the test the command's timeout.
    if (waiting.size === 2) server.closeAllConnections();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const env = { WEIR_SERVER: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  const { code, errors } = await weirAsync(['explain', 'shop', 'user=ann'], { env });
  expect(errors).toEqual([
    expect.stringContaining(`no response from the admin API at ${env.WEIR_SERVER}`),
  ]);
  expect([code, waitingMax]).toEqual([1, 2]);
});
