/** Calls a fleet through grpc-js with round-robin balancing and only the library's transparent retries. */
import type { JsonObject } from '@bufbuild/protobuf';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { SHOULD_RATE_LIMIT } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { ResponseReader } from '../../support/clients/response-reader.ts';
import type { Target } from './fleet-load.ts';

/** Call counts by response code, degradation reason or error. */
export type Outcomes = Readonly<Record<string, number>>;

const RECONNECT_MS = 100;
/** The maximum delay before a due call is sent. */
const TICK_MS_MAX = 5;

export class LibraryCaller {
  readonly #client: Client;
  readonly #messages: readonly Buffer[];
  readonly #reader = new ResponseReader();
  readonly #outcomes: Record<string, number> = {};
  readonly #everyMs: number;
  #timer: NodeJS.Timeout | undefined;
  #startMs = 0;
  #next = 0;
  #inFlight = 0;

  constructor(targets: readonly Target[], requests: readonly JsonObject[], perSecond: number) {
    const addresses = targets.map(({ host, port }) => `${host}:${port}`);
    this.#client = new Client(`ipv4:${addresses.join(',')}`, credentials.createInsecure(), {
      'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
      'grpc.initial_reconnect_backoff_ms': RECONNECT_MS,
      'grpc.min_reconnect_backoff_ms': RECONNECT_MS,
      'grpc.max_reconnect_backoff_ms': RECONNECT_MS,
    });
    this.#messages = requests.map((request) => Buffer.from(requestBytes(request)));
    this.#everyMs = 1000 / perSecond;
  }

  /** Resolves when connected. The first call is due immediately. */
  start(withinMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#client.waitForReady(Date.now() + withinMs, (error) => {
        if (error) return reject(error);
        this.#startMs = performance.now();
        this.#timer = setInterval(() => this.#tick(), Math.min(this.#everyMs, TICK_MS_MAX));
        resolve();
      });
    });
  }

  get outcomes(): Outcomes {
    return this.#outcomes;
  }

  /** Resolves when the calls in flight have ended. */
  async stop(): Promise<Outcomes> {
    clearInterval(this.#timer);
    while (this.#inFlight > 0) await new Promise((resolve) => setTimeout(resolve, 10));
    return this.#outcomes;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#client.close();
  }

  #tick(): void {
    const due = (performance.now() - this.#startMs) / this.#everyMs;
    for (; this.#next < due; this.#next += 1) this.#call(this.#next);
  }

  #call(call: number): void {
    const message = this.#messages[call % this.#messages.length] as Buffer;
    this.#inFlight += 1;
    const identity = (bytes: Buffer): Buffer => bytes;
    this.#client.makeUnaryRequest(
      SHOULD_RATE_LIMIT,
      identity,
      identity,
      message,
      (error, answer) => {
        this.#inFlight -= 1;
        const outcome = error ? formatError(error) : this.#parseOutcome(answer as Buffer);
        this.#outcomes[outcome] = (this.#outcomes[outcome] ?? 0) + 1;
      },
    );
  }

  #parseOutcome(answer: Buffer): string {
    this.#reader.read(answer);
    if (this.#reader.degraded !== null) return `degraded: ${this.#reader.degraded}`;
    return this.#reader.code === 1 ? 'OK' : 'OVER_LIMIT';
  }
}

function formatError({ code, details }: ServiceError): string {
  return `error ${code}: ${details}`;
}
