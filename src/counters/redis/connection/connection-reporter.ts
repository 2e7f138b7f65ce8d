/**
 * Counts a connection's errors and emits events for the log. An outage is reported when it starts, then at growing
 * intervals, and when it ends.
 */

import { getErrorStack } from '../../../core/error-text.ts';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import type { RedisErrorRow } from '../redis-error-rows.ts';
import {
  classifyConnectionError,
  classifyReplyError,
  classifySentinelError,
  isReplyError,
} from '../redis-errors.ts';
import type { RedisEvent, ResolvedRedisOptions } from '../redis-options.ts';

/** After a connection has lasted this long, its loss is reported as a new outage. */
const STABLE_MS: DurationMs = 10_000;

export interface ErrorContext {
  readonly node: string;
  readonly command: string;
}

export class ConnectionReporter {
  readonly #options: Pick<ResolvedRedisOptions, 'errors' | 'monotonic' | 'onEvent'>;
  #isReady = false;
  #hasBeenReady = false;
  /** When the connection last became ready or was lost. */
  #changedAt: MonotonicMs;
  /** True if an event has reported the current outage. */
  #isOutageReported = false;

  constructor(options: Pick<ResolvedRedisOptions, 'errors' | 'monotonic' | 'onEvent'>) {
    this.#options = options;
    this.#changedAt = options.monotonic();
  }

  reportReady(node: string): void {
    const now = this.#options.monotonic();
    const outageMs = this.#isOutageReported ? now - this.#changedAt : 0;
    const isRepeated = this.#hasBeenReady && !this.#isOutageReported;
    this.#isReady = true;
    this.#hasBeenReady = true;
    this.#changedAt = now;
    this.#isOutageReported = false;
    this.#emit({ kind: 'ready', address: node, text: 'connected', outageMs, isRepeated });
  }

  /** Returns true if the connection had been stable. */
  reportLost(kind: 'lost' | 'moved', node: string, text: string): boolean {
    const { errors, monotonic } = this.#options;
    const now = monotonic();
    const wasStable = now - this.#changedAt >= STABLE_MS;
    if (wasStable) errors.resetThrottling(node);
    this.#isReady = false;
    this.#changedAt = now;
    this.#isOutageReported = errors.throttle(kind, node, text, now) !== null;
    this.#emit({ kind, address: node, text, isRepeated: !this.#isOutageReported });
    return wasStable;
  }

  /** Reports a connection error or an error reply, and returns its message. */
  reportError(error: Error, context: ErrorContext): string {
    const classify = context.command === 'sentinel' ? classifySentinelError : classifyReplyError;
    const row = isReplyError(error) ? classify(error.message) : classifyConnectionError(error);
    const text = formatError(error);
    this.reportClassified(row, text, context);
    return text;
  }

  reportClassified(row: RedisErrorRow, text: string, { node, command }: ErrorContext): void {
    const { errors, monotonic } = this.#options;
    const line = errors.record({ class: row.name, node, command }, text, monotonic());
    if (line === null) return;
    if (!this.#isReady) this.#isOutageReported = true;
    this.#emit({ kind: 'error', address: node, text, row, command, ...line });
  }

  /** Reports an exception that no caller can catch. It comes from Weir's own code or from a listener. */
  reportBug(error: unknown, node: string): void {
    this.#emit({ kind: 'error', address: node, text: `internal error: ${getErrorStack(error)}` });
  }

  #emit(event: RedisEvent): void {
    try {
      this.#options.onEvent(event);
    } catch {
      // A logging failure has nowhere to be reported, and must not crash the process.
    }
  }
}

/** Node.js appends this hint to an unknown-CA error. It doesn't apply to Weir, so it is removed. */
const NODEJS_CA_HINT = /; if the root CA is installed locally, .*$/;

/** A host with several addresses fails with an AggregateError that has no message of its own. */
function formatError(error: Error): string {
  const errors = error instanceof AggregateError ? error.errors : [];
  const text = error.message || errors.map(String).join('; ') || error.name;
  return text.replace(NODEJS_CA_HINT, '');
}
