/** The events that the RPC handlers report. `src/telemetry` implements the observer. */
import type { UnknownFieldObserver } from '../rls/decode-request.ts';

/** The unary methods whose calls are counted. */
export type RpcMethodName = 'ShouldRateLimit' | 'Check';

/**
 * The outcome of a ShouldRateLimit call. These values are metric labels.
 *
 * - `shadowed`: allowed only because of shadow mode.
 * - `store_error`: no decision, because the store was unavailable and the failure mode is `error`.
 * - `internal_error`: no decision, because of a bug, overload, or rules that are not loaded.
 * - `refused`: no decision, because the request was invalid.
 */
export const RESPONSE_KINDS = [
  'ok',
  'over_limit',
  'shadowed',
  'store_error',
  'internal_error',
  'refused',
] as const;
export type ResponseKind = (typeof RESPONSE_KINDS)[number];

export interface RpcObserver extends UnknownFieldObserver {
  /**
   * Called once per gRPC or JSON response, or once for `times` identical responses. `isDegraded` means that a failure
   * mode decided at least one descriptor. A decision forced by an operator's override is not degraded.
   */
  responseSent(kind: ResponseKind, isDegraded: boolean, times?: number): void;
  /** Reports the latency of a `/json` request. gRPC calls use `requestFinished`. */
  jsonFinished(durationMs: number): void;
  /** Counts an invalid request or an internal failure in the metric `call.should_rate_limit.service_error`. */
  serviceError(): void;
  /** Counts a request that got OVER_LIMIT because it was too large to read. */
  requestTooLarge(): void;
  /** Counts a request that failed because of the store: `call.should_rate_limit.redis_error`. */
  storeError(): void;
  /** Called when a ShouldRateLimit call arrives. `requestFinished` follows. */
  requestStarted(times?: number): void;
  /**
   * Called when a call ends, with a decision or an error. Feeds `ratelimit_service_total_requests` and
   * `ratelimit_service_response_time`.
   */
  requestFinished(method: RpcMethodName, durationMs: number, times?: number): void;
  /** Counts a ShouldRateLimit call that ended after its caller's deadline. */
  deadlineMissed(): void;
  /** Logs a bug that prevented a response. */
  internalError(error: unknown): void;
}
