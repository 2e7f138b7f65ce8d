/**
 * Measures a typical replica, whose background work matters as much as its requests. A round lasts a minute, which is the
 * period of that work. The machine's speed drifts within that time, so the columns run side by side instead of in turns.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { pause } from '../support/child.ts';
import { H2cConnection, type HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { ResponseReader } from '../support/clients/response-reader.ts';
import { buildServerArgs, type RedisNode, startRedisNode } from '../support/redis/redis-node.ts';
import { openClosedLoad, SEQUENTIAL } from './deployment.ts';
import type { Session } from './measure.ts';
import { readCpuMs, readMainThreadCpuMs, readWakeUps } from './process-usage.ts';
import { type Program, startProgram } from './programs.ts';
import type { Column, Figures, Results, TypicalRow } from './rows.ts';
import {
  buildExhaustingCalls,
  buildTypicalCalls,
  formatTypicalLimits,
  storeWeek,
} from './typical-traffic.ts';

const COLUMNS: readonly Column[] = ['weir', 'baseline', 'peer'];
/** With the default `--round-ms`, a round lasts a minute. */
const ROUND_LENGTHS = 40;
/** At a low rate, V8 would need an hour to optimize the request path. */
const WARM_UP_CALLS_PER_ROUND_MS = 10;
const OVER_LIMIT = 2;

export async function measureTypical(rows: readonly TypicalRow[], session: Session): Promise<void> {
  const messages = buildTypicalCalls();
  const headers = session.headers?.get('plain');
  for (const together of Map.groupBy(rows, ({ id, runsWith }) => runsWith ?? id).values()) {
    await using resources = new AsyncDisposableStack();
    const results: Results = {};
    const cells: { replica: Replica; rounds: Figures[] }[] = [];
    for (const { id, perSecond } of together) {
      for (const column of COLUMNS) {
        const program = session.programs[column];
        if (program === undefined) continue;
        const calls = { messages, headers, perSecond };
        const replica = await startReplica(program, calls, resources);
        await replica.warmUp(WARM_UP_CALLS_PER_ROUND_MS * session.roundMs);
        cells.push({ replica, rounds: ((results[id] ??= {})[column] = []) });
      }
    }
    const roundMs = ROUND_LENGTHS * session.roundMs;
    await Promise.all(
      cells.map(async ({ replica, rounds }, index) => {
        // The replicas share a core, so their calls must not arrive together.
        await pause((index / cells.length) * replica.gapMs);
        // This round is discarded, because the replica reads the histories for the first time.
        await replica.runRound(roundMs);
        while (rounds.length < session.rounds) rounds.push(await replica.runRound(roundMs));
      }),
    );
    // Only Weir serves all calls from its main thread.
    for (const { peer = [] } of Object.values(results))
      for (const [index, { stallMs: _, ...rest }] of peer.entries()) peer[index] = rest;
    session.onResults(results);
  }
}

interface Calls {
  readonly messages: readonly Uint8Array[];
  readonly headers: HeaderBlocks | undefined;
  readonly perSecond: number;
}

async function startReplica(
  program: Program,
  calls: Calls,
  resources: AsyncDisposableStack,
): Promise<Replica> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
  resources.defer(() => rmSync(directory, { recursive: true }));
  const args = (port: number): string[] => buildServerArgs(port, directory);
  const redis = await startRedisNode({ name: 'redis', args });
  resources.defer(async () => {
    await redis.kill();
  });
  await storeWeek({ call: (command, rest) => redis.call(command, ...rest) }, calls.perSecond);
  const files = { 'limits.yaml': formatTypicalLimits() };
  const service = resources.use(await startProgram(program, { redisPort: redis.port, files }));
  return new Replica({ port: service.ports.grpc, pid: service.child.pid }, redis, calls);
}

class Replica {
  readonly #service: { readonly port: number; readonly pid: number };
  readonly #redis: RedisNode;
  readonly #calls: Calls;
  #nextCall = 0;

  constructor(service: { port: number; pid: number }, redis: RedisNode, calls: Calls) {
    this.#service = service;
    this.#redis = redis;
    this.#calls = calls;
  }

  get gapMs(): number {
    return 1000 / this.#calls.perSecond;
  }

  async warmUp(count: number): Promise<void> {
    const { messages, headers } = this.#calls;
    const exhausting = buildExhaustingCalls();
    await this.#sendInSequence(exhausting, exhausting.length, headers);
    await this.#sendInSequence(messages, count, headers);
  }

  async #sendInSequence(
    messages: Calls['messages'],
    count: number,
    headers: Calls['headers'],
  ): Promise<void> {
    const load = await openClosedLoad(
      this.#service,
      { ...SEQUENTIAL, headers },
      messages,
      () => {},
    );
    await load.run(0, count);
    load.close();
  }

  async runRound(durationMs: number): Promise<Figures> {
    const before = await this.#readUsage();
    const count = Math.ceil(durationMs / this.gapMs);
    const { rejected, failed, stallMs } = await this.#sendAtRate(count);
    const after = await this.#readUsage();
    const seconds = (after.atMs - before.atMs) / 1000;
    const serviceUs = (1000 * (after.serviceMs - before.serviceMs)) / count;
    const redisUs = (1000 * (after.redisMs - before.redisMs)) / count;
    return {
      serviceUs,
      redisUs,
      totalUs: serviceUs + redisUs,
      writtenBytesPerSecond: (after.writtenBytes - before.writtenBytes) / seconds,
      wakeUpsPerSecond: (after.wakeUps - before.wakeUps) / seconds,
      rejectedPercent: (100 * rejected) / count,
      uncounted: failed,
      stallMs,
    };
  }

  /** A stall is the CPU time that the main thread uses while a call waits, which other processes cannot inflate. */
  async #sendAtRate(count: number) {
    const { port, pid } = this.#service;
    const { messages, headers } = this.#calls;
    const seen = { rejected: 0, failed: 0, stallMs: 0 };
    const cpuMsAtSend = new Map<number, number>();
    const reader = new ResponseReader();
    const { promise: done, resolve, reject } = Promise.withResolvers<void>();
    let ended = 0;
    const connection = new H2cConnection(
      { port, path: SHOULD_RATE_LIMIT, messages, headers },
      {
        onMessage: (_, message) => {
          reader.read(message);
          if (reader.code === OVER_LIMIT) seen.rejected += 1;
        },
        onEnd: (stream, status) => {
          const cpuMs = readMainThreadCpuMs(pid) - (cpuMsAtSend.get(stream) as number);
          cpuMsAtSend.delete(stream);
          seen.stallMs = Math.max(seen.stallMs, cpuMs);
          if (status !== 0) seen.failed += 1;
          if (++ended === count) resolve();
        },
        onReadComplete: () => {},
        onClose: (reason) => reject(new Error(reason)),
      },
    );
    await connection.ready;
    const send = async (): Promise<void> => {
      const startMs = performance.now();
      for (let call = 1; call <= count && !connection.isClosed; call += 1) {
        const stream = connection.call(this.#nextCall++ % messages.length);
        cpuMsAtSend.set(stream, readMainThreadCpuMs(pid));
        connection.flush();
        await pause(Math.max(0, startMs + call * this.gapMs - performance.now()));
      }
    };
    await Promise.all([send(), done]).finally(() => connection.close());
    return seen;
  }

  async #readUsage() {
    const stats = await this.#redis.text('INFO', 'stats');
    return {
      atMs: performance.now(),
      serviceMs: readCpuMs(this.#service.pid),
      redisMs: readCpuMs(this.#redis.pid),
      wakeUps: readWakeUps(this.#service.pid),
      writtenBytes: Number(/total_net_input_bytes:(\d+)/.exec(stats)?.[1]),
    };
  }
}
