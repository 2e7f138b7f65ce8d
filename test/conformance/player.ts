/** Plays the steps of a recorded case against a running service. */
import { isDeepStrictEqual } from 'node:util';
import type { JsonValue } from '@bufbuild/protobuf';
import { Redis } from 'ioredis';
import { pause, until } from '../support/child.ts';
import type { RlsClient } from '../support/clients/rls-client.ts';
import type { RedisServer } from '../support/redis/redis-server.ts';
import type { BaseService } from '../support/service.ts';
import {
  type Case,
  expectedOutcome,
  type HttpStep,
  normalizeOutcome,
  requestJson,
  type Step,
} from './recording.ts';
import { describeTtl, findWindow } from './window-check.ts';

/** How long a counter may take to show in the metrics. */
const METRICS_MS_MAX = 20_000;
/** How long health may take to follow a Redis that hangs. */
const HEALTH_MS_MAX = 20_000;
/** The metric families that a recorded metrics step looks at. */
const RECORDED_METRICS =
  /^ratelimit_service_(rate_limit|should_rate_limit_error|config_load|total_requests|call_)/;

export interface PlayerContext {
  readonly service: BaseService;
  readonly client: RlsClient;
  readonly env: Readonly<Record<string, string>>;
  /** The case's dedicated Redis, or null if it uses the shared one. */
  readonly redis: RedisServer | null;
  readonly redisPort: number | undefined;
}

type Mismatch = { readonly input: unknown; readonly expected: JsonValue; readonly got: JsonValue };

export class Player {
  readonly #case: Case;
  readonly #context: PlayerContext;
  /** The number of config loads before the last write, or null if nothing was written. */
  #loadsBefore: number | null = null;
  /** True once Redis has been suspended, after which health checks may lag. */
  #isUnsettled = false;

  constructor(recorded: Case, context: PlayerContext) {
    this.#case = recorded;
    this.#context = context;
  }

  async play(step: Step): Promise<Mismatch | null> {
    if (step.expect === undefined) {
      await this.#act(step);
      return null;
    }
    const expected = expectedOutcome(step.expect);
    const got = await this.#query(step, expected);
    if (isDeepStrictEqual(got, expected)) return null;
    const { expect: _expected, ...input } = step;
    return { input, expected, got };
  }

  async #act({ write, waitMs, redis, redisSignal, poke, times = 0 }: Step): Promise<void> {
    if (write !== undefined) await this.#write(write);
    else if (waitMs !== undefined) await this.#waitForReload(waitMs);
    else if (redis !== undefined) await this.#commands(redis);
    else if (redisSignal !== undefined) this.#signal(redisSignal);
    if (poke === undefined) return;
    for (let time = 0; time < times; time += 1) {
      await this.#context.client.shouldRateLimit(requestJson(poke));
    }
  }

  async #write(files: NonNullable<Step['write']>): Promise<void> {
    const isLimitsFile = Object.keys(files).some((file) => !file.startsWith('..'));
    if (isLimitsFile) this.#loadsBefore = await this.#countLoads();
    for (const [file, text] of Object.entries(files)) this.#context.service.write(file, text);
  }

  #signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#isUnsettled = true;
    if (signal === 'SIGSTOP') this.#context.redis?.freeze();
    else this.#context.redis?.thaw();
  }

  async #query(step: Step, expected: JsonValue): Promise<JsonValue> {
    const { request, http, metrics, counters } = step;
    if (step.start !== undefined) return { starts: true };
    if (request !== undefined) {
      const sentAt = Date.now() / 1000;
      const outcome = await this.#context.client.shouldRateLimit(requestJson(request));
      const { env } = this.#context;
      const resetHeaders = {
        responseHeadersToAdd: env['LIMIT_RESET_HEADER'] ?? 'RateLimit-Reset',
        requestHeadersToAdd: env['LIMIT_REQUEST_RESET_HEADER'] ?? 'RateLimit-Reset',
      };
      return normalizeOutcome(outcome, { sentAt, cuts: this.#case.windows, resetHeaders });
    }
    if (http !== undefined) return this.#http(http, expected);
    if (metrics !== undefined) return this.#metrics(metrics, expected);
    if (counters !== undefined) return this.#counters(counters);
    const dump = await this.#context.service.get('debug', '/rlconfig');
    return dump.split('\n').filter(Boolean).toSorted();
  }

  async #http(step: HttpStep, expected: JsonValue): Promise<JsonValue> {
    let last: JsonValue = null;
    const read = async (): Promise<JsonValue> => {
      last = await this.#httpOnce(step);
      return last;
    };
    // A case that suspends Redis has a short REDIS_TIMEOUT, so a stall can fail a health check even before that.
    const suspendsRedis = this.#case.steps.some(({ redisSignal }) => redisSignal !== undefined);
    const mayLag = this.#isUnsettled || (suspendsRedis && step.method === 'GET');
    if (!mayLag) return read();
    await until(read, (got) => isDeepStrictEqual(got, expected), HEALTH_MS_MAX).catch(() => {});
    return last;
  }

  async #httpOnce({ path = '/json', method = 'POST', body }: HttpStep): Promise<JsonValue> {
    const url = `http://127.0.0.1:${this.#context.service.ports.http}${path}`;
    const response = await fetch(url, body === undefined ? { method } : { method, body });
    const text = (await response.text()).replace(
      /"durationUntilReset":\s*"\d+s"/g,
      '"durationUntilReset":"Ns"',
    );
    return {
      status: response.status,
      type: text === '' ? null : response.headers.get('content-type'),
      body: text.replace(/\s+/g, ''),
    };
  }

  /** Polls until the samples match, and returns the last ones on timeout. */
  async #metrics(prefixes: readonly string[], expected: JsonValue): Promise<JsonValue> {
    let lines: string[] = [];
    const read = async (): Promise<string[]> => {
      const text = await this.#context.service.get('metrics', '/metrics');
      lines = text
        .split('\n')
        .filter((line) => RECORDED_METRICS.test(line) && prefixes.some((p) => line.startsWith(p)))
        .toSorted();
      return lines;
    };
    await until(read, (seen) => isDeepStrictEqual(seen, expected), METRICS_MS_MAX).catch(() => {});
    return lines;
  }

  /** Strips the case's key prefix, and replaces window starts and TTLs with placeholders. */
  async #counters(unit: string): Promise<JsonValue> {
    const prefix = this.#context.env['CACHE_KEY_PREFIX'] ?? '';
    const redis = this.#redis();
    const now = Date.now() / 1000;
    const { windows } = this.#case;
    const { start } = findWindow(unit, now, windows);
    const keys = (await redis.keys('*')).filter(
      (key) => key.startsWith(prefix) && /_\d+$/.test(key) && !key.includes('weir:ready'),
    );
    const found = keys.toSorted().map(async (key) => ({
      key: key.slice(prefix.length).replace(new RegExp(`_${start}$`), `_<start of ${unit}>`),
      value: await redis.get(key),
      ttl: describeTtl(await redis.ttl(key), unit, now, windows),
    }));
    const counters = await Promise.all(found);
    redis.disconnect();
    return counters;
  }

  async #commands(commands: readonly (readonly string[])[]): Promise<void> {
    const redis = this.#redis();
    for (const [name = '', ...args] of commands) await redis.call(name, args);
    redis.disconnect();
  }

  #redis(): Redis {
    const login = this.#case.redisPassword?.split(':') ?? [];
    const [password, username] = login.toReversed();
    return new Redis(this.#context.redisPort as number, {
      retryStrategy: () => null,
      ...(password !== undefined && { password }),
      ...(username !== undefined && { username }),
    });
  }

  /** Waits for a written file to be loaded or rejected. Without a write, waits for the recorded time. */
  async #waitForReload(waitMs: number): Promise<void> {
    const before = this.#loadsBefore;
    this.#loadsBefore = null;
    if (before === null) return pause(waitMs);
    await until(
      () => this.#countLoads(),
      (loads) => loads > before,
    );
  }

  async #countLoads(): Promise<number> {
    const { service } = this.#context;
    const success = await service.metric('ratelimit_service_config_load_success');
    return success + (await service.metric('ratelimit_service_config_load_error'));
  }
}
