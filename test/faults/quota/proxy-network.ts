/**
 * A partitionable network that needs no privileges: each pair of replicas communicates through a TCP proxy. Unlike in a
 * real partition, connections still open but receive no data.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { freePort } from '../../support/free-ports.ts';
import type { Network, ReplicaLocation } from './network.ts';

const LOOPBACK = '127.0.0.1';

interface ProxyLink {
  readonly ends: readonly [number, number];
  readonly server: Server;
  /** Both sides of all its connections. */
  readonly sockets: Set<Socket>;
}

export class ProxyNetwork implements Network {
  readonly isLoopback = true;
  readonly #links: ProxyLink[] = [];
  readonly #cut = new Set<number>();

  getLocation(): ReplicaLocation {
    return { host: LOOPBACK, peerHost: LOOPBACK, commandPrefix: [] };
  }

  getTestHost(): string {
    return LOOPBACK;
  }

  async route(from: number, to: number, port: number): Promise<number> {
    if (from === to) return port;
    const sockets = new Set<Socket>();
    const server = createServer((near) => this.#connect(link, near, port));
    const link: ProxyLink = { ends: [from, to], server, sockets };
    this.#links.push(link);
    const proxyPort = await freePort();
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject).listen(proxyPort, LOOPBACK, resolve);
    });
    return proxyPort;
  }

  cut(replica: number): void {
    this.#cut.add(replica);
    this.#update();
  }

  heal(replica: number): void {
    this.#cut.delete(replica);
    this.#update();
  }

  [Symbol.dispose](): void {
    for (const { server, sockets } of this.#links) {
      server.close();
      for (const socket of sockets) socket.destroy();
    }
  }

  #connect(link: ProxyLink, near: Socket, port: number): void {
    const far = connect(port, LOOPBACK);
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      link.sockets.add(socket);
      socket.setNoDelay(true);
      socket.on('data', (bytes) => other.write(bytes));
      socket.on('end', () => other.end());
      socket.on('error', () => other.destroy());
      socket.on('close', () => {
        link.sockets.delete(socket);
        other.destroy();
      });
    }
    this.#applyPartition(link);
  }

  #update(): void {
    for (const link of this.#links) this.#applyPartition(link);
  }

  /** A paused socket buffers its data and its end-of-stream. */
  #applyPartition({ ends, sockets }: ProxyLink): void {
    const isCut = ends.some((end) => this.#cut.has(end));
    for (const socket of sockets) {
      if (isCut) socket.pause();
      else socket.resume();
    }
  }
}
