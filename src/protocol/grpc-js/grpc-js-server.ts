/**
 * An RpcServer on @grpc/grpc-js, an alternative to Weir's own HTTP/2 server (the native listener). Handlers receive and
 * return raw message bytes.
 *
 * If a handler throws, only its call fails, with INTERNAL. Streaming calls never end on their own, so a drain ends them
 * immediately with UNAVAILABLE. Only unary calls get the grace period.
 */
import { X509Certificate } from 'node:crypto';
import {
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerOptions,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
} from '@grpc/grpc-js';
import { recordRequests } from '../../runtime/pacer.ts';
import {
  clearStaleSocket,
  formatBindError,
  formatListenAddress,
  type ListenAddress,
  toSystemPath,
} from '../listen-address.ts';
import {
  GrpcStatus,
  type RpcServer,
  type RpcServerOptions,
  type StreamHandler,
  type UnaryHandler,
} from '../rpc-server.ts';
import { CA_VALIDITY_DENIAL, ClientCas } from '../tls/client-cas.ts';
import type { TlsRejectionCause } from '../tls/rejection.ts';
import {
  assertValidTls,
  hasSubjectAltName,
  SAN_DENIAL,
  type ServerTls,
} from '../tls/server-tls.ts';
import { GrpcJsStreamCall, GrpcJsUnaryCall, GrpcJsUnaryCallWithHeaders } from './calls.ts';

/** Node fires timers above 2^31 - 1 ms immediately. This cap leaves room for the 10% jitter that grpc-js adds. */
const TIMER_MS_MAX = 1_900_000_000;
/** The delay from the end of the grace period to a forced shutdown. Only TLS handshakes can still be open then. */
const FORCE_CLOSE_DELAY_MS = 500;
/**
 * The maximum rate of canceled calls on one connection, as in the native listener. Envoy cancels every call that times
 * out.
 */
const RESETS_PER_SECOND_MAX = 50_000;

type BytesCall = ServerUnaryCall<Uint8Array, Uint8Array>;
type BytesStream = ServerWritableStream<Uint8Array, Uint8Array>;

export class GrpcJsServer implements RpcServer {
  readonly #options: RpcServerOptions;
  readonly #server: Server;
  /** Bounded by `concurrentStreamsMax` per connection, and by the handlers' own limits. */
  readonly #streams = new Set<GrpcJsStreamCall>();
  /** The address that identifies the listener in grpc-js, or '' before `listen`. */
  #boundTarget = '';
  /** Null before `listen`, and if clients need no certificate. */
  #clientCas: ClientCas | null = null;
  #drained: Promise<void> | null = null;

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#server = new Server(buildServerOptions(options));
    raiseResetLimit(this.#server);
    for (const [path, handler] of options.methods.unary) this.#addUnary(path, handler);
    for (const [path, handler] of options.methods.serverStreaming) this.#addStream(path, handler);
    for (const [path, handler] of options.methods.bidiStreaming ?? []) {
      this.#addStream(path, handler, 'bidi');
    }
  }

  async listen(): Promise<number> {
    const { listen, tls } = this.#options;
    const credentials = this.#createCredentials(tls);
    if ('socketPath' in listen) await clearStaleSocket(listen.socketPath);
    if ('socketPath' in listen || listen.host !== '') return this.#bind(listen, credentials);
    // `::` accepts both address families, but fails on a host without IPv6.
    return this.#bind({ ...listen, host: '::' }, credentials).catch(() =>
      this.#bind({ ...listen, host: '0.0.0.0' }, credentials),
    );
  }

  #createCredentials(tls: ServerTls | null): ServerCredentials {
    if (tls === null) return ServerCredentials.createInsecure();
    assertValidTls(tls);
    this.#clientCas = tls.clientCa && new ClientCas(tls.clientCa);
    const pairs = [{ cert_chain: tls.cert, private_key: tls.key }];
    return ServerCredentials.createSsl(this.#clientCas?.pem ?? null, pairs, tls.clientCa !== null);
  }

  #bind(listen: ListenAddress, credentials: ServerCredentials): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.bindAsync(formatBindTarget(listen), credentials, (error, port) => {
        if (error !== null) {
          reject(new Error(formatBindError(listen, error.message)));
          return;
        }
        const isUnix = 'socketPath' in listen;
        this.#boundTarget = formatBindTarget(isUnix ? listen : { host: listen.host, port });
        resolve(isUnix ? 0 : port);
      });
    });
  }

  drain(graceMs: number): Promise<void> {
    this.#drained ??= new Promise((resolve) => {
      for (const stream of this.#streams) {
        stream.end(GrpcStatus.UNAVAILABLE, 'the server is shutting down');
      }
      const cappedGraceMs = Math.min(graceMs, TIMER_MS_MAX);
      // The order matters: `drain` skips connections that `tryShutdown` has started to close. `forceShutdown` cannot
      // replace `drain`, because it finds no connections unless channelz is enabled.
      if (this.#boundTarget !== '') this.#server.drain(this.#boundTarget, cappedGraceMs);
      const forceTimer = setTimeout(() => {
        this.#server.forceShutdown();
        resolve();
      }, cappedGraceMs + FORCE_CLOSE_DELAY_MS);
      this.#server.tryShutdown(() => {
        clearTimeout(forceTimer);
        resolve();
      });
    });
    return this.#drained;
  }

  #addUnary(path: string, handler: UnaryHandler): void {
    const UnaryCall =
      this.#options.exposedHeaders === undefined ? GrpcJsUnaryCall : GrpcJsUnaryCallWithHeaders;
    const serve = (call: BytesCall, callback: sendUnaryData<Uint8Array>): void => {
      recordRequests();
      const unary = new UnaryCall(call, callback);
      try {
        handler(call.request, unary);
      } catch (error) {
        unary.fail(GrpcStatus.INTERNAL, 'internal error');
        this.#options.log(`gRPC: the handler of ${path} threw`, error);
      }
    };
    const authorizeAndServe = (call: BytesCall, callback: sendUnaryData<Uint8Array>): void => {
      const denial = this.#checkClient(call);
      if (denial === null) serve(call, callback);
      else callback(denial);
    };
    this.#server.register(path, authorizeAndServe, toBuffer, passThrough, 'unary');
  }

  #addStream(path: string, handler: StreamHandler, type: StreamType = 'serverStream'): void {
    const serve = (stream: BytesStream): void => {
      const call = new GrpcJsStreamCall(stream);
      const denial = this.#checkClient(stream);
      if (denial !== null) {
        stream.emit('error', denial);
        return;
      }
      this.#streams.add(call);
      call.onClose(() => this.#streams.delete(call));
      const serveMessage = (message: Uint8Array): void => {
        try {
          handler(message, call);
        } catch (error) {
          call.end(GrpcStatus.INTERNAL, 'internal error');
          this.#options.log(`gRPC: the handler of ${path} threw`, error);
        }
      };
      if (type === 'serverStream') {
        serveMessage(stream.request);
        return;
      }
      const duplex = stream as unknown as ServerDuplexStream<Uint8Array, Uint8Array>;
      duplex.on('data', serveMessage);
      duplex.on('end', () => call.end(GrpcStatus.OK, ''));
    };
    this.#server.register(path, serve, toBuffer, passThrough, type);
  }

  /** Returns the error for a client that fails a check which the TLS handshake does not make, otherwise null. */
  #checkClient(call: BytesCall | BytesStream): Denial | null {
    if (this.#clientCas?.hasLapsedAnchor() === true) {
      const raw = call.getAuthContext().sslPeerCertificate?.raw;
      if (
        raw === undefined ||
        !this.#clientCas.hasIssuer(this.#clientCas.buildChain([new X509Certificate(raw)]))
      )
        return this.#deny(call, 'certificate', CA_VALIDITY_DENIAL);
    }
    const name = this.#options.tls?.clientSan ?? '';
    if (name === '' || hasSubjectAltName(call.getAuthContext(), name)) return null;
    return this.#deny(call, 'name', SAN_DENIAL);
  }

  #deny(call: BytesCall | BytesStream, cause: TlsRejectionCause, reason: string): Denial {
    const subject = String(call.getAuthContext().sslPeerCertificate?.subject.CN ?? '');
    const address = call.getPeer();
    this.#options.onRejection?.({ cause, address, reason, subject });
    return { code: GrpcStatus.UNAUTHENTICATED, details: reason };
  }
}

type StreamType = 'serverStream' | 'bidi';

interface Denial {
  readonly code: number;
  readonly details: string;
}

function formatBindTarget(address: ListenAddress): string {
  return 'socketPath' in address
    ? `unix:${toSystemPath(address.socketPath)}`
    : formatListenAddress(address);
}

function buildServerOptions(options: RpcServerOptions): ServerOptions {
  const ageMs = options.connectionAgeMsMax;
  const graceMs = options.connectionAgeGraceMs;
  const keepaliveMs = options.keepaliveMs;
  return {
    'grpc.max_receive_message_length': options.receiveBytesMax,
    'grpc.max_send_message_length': options.sendBytesMax,
    'grpc.max_concurrent_streams': options.concurrentStreamsMax,
    'grpc.keepalive_timeout_ms': Math.min(options.keepaliveTimeoutMs, TIMER_MS_MAX),
    // Channelz tracks every call for a debugging service that Weir does not offer.
    'grpc.enable_channelz': 0,
    ...(keepaliveMs > 0 && { 'grpc.keepalive_time_ms': Math.min(keepaliveMs, TIMER_MS_MAX) }),
    ...(ageMs > 0 && { 'grpc.max_connection_age_ms': Math.min(ageMs, TIMER_MS_MAX) }),
    ...(graceMs > 0 && { 'grpc.max_connection_age_grace_ms': Math.min(graceMs, TIMER_MS_MAX) }),
  };
}

/**
 * By default, Node closes a connection after a burst of 1,000 canceled calls, which fails its other calls too. grpc-js
 * has no option for that limit, but it passes its private `commonServerOptions` to `http2.createServer`.
 */
function raiseResetLimit(server: Server): void {
  Object.assign(server['commonServerOptions'], {
    streamResetBurst: RESETS_PER_SECOND_MAX,
    streamResetRate: RESETS_PER_SECOND_MAX,
  });
}

/** Wraps without copying. grpc-js needs a Buffer, and copies it into its own frame before it returns. */
function toBuffer(bytes: Uint8Array): Buffer {
  if (Buffer.isBuffer(bytes)) return bytes;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function passThrough(bytes: Buffer): Uint8Array {
  return bytes;
}
