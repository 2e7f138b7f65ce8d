/** Sends calls at a steady rate and records which are lost. */
import type { JsonObject } from '@bufbuild/protobuf';
import { H2Client } from '../support/clients/h2-client.ts';
import { Metronome, TICK_MS } from '../support/metronome.ts';

/** The rate of each of the two connection modes. */
export const CALLS_PER_SECOND = 200;
const CALL_MS_MAX = 20_000;

export interface Count {
  sent: number;
  /** The number of failed or non-OK calls by reason. */
  readonly lost: Record<string, number>;
}

export class Traffic {
  readonly #address: string;
  readonly #request: JsonObject;
  readonly #metronome: Metronome;
  readonly #open = new Set<Promise<void>>();
  #count: Count = { sent: 0, lost: {} };
  #ticks = 0;
  #shared: Promise<H2Client>;

  /** `address` has the form `http://host:port`. */
  constructor(address: string, request: JsonObject) {
    this.#address = address;
    this.#request = request;
    this.#shared = this.#openShared();
    this.#metronome = new Metronome(() => {
      this.#ticks += 1;
      if (this.#ticks % (1000 / TICK_MS / CALLS_PER_SECOND) !== 0) return;
      this.#track(this.#callOnNewConnection());
      this.#track(this.#callOnSharedConnection());
    });
  }

  /** Returns the counts since the last call, once all of those calls have ended. */
  async take(): Promise<Count> {
    const count = this.#count;
    this.#count = { sent: 0, lost: {} };
    await Promise.all(this.#open);
    return count;
  }

  async stop(): Promise<void> {
    this.#metronome.stop();
    await Promise.all(this.#open);
    (await this.#shared)[Symbol.dispose]();
  }

  #track(call: Promise<JsonObject>): void {
    const count = this.#count;
    count.sent += 1;
    const lose = (reason: string): void => {
      count.lost[reason] = (count.lost[reason] ?? 0) + 1;
    };
    const end: Promise<void> = withTimeout(call)
      .then(
        ({ overallCode }) => {
          if (overallCode !== 'OK') lose(String(overallCode));
        },
        (error: unknown) => lose(String(error)),
      )
      .finally(() => this.#open.delete(end));
    this.#open.add(end);
  }

  /** Opens a connection per call, like newly started Envoys. As in gRPC, an unprocessed call is retried. */
  async #callOnNewConnection(): Promise<JsonObject> {
    for (;;) {
      using client = await H2Client.open(this.#address);
      const response = await client.tryCall(this.#request);
      if (response !== null) return response;
    }
  }

  #openShared(): Promise<H2Client> {
    const shared = H2Client.open(this.#address);
    // Prevents an unhandled rejection if no call awaits the connection.
    shared.catch(() => {});
    return shared;
  }

  /** Reuses one connection, like an Envoy worker, and reconnects after GOAWAY. */
  async #callOnSharedConnection(): Promise<JsonObject> {
    for (;;) {
      const shared = this.#shared;
      const renew = (): void => {
        if (this.#shared === shared) this.#shared = this.#openShared();
      };
      try {
        const client = await shared;
        const response = client.isDraining ? null : await client.tryCall(this.#request);
        if (response !== null) return response;
        renew();
      } catch (error) {
        renew();
        throw error;
      }
    }
  }
}

function withTimeout<T>(call: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('the call timed out')), CALL_MS_MAX);
    void call.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
