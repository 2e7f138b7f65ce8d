/** A TCP proxy between Weir and a healthy Redis that can lose, hold or delay traffic. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { pause } from '../support/child.ts';
import type { Service } from '../support/service.ts';

/** Identifies a script call. */
const CALL = 'evalsha';

/** The fate of the next call: dropped, held until released, or its reply dropped. Each closes the connection. */
export type Loss = 'call' | 'call-held' | 'reply';

export class RedisFaultProxy implements AsyncDisposable {
  readonly #server: Server;
  readonly #redisPort: number;
  readonly #sockets = new Set<Socket>();
  #next: Loss | null = null;
  #isDown = false;
  #calls = 0;
  #release: () => void = () => {};
  /** Every Nth reply is late. 0 disables delays. */
  lateEvery = 0;
  lateMs = 0;

  private constructor(redisPort: number) {
    this.#redisPort = redisPort;
    this.#server = createServer((weir) => this.#accept(weir));
  }

  static async to(redisPort: number): Promise<RedisFaultProxy> {
    const proxy = new RedisFaultProxy(redisPort);
    proxy.#server.listen(0, '127.0.0.1');
    await once(proxy.#server, 'listening');
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Forces a reconnect and resolves when it is complete. */
  async reconnect(service: Service): Promise<void> {
    this.cut();
    await waitForConnectionState(service, false);
    this.restore();
    await waitForConnectionState(service, true);
  }

  loseNext(loss: Loss): void {
    this.#next = loss;
  }

  /** Delivers the held call over the connection that Weir has abandoned. */
  release(): void {
    this.#release();
  }

  cut(): void {
    this.#isDown = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  restore(): void {
    this.#isDown = false;
  }

  #accept(weir: Socket): void {
    if (this.#isDown) {
      weir.destroy();
      return;
    }
    const redis = connect(this.#redisPort, '127.0.0.1');
    let isHeld = false;
    let isReplyLost = false;
    let last = Promise.resolve();
    this.#sockets.add(weir);
    redis.on('error', () => {});
    weir
      .on('error', () => {})
      .on('close', () => {
        this.#sockets.delete(weir);
        if (!isHeld) redis.destroy();
      });
    weir.on('data', (bytes) => {
      const loss = bytes.includes(CALL) ? this.#next : null;
      if (loss !== null) this.#next = null;
      if (loss === 'reply') isReplyLost = true;
      if (loss === 'call-held') {
        isHeld = true;
        this.#release = () => redis.end(bytes);
      }
      if (loss === null || loss === 'reply') redis.write(bytes);
      else weir.destroy();
    });
    redis.on('data', (bytes) => {
      this.#calls += 1;
      if (isReplyLost) weir.destroy();
      const isLate = this.lateEvery > 0 && this.#calls % this.lateEvery === 0;
      last = last
        .then(() => (isLate ? pause(this.lateMs) : undefined))
        .then(() => {
          weir.write(bytes);
        });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    this.#server.close();
    await once(this.#server, 'close');
  }
}

async function waitForConnectionState(service: Service, isConnected: boolean): Promise<void> {
  await service.waitForMetric('weir_store_healthy{store="redis"}', isConnected ? 1 : 0);
}
