/**
 * Spaces out the logins to a server that refuses them. Google throttles IAM logins, and Weir's reconnects and topology
 * polls would otherwise try several per second. Only an error reply counts, so an outage delays no login.
 */
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';

const FIRST_DELAY_MS: DurationMs = 500;
const DELAY_MS_MAX: DurationMs = 5000;
/** More than the nodes of the largest cluster. */
const SERVERS_MAX = 1024;

export class LoginBackoff {
  /** Has only the servers that refused their last login. */
  readonly #servers = new Map<string, { delayMs: DurationMs; refusedAt: MonotonicMs }>();

  /** `random` is from 0 to 1. It keeps replicas that started together from retrying together. */
  getWaitMs(server: string, now: MonotonicMs, random: number): DurationMs {
    const last = this.#servers.get(server);
    if (last === undefined) return 0;
    return Math.max(0, last.refusedAt + last.delayMs * (1 - random / 2) - now);
  }

  recordRefusal(server: string, now: MonotonicMs): void {
    const last = this.#servers.get(server);
    if (last === undefined && this.#servers.size >= SERVERS_MAX) this.#servers.clear();
    const delayMs = last === undefined ? FIRST_DELAY_MS : Math.min(2 * last.delayMs, DELAY_MS_MAX);
    this.#servers.set(server, { delayMs, refusedAt: now });
  }

  recordSuccess(server: string): void {
    this.#servers.delete(server);
  }
}
