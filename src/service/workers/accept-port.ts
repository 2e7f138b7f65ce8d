/**
 * The supervisor's gRPC port. It accepts connections without reading from them and hands each to a worker. Workers do
 * not listen themselves, for three reasons. The supervisor can balance connections evenly. Unix sockets and port 0
 * work. A worker that dies leaves no connections stranded in its accept queue.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { bindServer, type ListenAddress } from '../../protocol/listen-address.ts';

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
  listen(): Promise<number> {
    return bindServer(this.#server, this.#options.listen, this.#options.log);
  }

  close(): void {
    if (this.#server.listening) this.#server.close();
  }
}
