/**
 * An open-loop load generator that calls ShouldRateLimit at a fixed rate, like a fleet of proxies. A delayed call is
 * sent as soon as possible, and its latency counts from its due time. The generator runs in the test process and
 * records its own stalls.
 */
import type { JsonObject } from '@bufbuild/protobuf';
import { SHOULD_RATE_LIMIT } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { Metronome, TICK_MS } from '../metronome.ts';
import { H2cConnection, type HeaderBlocks, STREAM_RESET } from './h2c-connection.ts';
import type { Fields } from './http2-frames.ts';
import { type CallResult, LoadReport } from './load-report.ts';
import { requestBytes } from './request-bytes.ts';
import { ResponseReader } from './response-reader.ts';

export interface LoadOptions {
  /** Recorded request headers, which include their own timeout. */
  readonly headers?: HeaderBlocks | undefined;
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  readonly port: number;
  readonly ratePerSecond: number;
  readonly durationMs: number;
  /** Requests as proto3 JSON, sent round-robin. */
  readonly requests: readonly JsonObject[];
  /** Calls are distributed round-robin. Defaults to 1. */
  readonly connections?: number;
  /** Sent as grpc-timeout. The client does not enforce it. */
  readonly timeoutMs?: number;
  /** Called when a call ends, with or without a response. It blocks the generator, so keep it fast. */
  readonly onResult?: (result: CallResult) => void;
}

const LOOPBACK = '127.0.0.1';
/** Limits the size of the report, which takes about 25 bytes per call. */
const CALLS_MAX = 5_000_000;
/** A longer gap between ticks counts as a stall. */
const STALL_MS_MIN = 2;
/** How long a load waits for responses after its last call, unless its calls have a longer deadline. */
const DRAIN_MS_MAX = 5_000;

/** A connection and the mapping from its streams to call numbers. */
class Channel {
  readonly connection: H2cConnection;
  readonly #calls: number[] = [];

  constructor(open: (channel: Channel) => H2cConnection) {
    this.connection = open(this);
  }

  send(call: number, messageIndex: number): void {
    // Client stream IDs are 1, 3, 5 and so on.
    this.#calls[this.connection.call(messageIndex) >> 1] = call;
  }

  getCall(stream: number): number {
    return this.#calls[stream >> 1] as number;
  }

  /** Every call that was sent on this connection. */
  get calls(): readonly number[] {
    return this.#calls;
  }
}

export class LoadClient {
  /** Updated as responses arrive. */
  readonly report: LoadReport;
  /** Resolves with the report when all calls have ended, or five seconds after the last was due. */
  readonly done: Promise<LoadReport>;
  readonly #options: LoadOptions;
  readonly #messages: readonly Uint8Array[];
  readonly #channels: readonly Channel[];
  readonly #reader = new ResponseReader();
  #finish: (report: LoadReport) => void = () => {};
  #metronome: Metronome | null = null;
  /** NaN before the first tick. */
  #lastTickMs = Number.NaN;
  #next = 0;
  #ended = 0;
  #isBlocked = false;
  #closeReason = '';

  private constructor(options: LoadOptions) {
    const { ratePerSecond, durationMs, connections = 1 } = options;
    const calls = Math.ceil((ratePerSecond * durationMs) / 1000);
    if (calls > CALLS_MAX) throw new Error(`too many calls: ${calls}, the maximum is ${CALLS_MAX}`);
    this.#options = options;
    this.#messages = options.requests.map(requestBytes);
    this.report = LoadReport.empty(1000 / ratePerSecond, calls);
    this.done = new Promise((resolve) => {
      this.#finish = resolve;
    });
    this.#channels = Array.from(
      { length: connections },
      () => new Channel((channel) => this.#open(channel)),
    );
  }

  /** Resolves on the first tick after all connections are open, when the first call is due. */
  static async start(options: LoadOptions): Promise<LoadClient> {
    const client = new LoadClient(options);
    await Promise.all(client.#channels.map(({ connection }) => connection.ready));
    if (client.#closeReason !== '') throw new Error(`load client: ${client.#closeReason}`);
    await new Promise<void>((resolve) => {
      client.#metronome = new Metronome((dueMs) => {
        client.#tick(dueMs);
        resolve();
      });
    });
    return client;
  }

  /** Stops scheduling calls. `done` resolves when the calls in flight have ended. */
  stop(): void {
    this.report.truncate(this.#next);
  }

  /** Closes the connections without waiting for calls in flight. */
  [Symbol.dispose](): void {
    this.#metronome?.stop();
    for (const { connection } of this.#channels) connection.close();
    this.#finish(this.report);
  }

  #open(channel: Channel): H2cConnection {
    const { host = LOOPBACK, port, timeoutMs, headers } = this.#options;
    const fields: Fields = timeoutMs === undefined ? [] : [['grpc-timeout', `${timeoutMs}m`]];
    return new H2cConnection(
      { host, port, path: SHOULD_RATE_LIMIT, messages: this.#messages, fields, headers },
      {
        onMessage: (stream, message) => this.#read(channel.getCall(stream), message),
        onEnd: (stream, status) =>
          this.#end(channel.getCall(stream), status === STREAM_RESET ? 'reset' : status),
        onReadComplete: () => {
          if (this.#isBlocked) this.#send(performance.now());
        },
        onClose: (reason) => this.#handleClose(channel, reason),
      },
    );
  }

  #tick(dueMs: number): void {
    const nowMs = performance.now();
    if (Number.isNaN(this.#lastTickMs)) this.report.begin(dueMs);
    if (nowMs - this.#lastTickMs > STALL_MS_MIN) {
      this.report.stalls.push({ fromMs: this.#lastTickMs + TICK_MS, toMs: nowMs });
    }
    this.#lastTickMs = nowMs;
    this.#send(nowMs);
    const { due } = this.report;
    const isDrained = this.#ended === due && this.#next === due;
    const isTimedOut =
      nowMs > this.report.dueMs(due) + Math.max(DRAIN_MS_MAX, this.#options.timeoutMs ?? 0);
    if (isDrained || isTimedOut) this[Symbol.dispose]();
  }

  /** Sends the calls that are due, as far as the connections have capacity. */
  #send(nowMs: number): void {
    const { report } = this;
    this.#isBlocked = false;
    while (this.#next < report.due && report.dueMs(this.#next) <= nowMs) {
      const call = this.#next;
      const channel = this.#pickChannel(call);
      if (channel === null) {
        if (this.#channels.some(({ connection }) => !connection.isClosed)) {
          this.#isBlocked = true;
          break;
        }
        this.#next += 1;
        this.#end(call, 'lost');
        continue;
      }
      this.#next += 1;
      channel.send(call, call % this.#messages.length);
      report.recordSent(call, nowMs);
    }
    for (const { connection } of this.#channels) connection.flush();
  }

  /** Returns the next connection in round-robin order that has capacity, or null if none has. */
  #pickChannel(call: number): Channel | null {
    const { length } = this.#channels;
    for (let i = 0; i < length; i += 1) {
      const channel = this.#channels[(call + i) % length] as Channel;
      if (channel.connection.hasCapacity) return channel;
    }
    return null;
  }

  #read(call: number, message: Uint8Array): void {
    this.#reader.read(message);
    this.report.recordResponse(call, this.#reader.code, this.#reader.degraded);
  }

  #end(call: number, end: 'reset' | 'lost' | number): void {
    this.#ended += 1;
    this.report.recordEnd(call, performance.now(), end);
    this.#options.onResult?.(this.report.getResult(call));
  }

  #handleClose(channel: Channel, reason: string): void {
    this.#closeReason = reason;
    for (const call of channel.calls) {
      if (!this.report.hasEnded(call)) this.#end(call, 'lost');
    }
  }
}
