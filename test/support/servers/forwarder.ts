/**
 * A stable address that follows the primary, like a managed Redis endpoint or a Kubernetes Service. Existing
 * connections stay with their server when the target changes.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class Forwarder {
  readonly port: number;
  /** The port that new connections are forwarded to. */
  target: number;
  /** While true, new connections get no response until `releaseResponses`. */
  holdsResponses = false;
  readonly #server: Server;
  readonly #sockets: ReadonlySet<Socket>;

  constructor(server: Server, sockets: ReadonlySet<Socket>, target: number) {
    this.port = (server.address() as AddressInfo).port;
    this.target = target;
    this.#server = server;
    this.#sockets = sockets;
  }

  releaseResponses(): void {
    this.holdsResponses = false;
    for (const socket of this.#sockets) socket.uncork();
  }

  /** Unlike setting `target`, this also ends the existing connections. */
  reconnectTo(target: number): void {
    this.target = target;
    for (const socket of this.#sockets) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
    await once(this.#server, 'close');
  }
}

/** `target` is a loopback port. */
export async function startForwarder(target: number): Promise<Forwarder> {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect(forwarder.target, '127.0.0.1');
    if (forwarder.holdsResponses) client.cork();
    client.pipe(upstream).pipe(client);
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(socket);
      socket
        .on('error', () => {})
        .on('close', () => {
          sockets.delete(socket);
          other.destroy();
        });
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const forwarder = new Forwarder(server, sockets, target);
  return forwarder;
}
