/**
 * Starts and warms up all scenarios, then loads them in alternating rounds, so a temporary slowdown affects them
 * equally.
 */

import { SHOULD_RATE_LIMIT } from '../../src/rpc/should-rate-limit.ts';
import { H2cConnection } from '../support/clients/h2c-connection.ts';
import type { Percentiles, Summary } from '../support/clients/load-report.ts';
import { LoadThread } from '../support/clients/load-thread.ts';
import { ClosedLoad, type ClosedLoadOptions } from './closed-load.ts';
import { runH2load } from './h2load.ts';
import { median } from './median.ts';
import { readCpuMs, readPrivateBytes, readResidentBytes } from './process-usage.ts';
import type { Load, Scenario } from './scenario.ts';
import { type Peer, startTarget, type Target } from './target.ts';
import { requestMessages, requestsAsJson } from './traffic.ts';

/** The durations and sizes of a run. */
export interface Effort {
  readonly warmUpMs: number;
  /** A minimum number of calls ensures JIT compilation even on a busy machine. */
  readonly warmUpCalls: number;
  /** Unmeasured load before each round, because connections are new and the process was idle. */
  readonly leadMs: number;
  readonly roundMs: number;
  /** The result is the median of the rounds. */
  readonly rounds: number;
  /** The warm-up for fixed-rate loads. Garbage collection is slower in a new process. */
  readonly rateWarmUpMs: number;
  readonly rateMs: number;
  readonly h2loadCalls: number;
  /** Caps the number of idle connections. */
  readonly connectionsMax: number;
}

/** A value that the load does not measure is NaN. */
export interface Result {
  readonly scenario: Scenario;
  /** Server CPU time per request. */
  readonly cpuUs: number;
  readonly redisCpuUs: number;
  /** Completed requests per wall-clock second. */
  readonly perSecond: number;
  /** Server CPU seconds per second. */
  readonly cores: number;
  readonly latency: Percentiles | null;
  /** Calls without a successful response. */
  readonly failed: number;
  /** The fraction of time that the generator was stalled. */
  readonly stalled: number;
  readonly bytesPerConnection: number;
  /** The resident memory of the server after the round. */
  readonly bytes: number;
  readonly redisBytes: number;
  /** The private memory of the server after the round. */
  readonly ownBytes: number;
}

const EMPTY_RESULT = {
  cpuUs: Number.NaN,
  redisCpuUs: Number.NaN,
  perSecond: Number.NaN,
  cores: Number.NaN,
  latency: null,
  failed: 0,
  stalled: 0,
  bytesPerConnection: Number.NaN,
  bytes: Number.NaN,
  redisBytes: Number.NaN,
  ownBytes: Number.NaN,
} as const;
type RoundResult = Partial<Omit<Result, 'scenario'>>;

/**
 * Caps the sequential warm-up calls, which take milliseconds each on a busy machine. After a tenth as many, V8 is still
 * compiling.
 */
const CALLS_PER_SLOT_MAX = 20_000;
/** The wait before memory is sampled. */
const SETTLE_MS = 1000;

/** One round of load on a warmed-up target. */
type Round = () => Promise<RoundResult>;

/** Returns results in scenario order. Rejects on an unexpected failure. */
export async function measure(
  scenarios: readonly Scenario[],
  effort: Effort,
  peer: Peer | null = null,
): Promise<Result[]> {
  await using targets = new AsyncDisposableStack();
  const rows: {
    readonly scenario: Scenario;
    readonly round: Round;
    readonly parts: RoundResult[];
  }[] = [];
  for (const scenario of scenarios) {
    const target = targets.use(await startTarget(scenario, peer));
    rows.push({ scenario, round: await prepareRound(scenario, target, effort), parts: [] });
  }
  for (let i = 0; i < effort.rounds; i += 1) {
    for (const { scenario, round, parts } of rows) {
      // Memory can be measured only in the first round.
      if (i === 0 || scenario.load.kind !== 'idle') parts.push(await round());
    }
  }
  return rows.map(({ scenario, parts }) => ({ ...summarizeRounds(parts), scenario }));
}

function prepareRound(scenario: Scenario, target: Target, effort: Effort): Promise<Round> {
  const { load } = scenario;
  switch (load.kind) {
    case 'closed':
      return prepareClosedLoop(scenario, load, target, effort);
    case 'rate':
      return prepareFixedRate(scenario, load, target, effort);
    case 'idle':
      return Promise.resolve(() => idle(scenario, load, target, effort));
    case 'h2load':
      return prepareH2load(scenario, load, target, effort);
  }
}

/** Measures the target's CPU time during `work`. */
async function measureUsage(target: Target, work: () => Promise<void>) {
  const before = [readCpuMs(target.pid), readCpuMs(target.redisPid), performance.now()] as const;
  await work();
  const spanMs = performance.now() - before[2];
  return {
    cpuMs: readCpuMs(target.pid) - before[0],
    redisCpuMs: readCpuMs(target.redisPid) - before[1],
    spanMs,
  };
}

async function prepareClosedLoop(
  { traffic }: Scenario,
  { connections, inFlight }: Extract<Load, { kind: 'closed' }>,
  target: Target,
  effort: Effort,
): Promise<Round> {
  const messages = requestMessages(traffic);
  const options = { ...target, messages, connections, inFlight };
  await warmUp(options, effort);
  return async () => {
    const load = await ClosedLoad.open(options);
    try {
      await load.run(effort.leadMs);
      const completedBefore = load.completed;
      const used = await measureUsage(target, () => load.run(effort.roundMs));
      const ownBytes = readPrivateBytes(target.pid);
      return { ...perRequest(used, load.completed - completedBefore), ownBytes };
    } finally {
      load.close();
    }
  };
}

/** Sends every key at least once, and triggers JIT compilation. */
async function warmUp(options: ClosedLoadOptions, effort: Effort): Promise<void> {
  const load = await ClosedLoad.open(options);
  const calls = Math.min(effort.warmUpCalls, options.inFlight * CALLS_PER_SLOT_MAX);
  await load.run(effort.warmUpMs, Math.max(calls, options.messages.length));
  load.close();
}

type Usage = Awaited<ReturnType<typeof measureUsage>>;

function perRequest(used: Usage, requests: number): RoundResult {
  return {
    cpuUs: (used.cpuMs * 1000) / requests,
    redisCpuUs: (used.redisCpuMs * 1000) / requests,
    perSecond: (requests * 1000) / used.spanMs,
    cores: used.cpuMs / used.spanMs,
  };
}

async function prepareFixedRate(
  { traffic }: Scenario,
  { connections, perSecond }: Extract<Load, { kind: 'rate' }>,
  target: Target,
  effort: Effort,
): Promise<Round> {
  const messages = requestMessages(traffic);
  await warmUp({ ...target, messages, connections, inFlight: 100 }, effort);
  const requests = requestsAsJson(traffic);
  const options = { ...target, requests, ratePerSecond: perSecond, connections };
  const run = async (durationMs: number): Promise<Summary> => {
    using load = await LoadThread.start({ ...options, durationMs });
    return (await load.done).summary();
  };
  await run(effort.rateWarmUpMs);
  return async () => {
    await run(effort.leadMs);
    let summary = null as Summary | null;
    const used = await measureUsage(target, async () => {
      summary = await run(effort.rateMs);
    });
    if (summary === null) throw new Error('the load ended without a report');
    return summarizeRate(summary, used, target);
  };
}

function summarizeRate(
  { outcomes, due, fromDue, stalls }: Summary,
  used: Usage,
  target: Target,
): RoundResult {
  const completed = (outcomes.OK ?? 0) + (outcomes.OVER_LIMIT ?? 0) + (outcomes.UNKNOWN ?? 0);
  return {
    ...perRequest(used, due),
    bytes: readResidentBytes(target.pid),
    redisBytes: readResidentBytes(target.redisPid),
    latency: fromDue,
    failed: due - completed,
    stalled: stalls.totalMs / used.spanMs,
  };
}

/** Takes the median of each value separately, and the sum of failed calls. */
function summarizeRounds(rounds: readonly RoundResult[]): Omit<Result, 'scenario'> {
  const parts = rounds.map((round) => ({ ...EMPTY_RESULT, ...round }));
  const middle = (read: (part: (typeof parts)[number]) => number): number =>
    median(parts.map(read));
  const ofLatency = (name: keyof Percentiles): number =>
    middle(({ latency }) => latency?.[name] ?? Number.NaN);
  return {
    cpuUs: middle(({ cpuUs }) => cpuUs),
    redisCpuUs: middle(({ redisCpuUs }) => redisCpuUs),
    perSecond: middle(({ perSecond }) => perSecond),
    cores: middle(({ cores }) => cores),
    latency: parts.some(({ latency }) => latency === null)
      ? null
      : {
          p50: ofLatency('p50'),
          p99: ofLatency('p99'),
          p999: ofLatency('p999'),
          p9999: ofLatency('p9999'),
          max: ofLatency('max'),
        },
    failed: parts.reduce((sum, { failed }) => sum + failed, 0),
    stalled: middle(({ stalled }) => stalled),
    bytesPerConnection: middle(({ bytesPerConnection }) => bytesPerConnection),
    bytes: middle(({ bytes }) => bytes),
    redisBytes: middle(({ redisBytes }) => redisBytes),
    ownBytes: middle(({ ownBytes }) => ownBytes),
  };
}

async function prepareH2load(
  { traffic }: Scenario,
  { connections, inFlight }: Extract<Load, { kind: 'h2load' }>,
  target: Target,
  effort: Effort,
): Promise<Round> {
  const [message] = requestMessages({ ...traffic, keys: 1 }) as [Uint8Array];
  const call = { ...target, message, connections, inFlight };
  await runH2load({ ...call, calls: effort.h2loadCalls >> 1 });
  return async () => {
    const used = await measureUsage(target, () =>
      runH2load({ ...call, calls: effort.h2loadCalls }),
    );
    return perRequest(used, effort.h2loadCalls);
  };
}

/** An extra tenth of the connections is opened first, to exclude one-time allocations such as pools. */
async function idle(
  { traffic }: Scenario,
  load: Extract<Load, { kind: 'idle' }>,
  target: Target,
  effort: Effort,
): Promise<RoundResult> {
  const count = Math.min(load.connections, effort.connectionsMax);
  const messages = requestMessages({ ...traffic, keys: 1 });
  const open: H2cConnection[] = [];
  try {
    for (let i = 0; i < count / 10; i += 1) open.push(await callOnce(target, messages));
    await settle();
    const before = readResidentBytes(target.pid);
    for (let i = 0; i < count; i += 1) open.push(await callOnce(target, messages));
    await settle();
    return { bytesPerConnection: (readResidentBytes(target.pid) - before) / count };
  } finally {
    for (const connection of open) connection.close();
  }
}

/** Opens a connection and completes one call on it. */
function callOnce({ host, port }: Target, messages: Uint8Array[]): Promise<H2cConnection> {
  return new Promise((resolve, reject) => {
    const options = { host, port, path: SHOULD_RATE_LIMIT, messages };
    const connection = new H2cConnection(options, {
      onMessage: () => {},
      onEnd: () => resolve(connection),
      onReadComplete: () => {},
      onClose: (reason) => reject(new Error(`idle connection: ${reason}`)),
    });
    void connection.ready.then(() => {
      connection.call(0);
      connection.flush();
    });
  });
}

function settle(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
}
