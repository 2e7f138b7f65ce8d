/** Two replicas and their Redis servers on one simulated clock, and the disruptions that they can suffer. */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import {
  startFakeClockCluster,
  startFakeClockRedis,
} from '../../support/redis/fake-clock-redis.ts';
import { until } from '../../support/waiting.ts';
import { installClock } from './clock.ts';
import { type Replica, startInProcess, startWithWorkers } from './replicas.ts';
import { formatLimitsFile, type Rule } from './rules.ts';

export interface Setup {
  readonly name: string;
  readonly redis: 'single' | 'per-second' | 'cluster';
  readonly isAllOrNothing: boolean;
  readonly env: Readonly<Record<string, string>> & { readonly LOCAL_LIMITER_REPLICAS: string };
}

/** Enough keys to reach every Redis server through every worker. */
const PROBES = 8;
const FAILURE_SERIES = /^weir_(degraded_charges|redis_errors|breaker_openings)_total.*/gm;

export class Deployment {
  readonly setup: Setup;
  readonly replicas: Replica[] = [];
  now: number;
  readonly #resources = new AsyncDisposableStack();
  readonly #directory = mkdtempSync(join(tmpdir(), 'weir-disruptions-'));
  readonly #clocks: { moveTo(time: number): void }[] = [];
  /** One connection to each Redis server, which outlives outages. */
  readonly #controls: Redis[] = [];
  #version = 0;
  /** The failure metrics when the replicas last settled. */
  #settledFailures = new Set<string>();

  constructor(setup: Setup, now: number) {
    this.setup = setup;
    this.now = now;
    this.#resources.defer(() => rmSync(this.#directory, { recursive: true, force: true }));
  }

  async start(faketime: string, rules: readonly Rule[]): Promise<void> {
    const limits = join(this.#directory, 'limits');
    mkdirSync(limits);
    this.#writeLimits(rules);
    this.moveTo(this.now);
    const env = {
      ...(await this.#startRedis(faketime)),
      LIMITS_DIRECTORY: limits,
      CACHE_KEY_PREFIX: 'weir:',
      LOG_LEVEL: 'error',
      // One timeout in a million calls would fail a round.
      REDIS_TIMEOUT: '1m',
      REDIS_BREAKER_RAMP: '0',
      ...this.setup.env,
    };
    this.#resources.defer(installClock(() => this.now));
    for (const index of [0, 1]) {
      // A data directory makes each replica lease by itself, so that requests span two stores.
      const started =
        'WORKERS' in this.setup.env
          ? startWithWorkers(env, join(this.#directory, 'time'))
          : startInProcess({ ...env, QUOTA_DATA_DIR: join(this.#directory, `quota-${index}`) });
      this.replicas.push(this.#resources.use(await started));
    }
    await this.settle();
  }

  moveTo(time: number): void {
    this.now = time;
    this.#replaceFile('time', String(time));
    for (const clock of this.#clocks) clock.moveTo(time);
  }

  async reload(rules: readonly Rule[]): Promise<void> {
    this.#writeLimits(rules);
    await this.#awaitProbeLimit('file');
  }

  /** Replicas receive operators' changes in order, so an override shows that the earlier ones have arrived. */
  async awaitCommands(): Promise<void> {
    this.#version += 1;
    const limit = ['--limit', String(this.#version), '--for', '24h', '--reason', 'probe'];
    await until(
      () => this.weir(0, 'override', 'set', 'shop', 'override=0', ...limit),
      ({ code }) => code === 0,
    );
    await this.#awaitProbeLimit('override');
  }

  weir(replica: number, ...args: string[]) {
    return (this.replicas[replica] as Replica).weir(args);
  }

  /** Redis drops the replicas' connections and refuses new ones, but keeps its data. */
  async beginOutage(): Promise<void> {
    for (const control of this.#controls) {
      await control.call('ACL', 'SETUSER', 'default', 'off');
      await control.call('CLIENT', 'KILL', 'TYPE', 'normal');
    }
  }

  async endOutage(): Promise<void> {
    for (const control of this.#controls) await control.call('ACL', 'SETUSER', 'default', 'on');
    await this.settle();
  }

  /** Resolves when the replicas use Redis for everything, and Redis has applied their earlier calls. */
  async settle(): Promise<void> {
    for (const replica of this.replicas) {
      await until(
        () => this.#probe(replica, (index) => `health=${index}`),
        (responses) => responses.every(({ status }) => status === 200),
      );
      await until(
        async () =>
          (await replica.readMetrics()).match(
            /^weir_breaker_closed\S* 0$|^weir_local_ledger_counters\S* [1-9].*/gm,
          ),
        (unsettled) => unsettled === null,
      );
    }
    this.#settledFailures = await this.#readFailures();
  }

  /** Lists the failure metrics that changed since `settle`. Outside an outage, they explain a broken invariant. */
  async listNewFailures(): Promise<string[]> {
    return [...(await this.#readFailures())].filter((text) => !this.#settledFailures.has(text));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync();
  }

  async #readFailures(): Promise<Set<string>> {
    const pages = await Promise.all(this.replicas.map((replica) => replica.readMetrics()));
    return new Set(
      pages.flatMap((page, index) =>
        (page.match(FAILURE_SERIES) ?? []).map((series) => `replica ${index}: ${series}`),
      ),
    );
  }

  async #startRedis(faketime: string): Promise<Record<string, string>> {
    const start = async (): Promise<string> => {
      const redis = this.#resources.use(await startFakeClockRedis(faketime, this.now));
      this.#clocks.push(redis);
      return this.#connect(`127.0.0.1:${redis.server.port}`);
    };
    if (this.setup.redis === 'single') return { REDIS_URL: await start() };
    if (this.setup.redis === 'per-second') {
      const [REDIS_URL, REDIS_PERSECOND_URL] = [await start(), await start()];
      return {
        REDIS_URL,
        REDIS_PERSECOND: 'true',
        REDIS_PERSECOND_URL,
        REDIS_PERSECOND_TIMEOUT: '1m',
      };
    }
    const cluster = this.#resources.use(await startFakeClockCluster(faketime, this.now));
    this.#clocks.push(cluster);
    const addresses = cluster.server.nodes().map(({ address }) => this.#connect(address));
    return { REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses.join() };
  }

  #connect(address: string): string {
    const control = new Redis(address);
    this.#controls.push(control);
    this.#resources.defer(() => control.disconnect());
    return address;
  }

  #writeLimits(rules: readonly Rule[]): void {
    this.#version += 1;
    const text = formatLimitsFile(rules, this.setup.isAllOrNothing, this.#version);
    this.#replaceFile('limits/shop.yaml', text);
  }

  #replaceFile(name: string, text: string): void {
    writeFileSync(join(this.#directory, 'draft'), text);
    renameSync(join(this.#directory, 'draft'), join(this.#directory, name));
  }

  #probe(replica: Replica, formatDescriptor: (index: number) => string) {
    return Promise.all(
      Array.from({ length: PROBES }, (_, index) => replica.send([formatDescriptor(index)])),
    );
  }

  async #awaitProbeLimit(key: string): Promise<void> {
    const expected = new RegExp(`"requestsPerUnit":${this.#version}\\b`);
    for (const replica of this.replicas) {
      await until(
        () => this.#probe(replica, () => `${key}=0`),
        (responses) => responses.every(({ body }) => expected.test(body)),
      );
    }
  }
}
