/** A rate limit service with its own Redis or Redis Cluster, and the rounds of load that measure their cost. */

import { LoadThread } from '../../support/clients/load-thread.ts';
import { startClusterRig } from '../../support/redis/cluster-rig.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { type Service, startService } from '../../support/service.ts';
import { ClosedLoad } from '../closed-load.ts';
import { PIN } from '../one-core.ts';
import { readCpuMs } from '../process-usage.ts';
import { DEFAULT_TRAFFIC } from '../scenario.ts';
import { buildLimitsFile, requestMessages, requestsAsJson } from '../traffic.ts';

const HOST = '127.0.0.1';
export const DESCRIPTORS = 3;
/** The size of one complete descriptor status. A shorter response means that no limit matched. */
const STATUS_BYTES_MIN = 12;
const RATE_CONNECTIONS = 4;
/** Unmeasured load before each round, because the connections are new and the processes were idle. */
const LEAD_MS = 200;

/** envoyproxy/ratelimit rejects the key `algorithm`, and fixed windows are the default. */
const LIMITS = buildLimitsFile({
  ...DEFAULT_TRAFFIC,
  descriptors: DESCRIPTORS,
  rules: DESCRIPTORS,
}).replaceAll(', algorithm: fixed_window', '');

/** The entry point of a Weir release, or the command that starts another service. */
export type Program = { readonly main: string } | { readonly command: readonly string[] };

export type Load =
  | {
      readonly kind: 'closed';
      readonly connections: number;
      readonly inFlight: number;
      readonly descriptors: number;
    }
  | { readonly kind: 'rate'; readonly perSecond: number };

/** Costs are per served request. A value that the load or the service does not provide is NaN. */
export interface Cost {
  readonly serviceUs: number;
  readonly redisUs: number;
  readonly redisCalls: number;
  readonly servedPerSecond: number;
  readonly p99Ms: number;
  /** Requests that failed, were shed, or were decided by a failure mode. */
  readonly unserved: number;
}

interface LoadResult {
  readonly sent: number;
  readonly answered: number;
  readonly p99Ms: number;
}

/** The requests of all deployments, built once because that takes seconds. */
export class Requests {
  readonly json: ReturnType<typeof requestsAsJson>;
  readonly #values: number;
  readonly #messages = new Map<number, Uint8Array[]>();

  constructor(values: number) {
    this.#values = values;
    this.json = requestsAsJson({ ...DEFAULT_TRAFFIC, descriptors: DESCRIPTORS, keys: values });
  }

  getMessages(descriptors: number): Uint8Array[] {
    const messages =
      this.#messages.get(descriptors) ??
      requestMessages({ ...DEFAULT_TRAFFIC, descriptors, keys: this.#values });
    this.#messages.set(descriptors, messages);
    return messages;
  }
}

export class Deployment {
  readonly #service: Service;
  readonly #redisPids: readonly number[];
  readonly #requests: Requests;
  /** Fixed-rate rounds continue where the previous one ended. */
  #nextRequest = 0;

  private constructor(service: Service, redisPids: readonly number[], requests: Requests) {
    this.#service = service;
    this.#redisPids = redisPids;
    this.#requests = requests;
  }

  /** Resolves when every counter exists. `resources` owns the processes. */
  static async start(
    program: Program,
    nodes: number,
    requests: Requests,
    resources: AsyncDisposableStack,
  ): Promise<Deployment> {
    const servers =
      nodes === 1
        ? [resources.use(await startRedis())]
        : resources.use(await startClusterRig({ primaries: nodes, hasReplicas: false })).nodes();
    const cluster = {
      REDIS_TYPE: 'CLUSTER',
      REDIS_URL: servers.map(({ port }) => `${HOST}:${port}`).join(),
    };
    const service = await startService({
      ...program,
      files: { 'limits.yaml': LIMITS },
      redisPort: servers[0]?.port,
      env: nodes === 1 ? {} : cluster,
      commandPrefix: PIN,
    });
    const deployment = new Deployment(
      resources.use(service),
      servers.map(({ pid }) => pid),
      requests,
    );
    const load = await deployment.#openClosedLoad(RATE_CONNECTIONS, 400, DESCRIPTORS);
    await load.run(0, requests.json.length);
    load.close();
    return deployment;
  }

  /** A closed-loop round also lasts for at least `callsMin` calls. */
  async runRound(load: Load, durationMs: number, callsMin = 0): Promise<Cost> {
    if (load.kind === 'rate') {
      await this.#runAtRate(load.perSecond, LEAD_MS);
      return this.#measure(() => this.#runAtRate(load.perSecond, durationMs));
    }
    const closed = await this.#openClosedLoad(load.connections, load.inFlight, load.descriptors);
    try {
      await closed.run(LEAD_MS);
      return await this.#measure(async () => {
        const before = closed.completed;
        await closed.run(durationMs, callsMin);
        const sent = closed.completed - before;
        return { sent, answered: sent, p99Ms: Number.NaN };
      });
    } finally {
      closed.close();
    }
  }

  #openClosedLoad(connections: number, inFlight: number, descriptors: number): Promise<ClosedLoad> {
    return ClosedLoad.open({
      host: HOST,
      port: this.#service.ports.grpc,
      messages: this.#requests.getMessages(descriptors),
      responseBytesMin: STATUS_BYTES_MIN,
      connections,
      inFlight,
    });
  }

  async #runAtRate(ratePerSecond: number, durationMs: number): Promise<LoadResult> {
    const { json } = this.#requests;
    const count = Math.ceil((ratePerSecond * durationMs) / 1000);
    if (this.#nextRequest + count > json.length) this.#nextRequest = 0;
    const requests = json.slice(this.#nextRequest, this.#nextRequest + count);
    this.#nextRequest += count;
    const { grpc: port } = this.#service.ports;
    using load = await LoadThread.start({
      port,
      requests,
      ratePerSecond,
      durationMs,
      connections: RATE_CONNECTIONS,
    });
    const { due, outcomes, fromDue } = (await load.done).summary();
    return { sent: due, answered: outcomes.OK ?? 0, p99Ms: fromDue.p99 };
  }

  async #measure(run: () => Promise<LoadResult>): Promise<Cost> {
    const countsBefore = await this.#readCounts();
    const before = this.#readCpu();
    const { sent, answered, p99Ms } = await run();
    const after = this.#readCpu();
    const counts = await this.#readCounts();
    const served = answered - (counts.degraded - countsBefore.degraded);
    return {
      serviceUs: ((after.serviceMs - before.serviceMs) * 1000) / served,
      redisUs: ((after.redisMs - before.redisMs) * 1000) / served,
      redisCalls: (counts.calls - countsBefore.calls || Number.NaN) / served,
      servedPerSecond: (served * 1000) / (after.at - before.at),
      p99Ms,
      unserved: sent - served,
    };
  }

  #readCpu() {
    const redisMs = this.#redisPids.reduce((sum, pid) => sum + readCpuMs(pid), 0);
    return { serviceMs: readCpuMs(this.#service.child.pid), redisMs, at: performance.now() };
  }

  /** Both counts are 0 for a service other than Weir, which reports a store failure as an error. */
  async #readCounts() {
    const service = this.#service;
    const all = await service.metricSum('weir_answers_total', 'answer="ok"');
    const exact = await service.metricSum('weir_answers_total', 'answer="ok"', 'degraded="false"');
    return { degraded: all - exact, calls: await service.metricSum('weir_redis_calls_total') };
  }
}
