/**
 * `/json`: ShouldRateLimit in the protobuf JSON format.
 *
 * The body is converted to binary protobuf and passed to the gRPC handler, so `/json` and gRPC always decide alike.
 * Like envoyproxy/ratelimit, the endpoint returns 429 for OVER_LIMIT and 400 for errors, including store failures.
 */
import { fromBinary, fromJsonString, toBinary, toJsonString } from '@bufbuild/protobuf';
import { Code } from '../../core/verdict/response.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { RateLimitDescriptor } from '../../gen/envoy/extensions/common/ratelimit/v3/ratelimit_pb.ts';
import {
  RateLimitRequestSchema,
  RateLimitResponseSchema,
} from '../../gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { GrpcStatus, type UnaryHandler } from '../rpc-server.ts';
import type { CallTimer } from './call-timer.ts';
import { checkJsonCounts } from './count-guard.ts';
import { parseRequestJson, TooManyValuesError } from './json-shape.ts';
import type { RpcObserver } from './rpc-observer.ts';
import { createRateLimitHandler, type RateLimitHandlerOptions } from './should-rate-limit.ts';

export interface JsonResponse {
  readonly status: 200 | 400 | 403 | 429 | 500;
  readonly contentType: string;
  readonly body: string;
  /** Why the request failed; null if the response is a decision. */
  readonly reason: string | null;
}

const TEXT_TYPE = 'text/plain; charset=utf-8';

/** The maximum length of an error reason, which may quote the request body. */
const REASON_LENGTH_MAX = 300;

export interface JsonEndpointOptions extends RateLimitHandlerOptions {
  /** JSON_REFUNDS_AND_LIMITS: whether descriptors may set `is_negative_hits` or `limit`. Defaults to true. */
  readonly allowsRefundsAndLimits?: boolean;
}

/** Replaces the gRPC handler's timer. `observer.jsonFinished` reports the latency, even for unparsable bodies. */
const NOOP_TIMER: CallTimer = { onStart: () => {}, onFinish: () => {} };

export function createJsonEndpoint(
  options: JsonEndpointOptions,
): (body: string) => Promise<JsonResponse> {
  // A `/json` client sees its errors, so they are not logged. gRPC errors are logged because Envoy fails open silently.
  const handler = createRateLimitHandler({ ...options, logFailure: () => {} }, NOOP_TIMER);
  return async (body) => {
    const startMs = performance.now();
    const response = await handleBody(body, handler, options);
    options.observer.jsonFinished(performance.now() - startMs);
    return response;
  };
}

function handleBody(
  body: string,
  handler: UnaryHandler,
  { bounds, observer, allowsRefundsAndLimits = true }: JsonEndpointOptions,
): JsonResponse | Promise<JsonResponse> {
  let bytes: Uint8Array;
  try {
    const countError = checkJsonCounts(parseRequestJson(body, bounds), bounds);
    if (countError !== null)
      return recordInvalidRequest(buildBadRequest(countError.text), observer);
    // JSON.parse keeps the last of two equal keys. fromJsonString rejects them, as envoyproxy/ratelimit does.
    const request = fromJsonString(RateLimitRequestSchema, body);
    if (!allowsRefundsAndLimits && request.descriptors.some(hasRefundOrLimit)) {
      return recordInvalidRequest(FORBIDDEN, observer);
    }
    bytes = toBinary(RateLimitRequestSchema, request);
  } catch (error) {
    if (error instanceof TooManyValuesError)
      return recordInvalidRequest(buildBadRequest(error.message), observer);
    observer.responseSent('refused', false);
    return buildBadRequest((error as Error).message);
  }
  return new Promise((resolve) => {
    handler(bytes, {
      deadlineMs: 0,
      requestId: '',
      arrivedMs: 0,
      reply: (message) => resolve(toJsonResponse(message)),
      fail: (status, text) =>
        resolve(status === GrpcStatus.INTERNAL ? buildServerError(text) : buildBadRequest(text)),
    });
  });
}

/** A refund restores used quota, and a limit in the request replaces the configured one. */
function hasRefundOrLimit({ isNegativeHits, limit }: RateLimitDescriptor): boolean {
  return isNegativeHits || limit !== undefined;
}

const FORBIDDEN: JsonResponse = {
  status: 403,
  contentType: TEXT_TYPE,
  body: 'Forbidden\n',
  reason: 'is_negative_hits and limit are not allowed because JSON_REFUNDS_AND_LIMITS=false',
};

function toJsonResponse(bytes: Uint8Array): JsonResponse {
  const message = fromBinary(RateLimitResponseSchema, bytes);
  // The JSON must match envoyproxy/ratelimit, which lacks this field. A false value is omitted from the JSON.
  for (const status of message.statuses) status.shadowOverLimit = false;
  return {
    status: toHttpStatus(message.overallCode),
    contentType: 'application/json',
    body: toJsonString(RateLimitResponseSchema, message),
    reason: null,
  };
}

function toHttpStatus(code: number): 200 | 429 | 500 {
  if (code === Code.OK) return 200;
  return code === Code.OVER_LIMIT ? 429 : 500;
}

function recordInvalidRequest(response: JsonResponse, observer: RpcObserver): JsonResponse {
  observer.serviceError();
  observer.responseSent('refused', false);
  return response;
}

/** The first line matches the body that envoyproxy/ratelimit returns. The second line adds the reason. */
function buildBadRequest(reason: string): JsonResponse {
  const visibleReason = escapeInvisible(reason.slice(0, REASON_LENGTH_MAX));
  return { status: 400, contentType: TEXT_TYPE, body: `Bad Request\n${visibleReason}\n`, reason };
}

function buildServerError(reason: string): JsonResponse {
  return { status: 500, contentType: TEXT_TYPE, body: 'Internal Server Error\n', reason };
}
