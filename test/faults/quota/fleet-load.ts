/**
 * Sends a fixed-rate load to a fleet as a retrying proxy would: round-robin, skipping unavailable replicas and retrying
 * lost calls elsewhere. Records each call's last attempt, response time and replica.
 */
import type { JsonObject } from '@bufbuild/protobuf';
import { SHOULD_RATE_LIMIT } from '../../../src/protocol/handlers/should-rate-limit.ts';
import { H2cConnection, STREAM_RESET } from '../../support/clients/h2c-connection.ts';
import { type CallResult, LoadReport } from '../../support/clients/load-report.ts';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { ResponseReader } from '../../support/clients/response-reader.ts';

export interface Target {
  readonly host: string;
  readonly port: number;
}

export interface FleetLoadOptions {
  readonly targets: readonly Target[];
  /** The total over all targets. */
  readonly ratePerSecond: number;
  readonly durationMs: number;
  /** In proto3 JSON, sent in rotation. */
  readonly requests: readonly JsonObject[];
}

export interface FleetAnswer extends CallResult {
  /** The index of the last attempt's target. */
  readonly target: number;
  /** 1 unless connections were lost. */
  readonly attempts: number;
}

const TICK_MS = 1;
const CONNECTIONS_PER_TARGET = 2;
/** Per connection: 50 ms at the highest test rate. Bounds the calls that a frozen replica delays. */
const IN_FLIGHT_MAX = 128;
/** A restarted replica is back within a second. */
const RECONNECT_MS = 50;
/** More than the replica count, so reaching it means that every replica failed. */
const ATTEMPTS_MAX = 8;
/** The wait after the last call, by which a frozen replica has resumed. */
const DRAIN_MS_MAX = 5_000;
/** Frozen replicas stay silent for longer than a lease, and their responses are still needed. */
const SILENCE_MS_MAX = 60_000;

/** A reconnecting channel to one target. Maps the current connection's streams to calls. */
class Channel {
  readonly target: number;
  connection: H2cConnection | null = null;
  isUp = false;
  readonly #calls = new Map<number, number>();

  constructor(target: number) {
    this.target = target;
  }

  get hasCapacity(): boolean {
    return this.isUp && this.connection?.hasCapacity === true && this.#calls.size < IN_FLIGHT_MAX;
  }

  send(call: number, messageIndex: number): void {
    if (this.connection !== null) this.#calls.set(this.connection.call(messageIndex), call);
  }

  getCall(stream: number): number {
    return this.#calls.get(stream) as number;
  }

  take(stream: number): number {
    const call = this.getCall(stream);
    this.#calls.delete(stream);
    return call;
  }

  /** Removes and returns the calls in flight. */
  takeAll(): number[] {
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    return calls;
  }
}

export class FleetLoad {
  /** Filled as responses arrive. */
  readonly report: LoadReport;
  /** Resolves when all calls have ended, or five seconds after the last was due. */
  readonly done: Promise<LoadReport>;
  readonly #options: FleetLoadOptions;
  readonly #messages: readonly Uint8Array[];
  readonly #channels: readonly Channel[];
  readonly #reader = new ResponseReader();
  readonly #targets: Uint8Array;
  readonly #attempts: Uint8Array;
  /** Calls to retry because their connection was lost. */
  readonly #retries: number[] = [];
  readonly #timers = new Set<NodeJS.Timeout>();
  #finish: (report: LoadReport) => void = () => {};
  #ticks: NodeJS.Timeout | undefined;
  #next = 0;
  #ended = 0;
  #isOver = false;
  /** Counts redirected calls, to spread them evenly. */
  #spilled = 0;

  private constructor(options: FleetLoadOptions) {
    const { ratePerSecond, durationMs, targets } = options;
    const calls = Math.ceil((ratePerSecond * durationMs) / 1000);
    this.#options = options;
    this.#messages = options.requests.map(requestBytes);
    this.report = LoadReport.empty(1000 / ratePerSecond, calls);
    this.#targets = new Uint8Array(calls);
    this.#attempts = new Uint8Array(calls);
    this.done = new Promise((resolve) => {
      this.#finish = resolve;
    });
    // Adjacent channels have different targets, so overflow reaches another replica.
    this.#channels = Array.from(
      { length: targets.length * CONNECTIONS_PER_TARGET },
      (_, index) => new Channel(index % targets.length),
    );
  }

  /** Resolves after every connection attempt. The first call is due immediately. */
  static async start(options: FleetLoadOptions): Promise<FleetLoad> {
    const load = new FleetLoad(options);
    await Promise.all(load.#channels.map((channel) => load.#open(channel)));
    load.report.begin(performance.now());
    load.#ticks = setInterval(() => load.#tick(), TICK_MS);
    return load;
  }

  answer(call: number): FleetAnswer {
    const target = this.#targets[call] as number;
    const attempts = this.#attempts[call] as number;
    return { ...this.report.getResult(call), target, attempts };
  }

  /** While the load runs, this omits the calls that have not been sent. */
  *answers(): Generator<FleetAnswer> {
    const end = this.#isOver ? this.report.due : this.#next;
    for (let call = 0; call < end; call += 1) yield this.answer(call);
  }

  /** Yields the calls due in an interval, including unfinished ones. */
  *answersDue(fromMs: number, toMs: number): Generator<FleetAnswer> {
    const toCallIndex = (ms: number): number =>
      Math.ceil(((ms - this.report.startMs) * this.#options.ratePerSecond) / 1000);
    const end = Math.min(toCallIndex(toMs), this.report.due);
    for (let call = Math.max(0, toCallIndex(fromMs)); call < end; call += 1)
      yield this.answer(call);
  }

  /** Stops sending. Resolves when the calls in flight have ended. */
  stop(): Promise<LoadReport> {
    this.report.truncate(Math.min(this.#next, this.report.due));
    return this.done;
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    clearInterval(this.#ticks);
    for (const timer of this.#timers) clearTimeout(timer);
    for (const { connection } of this.#channels) connection?.close();
    this.#finish(this.report);
  }

  async #open(channel: Channel): Promise<void> {
    const { host, port } = this.#options.targets[channel.target] as Target;
    const messages = this.#messages;
    const connection = new H2cConnection(
      { host, port, path: SHOULD_RATE_LIMIT, messages, idleTimeoutMs: SILENCE_MS_MAX },
      {
        onMessage: (stream, message) => {
          this.#reader.read(message);
          this.report.recordResponse(
            channel.getCall(stream),
            this.#reader.code,
            this.#reader.degraded,
          );
        },
        onEnd: (stream, status) => this.#onEnd(channel.take(stream), status),
        onReadComplete: () => {},
        onClose: () => this.#onClosed(channel),
      },
    );
    channel.connection = connection;
    await connection.ready;
    channel.isUp = !connection.isClosed;
  }

  #onEnd(call: number, status: number): void {
    if (status === STREAM_RESET) this.#retry(call);
    else this.#end(call, status);
  }

  #onClosed(channel: Channel): void {
    channel.connection = null;
    channel.isUp = false;
    for (const call of channel.takeAll()) this.#retry(call);
    if (this.#isOver) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      void this.#open(channel);
    }, RECONNECT_MS);
    this.#timers.add(timer);
  }

  #retry(call: number): void {
    if ((this.#attempts[call] as number) < ATTEMPTS_MAX) this.#retries.push(call);
    else this.#end(call, 'lost');
  }

  #end(call: number, end: 'lost' | number): void {
    this.#ended += 1;
    this.report.recordEnd(call, performance.now(), end);
  }

  #tick(): void {
    const nowMs = performance.now();
    const { report } = this;
    while (this.#retries.length > 0 && this.#send(this.#retries[0] as number, nowMs)) {
      this.#retries.shift();
    }
    while (this.#next < report.due && report.dueMs(this.#next) <= nowMs) {
      if (!this.#send(this.#next, nowMs)) break;
      this.#next += 1;
    }
    for (const { connection } of this.#channels) connection?.flush();
    const isDrained = this.#ended === report.due && this.#next === report.due;
    if (isDrained || nowMs > report.dueMs(report.due) + DRAIN_MS_MAX) this[Symbol.dispose]();
  }

  /** Returns false if no channel has capacity. */
  #send(call: number, nowMs: number): boolean {
    const { length } = this.#messages;
    const attempt = this.#attempts[call] as number;
    const messageIndex = call % length;
    // Each request type rotates over all targets, and a retry goes to a different one.
    const channel = this.#pickChannel(messageIndex + Math.floor(call / length) + attempt);
    if (channel === null) return false;
    channel.send(call, messageIndex);
    this.report.recordSent(call, nowMs);
    this.#targets[call] = channel.target;
    this.#attempts[call] = attempt + 1;
    return true;
  }

  /** Returns the channel for this turn or, if it is full, the next available one. */
  #pickChannel(turn: number): Channel | null {
    const { length } = this.#channels;
    const channel = this.#channels[turn % length] as Channel;
    if (channel.hasCapacity) return channel;
    for (let i = 0; i < length; i += 1) {
      const other = this.#channels[this.#spilled++ % length] as Channel;
      if (other.hasCapacity) return other;
    }
    return null;
  }
}
