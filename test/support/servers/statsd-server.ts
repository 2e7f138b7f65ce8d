/** A StatsD server that records every line in order. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

export interface StatsdServer extends AsyncDisposable {
  readonly port: number;
  /** The complete lines received so far. */
  readonly lines: readonly string[];
}

export async function startStatsd(port = 0): Promise<StatsdServer> {
  const lines: string[] = [];
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    let partialLine = '';
    socket.on('error', () => {});
    socket.on('data', (bytes) => {
      const parts = (partialLine + String(bytes)).split('\n');
      partialLine = parts.pop() ?? '';
      lines.push(...parts);
    });
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    lines,
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((closed) => server.close(closed));
    },
  };
}
