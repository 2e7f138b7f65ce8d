/** A TCP proxy that stands for the network between regions. Unlike toxiproxy, it can hold data and deliver it later. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export class DistantLink {
  readonly #server = createServer({ noDelay: true }, (client) => this.#accept(client));
  readonly #sockets = new Set<Socket>();
  readonly #target: number;
  readonly #oneWayMs: number;
  /** The writes that wait for `restore`, oldest first. Null unless the link is stalled. */
  #held: (() => void)[] | null = null;
  #isCut = false;
  acceptedCount = 0;

  private constructor(target: number, roundTripMs: number) {
    this.#target = target;
    this.#oneWayMs = roundTripMs / 2;
  }

  /** `target` is a loopback port. */
  static async start(target: number, roundTripMs: number): Promise<DistantLink> {
    const link = new DistantLink(target, roundTripMs);
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    return link;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Delivers nothing until `restore`, like a packet loss that TCP outlasts. */
  stall(): void {
    this.#held ??= [];
  }

  /** Closes all connections, including new ones, until `restore`. */
  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  restore(): void {
    for (const write of this.#held ?? []) write();
    this.#held = null;
    this.#isCut = false;
  }

  #accept(client: Socket): void {
    if (this.#isCut) {
      client.destroy();
      return;
    }
    this.acceptedCount += 1;
    const server = connect({ port: this.#target, host: '127.0.0.1', noDelay: true });
    this.#forward(client, server);
    this.#forward(server, client);
  }

  #forward(from: Socket, to: Socket): void {
    this.#sockets.add(from);
    const deliver = (chunk: Buffer): void => {
      if (this.#held === null) to.write(chunk);
      else this.#held.push(() => to.write(chunk));
    };
    from
      .on('data', (chunk: Buffer) => setTimeout(deliver, this.#oneWayMs, chunk))
      .on('error', () => {})
      .on('close', () => {
        this.#sockets.delete(from);
        to.destroy();
      });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await once(this.#server.close(), 'close');
  }
}
