/** The failures that RedisCounterStore produces itself, as opposed to errors from Redis. */
import { AUTO_TIMEOUT_MS_MAX } from '../../core/call-timeout.ts';
import { getErrorMessage } from '../../core/error-text.ts';
import type { StoreFailure } from '../../limiter/counter-store.ts';
import { formatRedisAddress, type ResolvedRedisOptions } from './redis-options.ts';

export interface StoreFailures {
  /** There is no connection, or it was lost with the call in flight. */
  readonly unavailable: StoreFailure;
  /** Like `unavailable`, but a stable connection ended only a moment ago. */
  readonly justDisconnected: StoreFailure;
  /** Redis did not reply within the store's timeout. */
  readonly timedOut: StoreFailure;
  /** The caller's deadline passed. It was far shorter than the store's timeout, so Redis may be healthy. */
  readonly shortDeadline: StoreFailure;
  /** The call reached Redis after its deadline and charged nothing. */
  readonly late: StoreFailure;
  /** The queue has reached its maximum number of charge groups (requests). */
  readonly overloaded: StoreFailure;
  /** The queued counter keys have reached their maximum total length. */
  readonly tooLong: StoreFailure;
}

export function createStoreFailures(
  { address, timeoutMs, isAutoTimeout, groupsQueuedMax }: ResolvedRedisOptions,
  charactersQueuedMax: number,
): StoreFailures {
  const server = `redis ${formatRedisAddress(address)}`;
  const unavailable = { code: 'unavailable', text: `${server}: no connection` } as const;
  // A call can fail before a longer timeout has passed, so the message omits that duration.
  const isExact = !isAutoTimeout && timeoutMs <= AUTO_TIMEOUT_MS_MAX;
  return {
    unavailable,
    justDisconnected: { ...unavailable, isTransient: true },
    timedOut: {
      code: 'timeout',
      text: `${server}: no reply in ${isExact ? `${timeoutMs} ms` : 'time'}`,
    },
    shortDeadline: {
      code: 'timeout',
      text: `${server}: no reply before the caller's deadline`,
      isCallerDeadline: true,
    },
    late: { code: 'timeout', text: `${server}: the call arrived after its deadline` },
    overloaded: {
      code: 'overloaded',
      text: `redis: the queue is full (${groupsQueuedMax} requests)`,
    },
    tooLong: {
      code: 'overloaded',
      text: `redis: the queue is full (${charactersQueuedMax} characters of keys)`,
    },
  };
}

export function createTooLargeFailure(charges: number): StoreFailure {
  const text = `redis: the request has ${charges} limits, too many for one call`;
  return { code: 'overloaded', text };
}

export function createNotSentFailure(error: unknown): StoreFailure {
  const text = getErrorMessage(error);
  return { code: 'overloaded', text: `redis: not sent: ${text}` };
}
