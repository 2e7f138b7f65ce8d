/**
 * A closed-loop load generator that keeps a fixed number of calls in flight. Its latencies are those of a queue of that
 * length.
 */
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { H2cConnection, type HeaderBlocks } from '../support/clients/h2c-connection.ts';

export interface ClosedLoadOptions {
  readonly host: string;
  readonly port: number;
  /** Request messages without the gRPC prefix, sent round-robin. */
  readonly messages: readonly Uint8Array[];
  readonly headers?: HeaderBlocks | undefined;
  /** A shorter response fails the run. */
  readonly responseBytesMin: number;
  readonly connections: number;
  /** The total across all connections. Each connection gets at least one call. */
  readonly inFlight: number;
  /** Offers calls at this rate to the connections in turn, instead of after each response. A busy connection skips its turn. */
  readonly perSecond?: number;
  /** A connection that is silent for this long fails the load, even between runs. */
  readonly idleTimeoutMs?: number;
  /** Called for each call that ends. With this option, an error status does not fail the run. */
  readonly onEnd?: (latencyMs: number) => void;
}

class Channel {
  readonly connection: H2cConnection;
  inFlight = 0;
  /** When each call was sent, by stream ID. It is filled only for `onEnd`. */
  readonly sentMs = new Map<number, number>();

  constructor(open: (channel: Channel) => H2cConnection) {
    this.connection = open(this);
  }
}

export class ClosedLoad {
  /** The number of completed calls. */
  completed = 0;
  readonly #options: ClosedLoadOptions;
  readonly #channels: readonly Channel[];
  readonly #perChannel: number;
  #started = 0;
  #inFlight = 0;
  #isSending = false;
  #finish: ((error: Error | null) => void) | null = null;
  #failure: Error | null = null;

  private constructor(options: ClosedLoadOptions) {
    this.#options = options;
    this.#perChannel = Math.max(1, Math.round(options.inFlight / options.connections));
    this.#channels = Array.from({ length: options.connections }, () => {
      return new Channel((channel) => this.#open(channel));
    });
  }

  /** Resolves when all connections are open. */
  static async open(options: ClosedLoadOptions): Promise<ClosedLoad> {
    const load = new ClosedLoad(options);
    await Promise.all(load.#channels.map(({ connection }) => connection.ready));
    if (load.#failure !== null) throw load.#failure;
    return load;
  }

  /** Runs for at least `ms` and `callsMin` calls, then drains. Rejects on the first failure. */
  run(ms: number, callsMin = 0): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#finish = (error) => (error === null ? resolve() : reject(error));
      if (this.#failure !== null) reject(this.#failure);
      const completedMin = this.completed + callsMin;
      const startMs = performance.now();
      const { perSecond = 0 } = this.#options;
      let offered = 0;
      this.#isSending = true;
      const timer = setInterval(() => {
        const elapsedMs = performance.now() - startMs;
        for (; offered < (perSecond * elapsedMs) / 1000; offered += 1)
          this.#fill(this.#channels[offered % this.#channels.length] as Channel);
        const isOver = elapsedMs >= ms && this.completed >= completedMin;
        if (!isOver && this.#failure === null) return;
        clearInterval(timer);
        this.#isSending = false;
        if (this.#inFlight === 0) this.#finish?.(null);
      }, 1);
      if (perSecond === 0) for (const channel of this.#channels) this.#fill(channel);
    });
  }

  close(): void {
    this.#finish = null;
    for (const { connection } of this.#channels) connection.close();
  }

  #open(channel: Channel): H2cConnection {
    const { responseBytesMin, onEnd, ...options } = this.#options;
    return new H2cConnection(
      { ...options, path: SHOULD_RATE_LIMIT },
      {
        onMessage: (_stream, { length }) => {
          if (length < responseBytesMin) this.#fail(`the response is too short: ${length} bytes`);
        },
        onEnd: (stream, status) => {
          if (onEnd === undefined && status !== 0) this.#fail(`status ${status}`);
          onEnd?.(performance.now() - (channel.sentMs.get(stream) as number));
          channel.sentMs.delete(stream);
          channel.inFlight -= 1;
          this.#inFlight -= 1;
          this.completed += 1;
        },
        onReadComplete: () => {
          if (options.perSecond === undefined) this.#fill(channel);
          if (this.#inFlight === 0 && !this.#isSending) this.#finish?.(null);
        },
        onClose: (reason) => this.#fail(reason),
      },
    );
  }

  /** Tops up the calls in flight with one write. */
  #fill(channel: Channel): void {
    const { connection } = channel;
    const { messages, onEnd } = this.#options;
    const nowMs = performance.now();
    while (this.#isSending && channel.inFlight < this.#perChannel && connection.hasCapacity) {
      const stream = connection.call(this.#started % messages.length);
      if (onEnd !== undefined) channel.sentMs.set(stream, nowMs);
      this.#started += 1;
      this.#inFlight += 1;
      channel.inFlight += 1;
    }
    connection.flush();
  }

  #fail(reason: string): void {
    this.#failure ??= new Error(`load generator: ${reason}`);
    this.#finish?.(this.#failure);
    this.close();
  }
}
