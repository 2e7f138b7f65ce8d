/**
 * Detects a Redis setting that has never worked. The health checks then fail, which stops a rollout before its replicas
 * replace working ones and count alone. After one success, every failure is an outage, which the failure modes handle.
 */
import type { RedisErrorRow } from '../../counters/redis/redis-error-rows.ts';
import type { RedisEvent } from '../../counters/redis/redis-options.ts';
import { toPerSecondAdvice } from '../monitoring/event-logs.ts';
import type { RedisBackend } from '../stores/redis-nodes.ts';

/** These errors need an operator too, but they concern the state of Redis and not a setting of Weir. */
const SERVER_FAULTS: readonly string[] = ['oom', 'misconf'];

export class StartupRefusal {
  /** A refusal lasts until the first success, so that a brief outage cannot let the rollout continue. */
  readonly #refusals = new Map<RedisBackend['name'], string>();
  readonly #succeeded = new Set<RedisBackend['name']>();
  readonly #onChange: (reason: string | null) => void;

  /** `onChange` receives the reason while any Redis refuses this process, and then null. */
  constructor(onChange: (reason: string | null) => void) {
    this.#onChange = onChange;
  }

  observe(backend: RedisBackend['name'], { kind, row }: RedisEvent): void {
    if (this.#succeeded.has(backend)) return;
    if (kind === 'ready' && row === undefined) {
      this.#succeeded.add(backend);
      this.#refusals.delete(backend);
    } else if (row !== undefined && (kind === 'ready' || isRefusal(row))) {
      this.#refusals.set(backend, describeRefusal(backend, row));
    } else return;
    this.#onChange([...this.#refusals.values()].join(' ') || null);
  }
}

function isRefusal({ severity, name }: RedisErrorRow): boolean {
  return severity === 'ERROR' && !SERVER_FAULTS.includes(name);
}

/** Omits the error's text, which can quote the password, because the health checks need no authentication. */
function describeRefusal(backend: RedisBackend['name'], { name, advice }: RedisErrorRow): string {
  const fix = backend === 'per_second' ? toPerSecondAdvice(advice) : advice;
  return `Redis has refused this replica since it started (${name}). ${fix}`;
}
