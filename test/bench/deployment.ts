/** A service with its own Redis or Redis Cluster, and the rounds of load that measure their cost. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createHistogram } from 'node:perf_hooks';
import type { JsonObject } from '@bufbuild/protobuf';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { pause } from '../support/child.ts';
import { H2cConnection, type HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { LoadThread } from '../support/clients/load-thread.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { buildServerArgs, type RedisNode, startRedisNode } from '../support/redis/redis-node.ts';
import type { Service } from '../support/service.ts';
import { ClosedLoad, type ClosedLoadOptions } from './closed-load.ts';
import { JsonLoad } from './json-load.ts';
import { readCpuMs, readIoBytes, readPrivateBytes, readResidentBytes } from './process-usage.ts';
import { type Program, startProgram, withNodeOption } from './programs.ts';
import type { Figures, Load, LoadRow } from './rows.ts';
import { sumUsedQuota, type Target } from './running-peer.ts';
import { formatLimits, KEYS } from './traffic.ts';

/** Every request adds 1 to exactly one counter that matches ARGV[1], in the key format of either service. */
const SUM_COUNTERS = `local sum = 0
for _, key in ipairs(redis.call('KEYS', ARGV[1])) do sum = sum + redis.call('GET', key) end
return sum`;
/** A closed loop is a permanent overload, in which Weir would shed calls and stop waiting for Redis. */
const UNDER_OVERLOAD = { REDIS_TIMEOUT: '5s', GRPC_OVERLOAD_CONTROL: 'false' };
/** Node.js derives this heap from a memory limit of 512 MiB. It has a 4 MiB semi-space, unless Weir sets another. */
const SMALL_HEAP = '--max-heap-size=268';
/** The share of a fixed-rate round that the p99 omits, because its connections are new. */
const LEAD_RATIO = 0.1;
const LOOPBACK = '127.0.0.1';
const FILL = { connections: 4, inFlight: 32 };
export const SEQUENTIAL = { connections: 1, inFlight: 1 };

/** The same requests in the forms that the two generators take. */
export interface Requests {
  readonly json: readonly JsonObject[];
  readonly messages: readonly Uint8Array[];
  readonly headers?: HeaderBlocks | undefined;
}

/** A load that is ready to run, or has just started. */
interface Run extends Disposable {
  finish(): Promise<{ readonly sent: number; readonly p99Ms: number }>;
}

/** Rows with the same key can share a deployment. */
export function formatSetup({
  servers,
  load,
  descriptors,
  hasSmallHeap,
  limits,
  mode,
}: LoadRow): string {
  return [servers, load.kind, descriptors, hasSmallHeap, limits, mode].join();
}

export class Deployment {
  readonly #resources = new AsyncDisposableStack();
  #target!: Target;
  /** Null for a running peer. */
  #service: Service | null = null;
  /** Returns the number of requests that were counted so far. */
  #readCount!: () => Promise<number>;
  /** Empty for a running peer. */
  #redis: readonly RedisNode[] = [];
  #redisMemory: Figures = {};
  /** Fixed-rate rounds continue with the request at which the previous round ended. */
  #nextRequest = 0;

  /** Resolves when every counter exists. */
  static async start(
    program: Program | Target,
    row: LoadRow,
    requests: Requests,
  ): Promise<Deployment> {
    const deployment = new Deployment();
    try {
      if ('port' in program) {
        await deployment.#attach(program, requests);
        return deployment;
      }
      await deployment.#startRedis(row.servers);
      await deployment.#startService(program, row);
      await deployment.#fill(requests, row.descriptors);
      return deployment;
    } catch (error) {
      await deployment[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Sends one call at a time. At a low rate, V8 would need minutes to optimize the code that runs once per batch. */
  async warmUp({ messages, headers }: Requests, durationMs: number): Promise<void> {
    const load = await openClosedLoad(this.#target, { ...SEQUENTIAL, headers }, messages, () => {});
    await load.run(durationMs);
    load.close();
  }

  /** Sends unmeasured calls. Unlike a round, it starts no threads, so it can run beside other deployments' loads. */
  async trickle(
    { messages, headers }: Requests,
    perSecond: number,
    durationMs: number,
  ): Promise<void> {
    const ignore = (): void => {};
    const connection = new H2cConnection(
      { ...this.#target, path: SHOULD_RATE_LIMIT, messages, headers },
      { onMessage: ignore, onEnd: ignore, onReadComplete: ignore, onClose: ignore },
    );
    await connection.ready;
    const endMs = performance.now() + durationMs;
    for (let call = 0; performance.now() < endMs; call += 1) {
      if (connection.hasCapacity) connection.call(call % messages.length);
      connection.flush();
      await pause(1000 / perSecond);
    }
    connection.close();
  }

  /** Rejects if Redis counted nothing. */
  async runRound(load: Load, requests: Requests, durationMs: number): Promise<Figures> {
    using closed =
      load.kind === 'closed' ? await this.#openClosed(load, requests, durationMs) : null;
    const degradedBefore = await this.#countDegraded(load);
    const countBefore = await this.#readCount();
    using open = load.kind === 'rate' ? await this.#startAtRate(load, requests, durationMs) : null;
    const run = (closed ?? open) as Run;
    const before = this.#readUsage();
    const { sent, p99Ms } = await run.finish();
    const after = this.#readUsage();
    const { pid } = this.#target;
    const memory = { privateBytes: readPrivateBytes(pid), residentBytes: readResidentBytes(pid) };
    const hasRedis = this.#target.redisPids.length > 0;
    const stored = (await this.#readCount()) - countBefore;
    // Weir later adds the hits of degraded calls to Redis, so the stored count can be too high.
    const counted = Math.min(stored, sent - ((await this.#countDegraded(load)) - degradedBefore));
    if (counted <= 0) throw new Error(`Redis counted none of ${sent} requests`);
    const perRequest = (name: keyof typeof after): number => (after[name] - before[name]) / counted;
    return {
      ...memory,
      ...this.#redisMemory,
      ...(hasRedis && { redisUs: perRequest('redisUs'), redisNetBytes: perRequest('redisBytes') }),
      serviceUs: perRequest('serviceUs'),
      serviceNetBytes: perRequest('serviceBytes'),
      countedPerSecond: 1000 / perRequest('atMs'),
      uncounted: sent - counted,
      p99Ms,
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync();
  }

  async #attach(peer: Target, { messages }: Requests): Promise<void> {
    this.#target = peer;
    let ownHits = 0;
    this.#readCount = async () => {
      ownHits += messages.length;
      return (await sumUsedQuota(peer, messages)) - ownHits;
    };
    await this.#readCount();
  }

  async #startRedis(servers: number): Promise<void> {
    const resources = this.#resources;
    if (servers > 1) {
      const fixture = await startClusterFixture({ primaries: servers, hasReplicas: false });
      this.#redis = resources.use(fixture).nodes();
      return;
    }
    const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
    resources.defer(() => rmSync(directory, { recursive: true }));
    const args = (port: number): string[] => buildServerArgs(port, directory);
    const node = await startRedisNode({ name: 'redis', args });
    resources.defer(async () => {
      await node.kill();
    });
    this.#redis = [node];
  }

  async #startService(program: Program, row: LoadRow): Promise<void> {
    const { load, servers, hasSmallHeap, limits, mode } = row;
    const addresses = this.#redis.map(({ address }) => address).join();
    const env = {
      ...(servers > 1 && { REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses }),
      ...(load.kind === 'closed' && UNDER_OVERLOAD),
    };
    const files = { 'limits.yaml': formatLimits(limits) };
    const options = { redisPort: this.#redis[0]?.port, env, files };
    const started = hasSmallHeap ? withNodeOption(program, SMALL_HEAP) : program;
    const service = await startProgram(started, options);
    this.#service = this.#resources.use(service);
    const redisPids = this.#redis.map(({ pid }) => pid);
    this.#target = { host: LOOPBACK, port: service.ports.grpc, pid: service.child.pid, redisPids };
    // Only the default limits all store plain counts that last, and a CHECK stores none.
    this.#readCount =
      limits === undefined && mode !== 'CHECK'
        ? () => this.#sumCounters()
        : () => service.metricSum('weir_answers_total', 'answer="ok"', 'degraded="false"');
  }

  async #fill({ messages }: Requests, descriptors: number): Promise<void> {
    const emptyBytes = this.#sumRedis(readPrivateBytes);
    const redisBytes = this.#sumRedis(readResidentBytes) / this.#redis.length;
    const load = await openClosedLoad(this.#target, FILL, messages, () => {});
    await load.run(0, messages.length);
    load.close();
    const growth = this.#sumRedis(readPrivateBytes) - emptyBytes;
    if (this.#redis.length > 0)
      this.#redisMemory = { redisBytes, counterBytes: growth / messages.length / descriptors };
  }

  /** Runs the load unmeasured first, because V8 compiles again after a pause and for new connections. */
  async #openClosed(
    shape: Extract<Load, { kind: 'closed' }>,
    { json, messages, headers }: Requests,
    durationMs: number,
  ): Promise<Run> {
    const latenciesUs = createHistogram();
    const onEnd = (latencyMs: number): void =>
      latenciesUs.record(Math.max(1, Math.round(latencyMs * 1000)));
    const load = shape.isJson
      ? new JsonLoad((this.#service as Service).ports.http, shape.connections, json, onEnd)
      : await openClosedLoad(this.#target, { ...shape, headers }, messages, onEnd);
    await load.run(durationMs);
    const unmeasured = load.completed;
    const finish = async () => {
      latenciesUs.reset();
      await load.run(durationMs);
      return { sent: load.completed - unmeasured, p99Ms: latenciesUs.percentile(99) / 1000 };
    };
    return { finish, [Symbol.dispose]: () => load.close() };
  }

  async #startAtRate(
    { connections, perSecond }: Extract<Load, { kind: 'rate' }>,
    { json, headers }: Requests,
    durationMs: number,
  ): Promise<Run> {
    const count = Math.ceil((perSecond * durationMs) / 1000);
    if (this.#nextRequest + count > json.length) this.#nextRequest = 0;
    const requests = json.slice(this.#nextRequest, this.#nextRequest + count);
    this.#nextRequest += count;
    const { host, port } = this.#target;
    const options = { host, port, requests, connections, durationMs, ratePerSecond: perSecond };
    const load = await LoadThread.start({ ...options, headers });
    const finish = async () => {
      const report = await load.done;
      const latenciesMs = Array.from({ length: report.due }, (_, call) => report.getResult(call))
        .slice(report.due * LEAD_RATIO)
        .map(({ dueMs, answeredMs }) => answeredMs - dueMs)
        .filter(Number.isFinite)
        .sort((a, b) => a - b);
      const p99Ms = latenciesMs[Math.floor(latenciesMs.length * 0.99)] ?? Number.NaN;
      return { sent: report.due, p99Ms };
    };
    return { finish, [Symbol.dispose]: () => load[Symbol.dispose]() };
  }

  /** Asks Redis, because a response does not prove that the request was counted. */
  async #sumCounters(): Promise<number> {
    let sum = 0;
    for (const node of this.#redis)
      sum += Number(await node.call('EVAL', SUM_COUNTERS, 0, `*${KEYS[0]}*`));
    return sum;
  }

  /** Only Weir has this metric, and only its default timeout lets a call degrade. */
  async #countDegraded({ kind }: Load): Promise<number> {
    if (kind === 'closed' || this.#service === null || this.#redis.length === 0) return 0;
    return this.#service.metricSum('weir_answers_total', 'degraded="true"');
  }

  #readUsage() {
    const { pid } = this.#target;
    return {
      serviceUs: readCpuMs(pid) * 1000,
      serviceBytes: readIoBytes(pid),
      redisUs: this.#sumRedis(readCpuMs) * 1000,
      redisBytes: this.#sumRedis(readIoBytes),
      atMs: performance.now(),
    };
  }

  #sumRedis(read: (pid: number) => number): number {
    return this.#target.redisPids.reduce((sum, pid) => sum + read(pid), 0);
  }
}

/** The load tolerates failed calls. */
export function openClosedLoad(
  { host = LOOPBACK, port }: { readonly host?: string; readonly port: number },
  shape: Pick<ClosedLoadOptions, 'connections' | 'inFlight' | 'perSecond' | 'headers'>,
  messages: readonly Uint8Array[],
  onEnd: (latencyMs: number) => void,
): Promise<ClosedLoad> {
  const target = { host, port, responseBytesMin: 0 };
  return ClosedLoad.open({ ...target, ...shape, messages, onEnd });
}
