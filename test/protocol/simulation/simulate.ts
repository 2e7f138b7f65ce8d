/** Runs the native listener and its overload control on a simulated clock, event loop, counter store and sockets. */

import type { Socket } from 'node:net';
import { GrpcService } from '../../../src/protocol/grpc/grpc-service.ts';
import { gunzipMessage } from '../../../src/protocol/grpc/message-reader.ts';
import { AnsweredCalls } from '../../../src/protocol/http2/answered-calls.ts';
import { HTTP2_LIMITS } from '../../../src/protocol/http2/limits.ts';
import { BufferPool } from '../../../src/protocol/native/buffer-pool.ts';
import { NativeConnection } from '../../../src/protocol/native/native-connection.ts';
import { NATIVE_TUNING } from '../../../src/protocol/native/native-options.ts';
import { Flusher, TurnScheduler } from '../../../src/protocol/native/turns.ts';
import { UnsentResponses } from '../../../src/protocol/native/unsent-responses.ts';
import { OverloadController } from '../../../src/protocol/overload/overload-controller.ts';
import type { UnaryCall } from '../../../src/protocol/rpc-server.ts';
import { type Outcomes, ProxySocket } from './proxy-socket.ts';

export interface Client {
  /** The network's round-trip time. All of it delays the responses. */
  readonly rttMs?: number;
  readonly connections: number;
  readonly timeoutMs: number;
  /** As in ProxyOptions. */
  readonly headers?: readonly [string, string][];
  /** The call rate at a given time, as a multiple of CAPACITY_PER_MS. */
  readonly load: (nowMs: number) => number;
}

export interface Scenario {
  readonly clients: readonly Client[];
  readonly durationMs: number;
  readonly measuredFromMs?: number;
  readonly isTraced?: boolean;
  /** The round-trip time to the counter store. Without it, counters are in memory. */
  readonly storeMs?: number;
  /** More CPU time per response, as for usage or a failure mode. */
  readonly responseMs?: number;
  /** A task that takes this long in every turn, and so leaves no idle time. */
  readonly backgroundMs?: number;
  /** The task rests for this long between its slices, as an import does. */
  readonly restMs?: number;
  /** The process stops for `pauseMs` at each of these times. */
  readonly pausesAtMs?: readonly number[];
  readonly pauseMs?: number;
}

export interface Result {
  /** In the order of the clients. */
  readonly outcomes: readonly Outcomes[];
  readonly wasOverloaded: boolean;
  readonly isOverloaded: boolean;
}

/** CPU times, about twice those of an idle host, so that a flood needs fewer calls. */
const COST_MS = {
  /** Each socket read and write. */
  io: 0.016,
  /** Each call, even if it is shed. */
  frames: 0.0007,
  /** Each header block that misses the cache. */
  headers: 0.001,
  /** Each call that leaves the fast path. */
  stream: 0.0013,
  /** Each of the two halves of a decision, before and after the store. */
  decision: 0.009,
};
export const CAPACITY_PER_MS = 1 / (COST_MS.frames + COST_MS.stream + 2 * COST_MS.decision);
/** How often the proxies send calls and check their timeouts. */
const TICK_MS = 0.5;
const RESPONSE = Uint8Array.of(8, 1);
const MIB = 1 << 20;

export function simulate(scenario: Scenario, hasControl = true): Result {
  const simulation = new Simulation(scenario, hasControl);
  // Spies would record millions of calls.
  const saved = { performance, setImmediate, queueMicrotask };
  Object.assign(globalThis, simulation.globals);
  try {
    return simulation.run();
  } finally {
    Object.assign(globalThis, saved);
  }
}

interface Sender {
  readonly client: Client;
  readonly sockets: readonly ProxySocket[];
  readonly outcomes: Outcomes;
  due: number;
  sent: number;
}

class Simulation {
  readonly globals = {
    performance: { now: () => this.#nowMs },
    setImmediate: (callback: () => void) => void this.#immediates.push(callback),
    queueMicrotask: (callback: () => void) => void this.#microtasks.push(callback),
  };
  readonly #scenario: Scenario;
  readonly #overload: OverloadController;
  readonly #service: GrpcService;
  readonly #senders: readonly Sender[];
  readonly #microtasks: (() => void)[] = [];
  readonly #immediates: (() => void)[] = [];
  readonly #batch: UnaryCall[] = [];
  readonly #replies: { readonly atMs: number; readonly calls: readonly UnaryCall[] }[] = [];
  /** All time except the costs that `#nowMs` derives from the listener's counters. */
  #spentMs = 1;
  #idleMs = 0;
  #nextTickMs = 1;
  #nextSliceMs = 0;

  constructor(scenario: Scenario, hasControl: boolean) {
    this.#scenario = scenario;
    this.#overload = new OverloadController({
      isEnabled: hasControl,
      readIdleMs: () => this.#idleMs,
      hasLongTaskSince: () => scenario.restMs !== undefined,
    });
    const handler = (_request: Uint8Array, call: UnaryCall): void => this.#decide(call);
    this.#service = new GrpcService({
      methods: { unary: new Map([['/test.Service/Echo', handler]]), serverStreaming: new Map() },
      receiveBytesMax: MIB,
      sendBytesMax: MIB,
      assemblyBytesMax: MIB,
      assemblyTotalBytesMax: MIB,
      gunzip: gunzipMessage,
      overload: this.#overload,
      log: console.error,
    });
    this.#senders = scenario.clients.map((client) => this.#createSender(client));
  }

  get #nowMs(): number {
    const { streamsOpened, headerBlocksDecoded } = this.#overload.counters;
    const listenerMs =
      streamsOpened * COST_MS.frames +
      headerBlocksDecoded * COST_MS.headers +
      this.#service.counters.callsStarted * COST_MS.stream;
    return this.#spentMs + listenerMs;
  }

  run(): Result {
    const { clients, durationMs, pausesAtMs = [], pauseMs = 0 } = this.#scenario;
    const sockets = this.#senders.flatMap((sender) => sender.sockets);
    this.#connect(sockets);
    const pauses = [...pausesAtMs];
    const endMs = durationMs + Math.max(...clients.map(({ timeoutMs }) => timeoutMs));
    let [wasOverloaded, isOverloaded] = [false, false];
    while (this.#nowMs < endMs) {
      if (this.#nowMs >= (pauses[0] ?? Infinity)) {
        pauses.shift();
        this.#spentMs += pauseMs;
      }
      this.#runTurn(sockets);
      if (this.#nowMs < durationMs) isOverloaded = this.#overload.isActive;
      wasOverloaded ||= isOverloaded;
    }
    this.#spentMs += TICK_MS;
    this.#runProxies();
    return { outcomes: this.#senders.map(({ outcomes }) => outcomes), wasOverloaded, isOverloaded };
  }

  #createSender(client: Client): Sender {
    const { isTraced = false, measuredFromMs = 0 } = this.#scenario;
    const outcomes = { timely: 0, shed: 0, late: 0 };
    const onWrite = (): number => {
      this.#spentMs += COST_MS.io;
      return this.#nowMs + (client.rttMs ?? 0);
    };
    const { timeoutMs, headers } = client;
    const options = { timeoutMs, headers, isTraced, measuredFromMs, outcomes, onWrite };
    const sockets = Array.from({ length: client.connections }, () => new ProxySocket(options));
    return { client, sockets, outcomes, due: 0, sent: 0 };
  }

  #connect(sockets: readonly ProxySocket[]): void {
    const shared = {
      ...NATIVE_TUNING,
      service: this.#service,
      limits: HTTP2_LIMITS,
      counters: this.#overload.counters,
      memory: new BufferPool(),
      flusher: new Flusher(),
      turns: new TurnScheduler(),
      answered: new AnsweredCalls(),
      unsent: new UnsentResponses([], Infinity),
      overload: this.#overload,
      onRejection: undefined,
    };
    const timeouts = { ageMsMax: 0, ageGraceMs: 0, lingerMs: 0 };
    for (const socket of sockets)
      this.#invoke(() => new NativeConnection(socket as unknown as Socket, shared, timeouts, null));
  }

  /** One iteration of the event loop: poll, read, and run the immediates. */
  #runTurn(sockets: readonly ProxySocket[]): void {
    const { backgroundMs: sliceMs = 0, restMs = 0 } = this.#scenario;
    const backgroundMs = this.#nowMs >= this.#nextSliceMs ? sliceMs : 0;
    this.#runProxies();
    const readable = sockets.filter((socket) => socket.isReadable);
    const replyAtMs = this.#replies[0]?.atMs ?? Infinity;
    if (replyAtMs <= this.#nowMs) this.#invoke(() => this.#readReplies());
    else if (readable.length + this.#immediates.length + backgroundMs === 0) {
      // The addend keeps rounding errors from stopping the clock.
      const idleMs = Math.min(this.#nextTickMs, replyAtMs) - this.#nowMs + 1e-6;
      this.#idleMs += idleMs;
      this.#spentMs += idleMs;
    }
    for (const socket of readable) {
      this.#spentMs += COST_MS.io;
      this.#runProxies();
      this.#invoke(() => socket.deliver());
    }
    this.#spentMs += backgroundMs;
    if (backgroundMs > 0) this.#nextSliceMs = this.#nowMs + restMs;
    for (const callback of this.#immediates.splice(0)) this.#invoke(callback);
  }

  #invoke(callback: () => unknown): void {
    callback();
    while (this.#microtasks.length > 0) this.#microtasks.shift()?.();
  }

  /** The proxies have their own CPUs, so they catch up with the time that the server has spent. */
  #runProxies(): void {
    for (const nowMs = this.#nowMs; this.#nextTickMs <= nowMs; this.#nextTickMs += TICK_MS) {
      const tickMs = this.#nextTickMs;
      for (const sender of this.#senders) {
        const { client, sockets } = sender;
        for (const socket of sockets) socket.advance(tickMs);
        if (tickMs >= this.#scenario.durationMs) continue;
        sender.due += client.load(tickMs) * CAPACITY_PER_MS * TICK_MS;
        while (sender.sent < sender.due) sockets[sender.sent++ % sockets.length]?.startCall(tickMs);
      }
    }
  }

  #decide(call: UnaryCall): void {
    const { storeMs } = this.#scenario;
    this.#spentMs += COST_MS.decision;
    if (storeMs === undefined) return this.#respond(call);
    if (this.#batch.push(call) > 1) return;
    this.#immediates.push(() => {
      this.#spentMs += COST_MS.io;
      this.#replies.push({ atMs: this.#nowMs + storeMs, calls: this.#batch.splice(0) });
    });
  }

  #readReplies(): void {
    this.#spentMs += COST_MS.io;
    for (const nowMs = this.#nowMs; (this.#replies[0]?.atMs ?? Infinity) <= nowMs;)
      for (const call of this.#replies.shift()?.calls ?? []) this.#respond(call);
  }

  #respond(call: UnaryCall): void {
    this.#spentMs += COST_MS.decision + (this.#scenario.responseMs ?? 0);
    call.reply(RESPONSE);
  }
}
