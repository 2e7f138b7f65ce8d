/**
 * The supervisor's gRPC port. It accepts connections without reading from them and hands each to a worker. Workers do
 * not listen themselves, for three reasons. The supervisor can balance connections evenly. Unix sockets and port 0
 * work. A worker that dies leaves no connections stranded in its accept queue.
 */
import { createServer, type Server, type Socket } from 'node:net';
import {
  clearStaleSocket,
  formatBindError,
  type ListenAddress,
  toListenOptions,
} from '../../protocol/listen-address.ts';

export interface AcceptPortOptions {
  readonly listen: ListenAddress;
  readonly onConnection: (socket: Socket) => void;
  readonly log: (message: string, error: unknown) => void;
}

export class AcceptPort {
  readonly #options: AcceptPortOptions;
  readonly #server: Server;

  constructor(options: AcceptPortOptions) {
    this.#options = options;
    this.#server = createServer({ pauseOnConnect: true }, (socket) => {
      // A client may disconnect while its socket waits for a worker. The error needs no handling, because 'close'
      // follows.
      socket.on('error', () => {});
      options.onConnection(socket);
    });
  }

  /** Resolves with the bound port, or 0 for a Unix socket. */
  async listen(): Promise<number> {
    const { listen, log } = this.#options;
    if ('socketPath' in listen) await clearStaleSocket(listen.socketPath);
    return new Promise((resolve, reject) => {
      const server = this.#server;
      const fail = (error: Error): void =>
        reject(new Error(formatBindError(listen, error.message)));
      server.once('error', fail);
      server.listen(toListenOptions(listen), () => {
        server.removeListener('error', fail);
        server.on('error', (error) => log('gRPC: the listener failed', error));
        const address = server.address();
        resolve(address === null || typeof address === 'string' ? 0 : address.port);
      });
    });
  }

  close(): void {
    if (this.#server.listening) this.#server.close();
  }
}
