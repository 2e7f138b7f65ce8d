/**
 * Detects a Redis setting that has never worked. The health checks then fail, which stops a rollout before its replicas
 * replace working ones and count alone. A setting has worked once Redis has accepted a write of a counter, and no server
 * refuses one. After that, every failure is an outage, which the failure modes handle.
 */
import type { KeyFormat } from '../../core/rules/key-format.ts';
import type { DurationMs } from '../../core/time.ts';
import { ConnectionReporter } from '../../counters/redis/connection/connection-reporter.ts';
import { loadCredentials } from '../../counters/redis/connection/redis-login.ts';
import { OTHER_NODE } from '../../counters/redis/error-counts.ts';
import type { RedisErrorRow } from '../../counters/redis/redis-error-rows.ts';
import { classifyFailure } from '../../counters/redis/redis-errors.ts';
import type { RedisEvent } from '../../counters/redis/redis-options.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import { pause } from '../../runtime/waits.ts';
import { toRedisAccess } from '../../settings/redis-address.ts';
import type { RedisSettings } from '../../settings/settings.ts';
import { toPerSecondAdvice } from '../monitoring/event-logs.ts';
import type { RedisBackend } from '../stores/redis-nodes.ts';
import { sendTestWrites } from '../stores/test-writes.ts';

/** The error classes that mean a wrong setting. Any other error can be a passing state of Redis. */
const WRONG_SETTINGS: ReadonlySet<string> = new Set([
  'noauth',
  'wrongpass',
  'noperm',
  'protected_mode',
  'auth_file',
  'aws_credentials',
  'gcp_credentials',
  'gcp_login',
  'tls',
  'no_database',
  'unknown_command',
  'unexpected',
  'protocol',
  'no_cluster',
  'crossslot',
  'is_sentinel',
  'unknown_primary',
]);
/** These mean a wrong REDIS_URL only if it names the server. With Sentinel or a cluster, they mean a failover. */
const WRONG_SERVERS: ReadonlySet<string> = new Set(['readonly', 'moved', 'ask']);
/** Only a primary rejects a write with these, so a later READONLY means a failover. */
const PRIMARY_FAULTS: ReadonlySet<string> = new Set(['oom', 'misconf', 'noreplicas']);

const RETRY_INTERVAL_MS: DurationMs = 500;
const FIRST_WRITES_MAX = 5;
/** The source of a refusal that concerns the connection to Redis, and no particular primary or key. */
const CONNECTION = '';
const NO_AWS_CREDENTIALS =
  'This replica has no AWS credentials for Redis (aws_credentials). The log names the failed lookup.';
const NO_GOOGLE_CREDENTIALS =
  'This replica has no Google credentials for Redis (gcp_credentials). The log names the failed lookup.';
/** These error classes concern the replica, and no particular server. */
const MISSING_CREDENTIALS: ReadonlySet<string> = new Set(['aws_credentials', 'gcp_credentials']);

export interface RefusalOptions {
  readonly redis: RedisSettings;
  readonly keyFormat: KeyFormat;
  readonly counters: { readonly keyPrefix: string };
  readonly isPerSecond: boolean;
  readonly log: (event: RedisEvent) => void;
  readonly onRefusalChange: () => void;
}

export class StartupRefusal {
  readonly #options: RefusalOptions;
  /** Aborted once the settings have worked, or by `stop`. */
  readonly #done = new AbortController();
  /** The current refusals by source: CONNECTION, a cluster node's address, or the number of a test key. */
  readonly #reasons = new Map<string, string>();
  /** The refusal while IAM authentication has no credentials. */
  readonly #noCredentials: string;
  #hasWritten = false;
  #hasReachedPrimary = false;

  constructor(options: RefusalOptions) {
    this.#options = options;
    this.#noCredentials = options.redis.iam === 'gcp' ? NO_GOOGLE_CREDENTIALS : NO_AWS_CREDENTIALS;
  }

  /** An outage does not end a refusal, so that it cannot let the rollout continue. */
  get reason(): string | null {
    return this.#reasons.values().next().value ?? null;
  }

  /** Resolves after the first write, whatever its result. Further writes follow until the settings have worked. */
  async start(backend: RedisBackend, rules: Pick<RuleSource, 'current'>): Promise<void> {
    if (this.#options.redis.iam !== null)
      this.#setReason(CONNECTION, this.reason ?? this.#noCredentials);
    const startMs = monotonicNow();
    for (let attempt = 0; attempt < FIRST_WRITES_MAX; attempt++) {
      const classes = await this.#write(backend, rules);
      // Redis disconnects a proxy that has not logged in, and the proxy may report that instead of the reason.
      const isUnexplained = classes.includes('behind_proxy') && this.reason === null;
      if (!isUnexplained || monotonicNow() - startMs > RETRY_INTERVAL_MS) break;
    }
    void this.#retry(backend, rules);
  }

  stop(): void {
    this.#done.abort();
  }

  observe({ row, text, address }: Pick<RedisEvent, 'row' | 'text' | 'address'>): void {
    const source =
      this.#options.redis.target.kind === 'cluster' && !MISSING_CREDENTIALS.has(row?.name ?? '')
        ? address
        : CONNECTION;
    if (row !== undefined && this.#isWrongSetting(row))
      this.#setReason(source, this.#describe(row, text));
  }

  async #retry(backend: RedisBackend, rules: Pick<RuleSource, 'current'>): Promise<void> {
    const { signal } = this.#done;
    const lacksCredentials = (): boolean => this.#reasons.get(CONNECTION) === this.#noCredentials;
    while (!signal.aborted && (!this.#hasWritten || this.reason !== null)) {
      const hasNewCredentials = lacksCredentials() && (await this.#lookUp(backend));
      // The pause also gives Redis time to refuse the new credentials.
      await pause(RETRY_INTERVAL_MS, signal);
      await this.#write(backend, rules);
      if (hasNewCredentials && lacksCredentials()) this.#setReason(CONNECTION, null);
    }
    this.stop();
  }

  /** A connection looks up credentials only after it has reached Redis, so it cannot tell during an outage. */
  async #lookUp({ errors }: RedisBackend): Promise<boolean> {
    const { redis, log } = this.#options;
    try {
      await loadCredentials(toRedisAccess(redis));
      return true;
    } catch (error) {
      const reporter = new ConnectionReporter({ errors, monotonic: monotonicNow, onEvent: log });
      reporter.reportError(error as Error, { node: OTHER_NODE, command: 'connect' });
      return false;
    }
  }

  /** Returns the error classes of the keys that failed. */
  async #write(backend: RedisBackend, rules: Pick<RuleSource, 'current'>): Promise<string[]> {
    if (!backend.store.isHealthy || this.#done.signal.aborted) return [];
    const writes = await sendTestWrites(backend, rules, this.#options.keyFormat);
    const groups = [...writes.values()];
    const failures = groups.flatMap(({ failure }) => failure ?? []);
    const classes = failures.map((failure) => classifyFailure(failure).name);
    if (classes.some((name) => PRIMARY_FAULTS.has(name))) this.#hasReachedPrimary = true;
    this.#hasWritten ||= failures.length < groups.length;
    const admitted = new Set<string>();
    for (const [source, { failure }] of writes) {
      if (failure !== null && this.#isWrongSetting(classifyFailure(failure)))
        this.#setReason(source, this.#describe(classifyFailure(failure), failure.text));
      // Another error reply, as from a full Redis, also shows that an earlier refusal is over.
      else if (failure === null || failure.code === 'refused') admitted.add(source);
    }
    // The other sources are the connection, and cluster nodes that hold no counters.
    for (const source of this.#reasons.keys())
      if (admitted.has(source) || (admitted.size > 0 && !writes.has(source)))
        this.#setReason(source, null);
    return classes;
  }

  #isWrongSetting({ name }: RedisErrorRow): boolean {
    if (name === 'readonly' && this.#hasReachedPrimary) return false;
    const { kind } = this.#options.redis.target;
    const isDiscovered = kind === 'sentinel' || kind === 'cluster';
    return WRONG_SETTINGS.has(name) || (WRONG_SERVERS.has(name) && !isDiscovered);
  }

  /** Omits the error's text, which can quote the password, because the health checks need no authentication. */
  #describe({ name, advice }: RedisErrorRow, text: string): string {
    if (MISSING_CREDENTIALS.has(name)) return this.#noCredentials;
    const { isPerSecond, counters } = this.#options;
    const fix = isPerSecond ? toPerSecondAdvice(advice) : advice;
    const detail = name === 'noperm' ? ` ${describePermission(text, counters.keyPrefix)}` : '';
    return `Redis has refused this replica since it started (${name}). ${fix}${detail}`;
  }

  #setReason(source: string, reason: string | null): void {
    if (this.#done.signal.aborted) return;
    if (reason === null) this.#reasons.delete(source);
    else this.#reasons.set(source, reason);
    this.#options.onRefusalChange();
  }
}

/** Redis up to 7.0 does not always name a command that it denied inside a script. */
function describePermission(text: string, keyPrefix: string): string {
  const [, command] = /'([\w|]+)' command/.exec(text) ?? [];
  if (command !== undefined) return `Grant +${command}.`;
  return /\bkeys?\b/.test(text) ? `Grant ~${keyPrefix}*.` : 'ACL LOG in Redis names the command.';
}
