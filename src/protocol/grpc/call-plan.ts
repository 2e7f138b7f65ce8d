/**
 * Decides from the request headers how to serve a call. The result, a plan, is computed once per distinct header block.
 *
 * gRPC specifies `te: trailers`, but a call may omit that header, as in envoyproxy/ratelimit. The HTTP/2 layer rejects
 * any other value of `te`.
 */
import type { HeaderField } from '../http2/hpack/header-field.ts';
import type { RequestHead } from '../http2/request-head.ts';
import {
  GrpcStatus,
  parseRequestId,
  REQUEST_ID_HEADER,
  type RpcMethods,
  type StreamHandler,
  type UnaryHandler,
} from '../rpc-server.ts';
import { encodeTrailersOnly, encodeUnsupportedEncoding } from './response-blocks.ts';

export type CallPlan = UnaryPlan | StreamPlan | ErrorPlan | NonGrpcPlan;

export interface CallParams {
  readonly path: string;
  /** The timeout starts when the headers arrive; 0 if the client set no timeout. */
  readonly timeoutMs: number;
  /** `timeoutMs`, or Envoy's per-try timeout if that is shorter. Envoy leaves the latter out of `grpc-timeout`. */
  readonly attemptTimeoutMs: number;
  /** If false, compressed messages are invalid. */
  readonly isGzip: boolean;
  /** The `idempotency-key` header; '' if the client sent none. */
  readonly requestId: string;
}

export interface UnaryPlan extends CallParams {
  readonly kind: 'unary';
  readonly handler: UnaryHandler;
  /** Handles an oversized message. If null, the call fails with RESOURCE_EXHAUSTED. */
  readonly tooLarge: UnaryHandler | null;
  /** The header fields that handlers can read. Set only if the server has `exposedHeaders`. */
  readonly fields?: readonly HeaderField[];
}

export interface StreamPlan extends CallParams {
  readonly kind: 'stream' | 'bidi';
  readonly handler: StreamHandler;
}

/** A gRPC call that cannot be served. `block` is the encoded header block of its Trailers-Only response. */
export interface ErrorPlan {
  readonly kind: 'error';
  readonly text: string;
  readonly block: Uint8Array;
}

/** The request gets a plain HTTP response. */
export interface NonGrpcPlan {
  readonly kind: 'non-grpc';
  readonly httpStatus: number;
  readonly text: string;
}

/** How much of a header value an error message quotes. Real method names are shorter. */
const QUOTED_LENGTH_MAX = 100;
/** Replaces a `grpc-timeout` of zero, because a `timeoutMs` of 0 means no timeout. */
const TIMEOUT_MS_MIN = 1e-6;

export function planCall(head: RequestHead, methods: RpcMethods): CallPlan {
  let contentType = '';
  let timeout = '';
  let perTryMs = 0;
  let encoding = 'identity';
  let requestId = '';
  for (const { name, value } of head.fields) {
    if (name === 'content-type') contentType = value;
    else if (name === 'grpc-timeout') timeout = value;
    else if (name === 'x-envoy-expected-rq-timeout-ms') perTryMs = Number(value);
    else if (name === 'grpc-encoding') encoding = value;
    else if (name === REQUEST_ID_HEADER) requestId = joinValues(requestId, value);
  }
  if (!isGrpc(contentType))
    return createNonGrpcPlan(415, 'content-type must be application/grpc\n');
  if (head.method !== 'POST') return createNonGrpcPlan(405, 'the method must be POST\n');
  const parsedMs = timeout === '' ? 0 : parseGrpcTimeout(timeout);
  if (parsedMs < 0) {
    return createErrorPlan(
      GrpcStatus.INTERNAL,
      `malformed grpc-timeout: ${truncateValue(timeout)}`,
    );
  }
  if (encoding !== 'identity' && encoding !== 'gzip') {
    const text = `grpc-encoding ${truncateValue(encoding)} is not supported`;
    return {
      kind: 'error',
      text,
      block: encodeUnsupportedEncoding(GrpcStatus.UNIMPLEMENTED, text),
    };
  }
  const timeoutMs = timeout === '' ? 0 : Math.max(parsedMs, TIMEOUT_MS_MIN);
  const params = {
    path: head.path,
    requestId: parseRequestId(requestId),
    timeoutMs,
    attemptTimeoutMs: perTryMs > 0 ? Math.min(perTryMs, timeoutMs || perTryMs) : timeoutMs,
    isGzip: encoding === 'gzip',
  };
  return routeCall(params, methods);
}

function routeCall(params: CallParams, methods: RpcMethods): CallPlan {
  const unary = methods.unary.get(params.path);
  if (unary !== undefined) {
    const tooLarge = methods.tooLarge?.get(params.path) ?? null;
    return { kind: 'unary', handler: unary, tooLarge, ...params };
  }
  const streaming = methods.serverStreaming.get(params.path);
  if (streaming !== undefined) return { kind: 'stream', handler: streaming, ...params };
  const bidi = methods.bidiStreaming?.get(params.path);
  if (bidi !== undefined) return { kind: 'bidi', handler: bidi, ...params };
  return createErrorPlan(GrpcStatus.UNIMPLEMENTED, `unknown method ${truncateValue(params.path)}`);
}

/** Combines repeated fields into one list (RFC 9110, 5.3). */
function joinValues(previous: string, value: string): string {
  return previous === '' ? value : `${previous}, ${value}`;
}

/** Truncates client input for an error message, because the message stays in memory as long as its plan is cached. */
function truncateValue(text: string): string {
  return text.slice(0, QUOTED_LENGTH_MAX);
}

/** Matches `application/grpc`, with an optional subtype or parameters. */
function isGrpc(contentType: string): boolean {
  return /^application\/grpc(?:$|[+;])/.test(contentType);
}

function createNonGrpcPlan(httpStatus: number, text: string): NonGrpcPlan {
  return { kind: 'non-grpc', httpStatus, text };
}

function createErrorPlan(status: GrpcStatus, text: string): ErrorPlan {
  return { kind: 'error', text, block: encodeTrailersOnly(status, text) };
}

/** The `grpc-timeout` header: up to 8 digits and a unit. */
const TIMEOUT = /^([0-9]{1,8})([HMSmun])$/;

const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** Returns milliseconds, possibly fractional, or -1 if the value is invalid. */
function parseGrpcTimeout(text: string): number {
  const match = TIMEOUT.exec(text);
  return match === null ? -1 : Number(match[1]) * (UNIT_MS[match[2] as string] as number);
}
