import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';
import { KEEP_IDLE_CONNECTIONS } from '../support/servers/upstream.ts';

/** Serves on a free loopback port until the test finishes. */
export async function startHttpServer(listener: RequestListener) {
  const server = createServer(KEEP_IDLE_CONNECTIONS, listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return { port, address: `127.0.0.1:${port}` };
}
