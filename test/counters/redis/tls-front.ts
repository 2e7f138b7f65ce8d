/** A TLS-terminating proxy in front of a plain Redis, which records what its clients send. */
import { once } from 'node:events';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { createServer } from 'node:tls';
import { readPem } from '../../protocol/tls/pems.ts';

export interface TlsFront extends AsyncDisposable {
  readonly port: number;
  /** The SNI name of each connection, or '' if it sent none. */
  readonly names: readonly string[];
  /** The decrypted data from all clients, in the order of arrival. */
  readonly chunks: readonly Buffer[];
}

/** `certificate` is the base name of the proxy's PEM files. */
export async function startTlsFront(redisPort: number, certificate = 'server'): Promise<TlsFront> {
  const sockets = new Set<Socket>();
  const names: string[] = [];
  const chunks: Buffer[] = [];
  const files = { cert: readPem(certificate), key: readPem(`${certificate}.key`) };
  const server = createServer(files, (client) => {
    names.push(client.servername || '');
    const upstream = connect(redisPort, '127.0.0.1');
    client.pipe(upstream).pipe(client);
    client.on('data', (chunk: Buffer) => chunks.push(chunk));
    for (const socket of [client, upstream]) {
      sockets.add(socket.on('error', () => {}).on('close', () => client.destroy()));
    }
  });
  server.on('tlsClientError', () => {});
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    names,
    chunks,
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const socket of sockets) socket.destroy();
      await once(server, 'close');
    },
  };
}
