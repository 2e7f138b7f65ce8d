/** An in-memory client of an Http2Connection, with a manual clock. */

import { GrpcService } from '../../../src/protocol/grpc/grpc-service.ts';
import type { Gunzip } from '../../../src/protocol/grpc/message-reader.ts';
import { gunzipMessage } from '../../../src/protocol/grpc/message-reader.ts';
import { AnsweredCalls } from '../../../src/protocol/http2/answered-calls.ts';
import { Http2Connection } from '../../../src/protocol/http2/connection.ts';
import { Http2Counters } from '../../../src/protocol/http2/counters.ts';
import { HTTP2_LIMITS, type Http2Limits } from '../../../src/protocol/http2/limits.ts';
import { OutputBuffer } from '../../../src/protocol/http2/output-buffer.ts';
import type { OverloadController } from '../../../src/protocol/overload/overload-controller.ts';
import type {
  BidiHandler,
  RpcMethods,
  StreamCall,
  StreamHandler,
  UnaryCall,
  UnaryHandler,
} from '../../../src/protocol/rpc-server.ts';
import { ACK, describeFrames, frame, PREFACE, settings } from './http2-frames.ts';

export interface PeerOptions {
  readonly limits?: Partial<Http2Limits>;
  readonly receiveBytesMax?: number;
  readonly sendBytesMax?: number;
  readonly assemblyBytesMax?: number;
  readonly assemblyTotalBytesMax?: number;
  readonly denial?: string;
  readonly gunzip?: Gunzip;
  readonly overload?: OverloadController;
  /** Overrides the measured queue delay. */
  readonly lagMs?: number;
}

const memory = { acquire: (bytes: number) => new Uint8Array(bytes), release: () => {} };

/**
 * Echo returns the request, Hold stores the call in `held`, Watch stores the stream in `watched`, and Talk echoes each
 * message. Throw and WatchThrow throw.
 */
export class Http2Peer {
  readonly counters = new Http2Counters();
  readonly held: UnaryCall[] = [];
  onHeld: (call: UnaryCall) => void = () => {};
  readonly watched: StreamCall[] = [];
  readonly logged: string[] = [];
  /** The reasons reported for rejected calls and connections. */
  readonly rejections: string[] = [];
  readonly service: GrpcService;
  readonly output: OutputBuffer;
  readonly connection: Http2Connection;
  nowMs = 1000;

  constructor(options: PeerOptions = {}) {
    const limits = { ...HTTP2_LIMITS, ...options.limits };
    this.service = new GrpcService({
      methods: this.#methods(),
      receiveBytesMax: options.receiveBytesMax ?? 1 << 20,
      sendBytesMax: options.sendBytesMax ?? 1 << 20,
      assemblyBytesMax: options.assemblyBytesMax ?? 1 << 20,
      assemblyTotalBytesMax: options.assemblyTotalBytesMax ?? 1 << 20,
      gunzip: options.gunzip ?? gunzipMessage,
      log: (text) => this.logged.push(text),
      ...(options.overload !== undefined && { overload: options.overload }),
    });
    this.output = new OutputBuffer(memory, () => {});
    const getConnection = (): Http2Connection => this.connection;
    this.connection = new Http2Connection({
      limits,
      counters: this.counters,
      answered: new AnsweredCalls(),
      output: this.output,
      listener: this.service.connect(options.denial ?? null, {
        report: (_subject, reason) => this.rejections.push(reason),
        countBytes: () => {},
        get queueDelayMs() {
          return options.lagMs ?? getConnection().queueDelayMs;
        },
        get baseRttMs() {
          return getConnection().baseRttMs;
        },
      }),
      report: (_subject, reason) => this.rejections.push(reason),
      nowMs: this.nowMs,
      now: () => this.nowMs,
    });
  }

  /** Creates a peer that has completed the handshake and consumed the server's frames. */
  static connected(options: PeerOptions = {}): Http2Peer {
    const peer = new Http2Peer(options);
    peer.send(PREFACE, settings(), frame('SETTINGS', 0, ACK));
    peer.readFrames();
    return peer;
  }

  send(...frames: readonly Uint8Array[]): void {
    this.connection.receive(Buffer.concat(frames), this.nowMs);
  }

  /** Sends one byte at a time. */
  sendBytewise(...frames: readonly Uint8Array[]): void {
    for (const byte of Buffer.concat(frames)) {
      this.connection.receive(Uint8Array.of(byte), this.nowMs);
    }
  }

  tick(afterMs: number): void {
    this.nowMs += afterMs;
    this.connection.tick(this.nowMs);
  }

  /** Returns the frames that the server has sent since the last call. */
  readFrames(): string[] {
    if (this.output.length > 0 && this.connection.isPingDue) this.connection.ping(this.nowMs);
    const { length } = this.output;
    return describeFrames(this.output.take().subarray(0, length));
  }

  #methods(): RpcMethods {
    const unary = new Map<string, UnaryHandler>([
      ['/test.Service/Echo', (request, call) => call.reply(request)],
      [
        '/test.Service/Hold',
        (_request, call) => {
          this.held.push(call);
          this.onHeld(call);
        },
      ],
      [
        '/test.Service/Throw',
        () => {
          throw new Error('broken handler');
        },
      ],
    ]);
    const serverStreaming = new Map<string, StreamHandler>([
      ['/test.Service/Watch', (_request, call) => this.watched.push(call)],
      [
        '/test.Service/WatchThrow',
        () => {
          throw new Error('broken handler');
        },
      ],
    ]);
    const tooLarge = new Map<string, UnaryHandler>([
      ['/test.Service/Sized', (_request, call) => call.reply(Buffer.from('too large'))],
    ]);
    unary.set('/test.Service/Sized', (request, call) => call.reply(request));
    const bidiStreaming = new Map<string, BidiHandler>([
      ['/test.Service/Talk', (message, stream) => stream.send(message)],
    ]);
    return { unary, tooLarge, serverStreaming, bidiStreaming };
  }
}
