/**
 * Measures the over-limit requests that Envoy would let through in a surge, because they are not rejected in time. Every
 * column gets the same rate, which follows from the capacity of a warm Weir.
 */
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { pause } from '../support/child.ts';
import {
  type ClassReport,
  FLOOD_LIMITS,
  type FloodTarget,
  runFlood,
} from '../support/clients/flood.ts';
import { H2cConnection } from '../support/clients/h2c-connection.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { buildTarget, findCapacity } from './capacity.ts';
import type { Session } from './measure.ts';
import { median } from './median.ts';
import { PIN, UNPIN } from './one-core.ts';
import { type Program, startProgram } from './programs.ts';
import {
  type Column,
  type Results,
  SURGE_FACTOR,
  type SurgeKind,
  type SurgeRow,
  type Tracing,
} from './rows.ts';

const COLUMNS = ['weir', 'baseline', 'peer'] as const;
/** Resembles an Envoy with eight worker threads. */
const CONNECTIONS = 8;
const CLIENTS = 5000;
/** The fraction of a surge that comes from clients who have used up their limits. */
const OVER_LIMIT_RATIO = 0.9;
const SURGE_S = 2;
const OVERLOAD_S = 6;
/** One search can coincide with a fast or a slow moment of the host. */
const CAPACITY_SEARCHES_MAX = 3;
/** A replica counts as warm after this long at the rate of a surge. */
const WARM_UP_S = 4;
/** Every program sustains this rate, at which the clients use up their limits. */
const SPENDING_RATE = 1000;
const LIGHT_RATE = 10;
/** How long the light load runs again before the next replica's surge. */
const RESUMED_MS = 500;
/** With the default round length, the light load lasts 5 minutes, and the time without connections 1 minute. */
const LIGHT_LOAD_ROUNDS = 200;
const DISCONNECTED_ROUNDS = 40;

/** As in the typical replica, 1% of the light load is rejected. */
const LIGHT_MESSAGES = Array.from({ length: 100 }, (_, client) => {
  const key = client === 0 ? 'polite' : 'free';
  return requestBytes({
    domain: 'flood',
    descriptors: [{ entries: [{ key, value: `${client}` }] }],
  });
});

/** One round of one column, which has its own process. */
interface Trial {
  readonly row: SurgeRow;
  readonly column: Column;
  readonly capacity: number;
  start(): Promise<Replica>;
}

interface Replica extends AsyncDisposable {
  readonly target: FloodTarget;
}

type Surge = (trial: Trial, replica: Replica) => Promise<void>;

export async function measureSurges(rows: readonly SurgeRow[], session: Session): Promise<void> {
  if (rows.length === 0) return;
  await using redis = await startRedis();
  const start = async (program: Program, tracing: Tracing, isPinned = false): Promise<Replica> => {
    const files = { 'flood.yaml': FLOOD_LIMITS };
    const service = await startProgram(program, {
      redisPort: redis.port,
      files,
      commandPrefix: isPinned ? PIN : UNPIN,
    });
    const target = buildTarget(service, tracing, session);
    return { target, [Symbol.asyncDispose]: () => service[Symbol.asyncDispose]() };
  };
  const columns = COLUMNS.flatMap((column) => {
    const program = session.programs[column];
    return program === undefined ? [] : [{ column, program }];
  });
  for (const { program } of columns) {
    // This start also saves the bytecode that an image already has.
    await using replica = await start(program, 'plain');
    await spendLimits(replica.target);
  }
  const capacities = new Map<Tracing, number>();
  for (const tracing of new Set(rows.map((row) => row.tracing))) {
    const found: number[] = [];
    while (found.length < Math.min(session.rounds, CAPACITY_SEARCHES_MAX)) {
      await using replica = await start(session.programs.weir as Program, tracing);
      // Rejections cost more than allowed calls, so the search sends the traffic of a surge.
      found.push(await findCapacity(replica.target, sendSurge));
    }
    capacities.set(tracing, median(found));
  }
  for (const [kind, sameKind] of Map.groupBy(rows, (row) => row.kind)) {
    const round = sameKind.flatMap((row) =>
      columns.map(({ column, program }): Trial => {
        const capacity = capacities.get(row.tracing) as number;
        return { row, column, capacity, start: () => start(program, row.tracing, row.isPinned) };
      }),
    );
    const trials = Array.from({ length: session.rounds }, () => round).flat();
    session.onResults(await runTrials(kind, trials, session.roundMs));
  }
}

async function runTrials(
  kind: SurgeKind,
  trials: readonly Trial[],
  roundMs: number,
): Promise<Results> {
  const results: Results = {};
  const surge: Surge = async ({ row, column, capacity }, { target }) => {
    const seconds = kind === 'overload' ? OVERLOAD_S : SURGE_S;
    const letThroughPercent = 100 * (1 - (await sendSurge(target, row.factor * capacity, seconds)));
    ((results[row.id] ??= {})[column] ??= []).push({ capacity, letThroughPercent });
  };
  if (kind === 'first') await surgeAfterLightLoad(trials, surge, LIGHT_LOAD_ROUNDS * roundMs);
  else if (kind === 'return') await surgeAfterPause(trials, surge, DISCONNECTED_ROUNDS * roundMs);
  else {
    for (const trial of trials) {
      await using replica = await trial.start();
      if (kind === 'overload') await warmUp(trial, replica);
      await surge(trial, replica);
    }
  }
  return results;
}

/** The replicas wait side by side, and their light loads pause during each surge. */
async function surgeAfterLightLoad(
  trials: readonly Trial[],
  surge: Surge,
  durationMs: number,
): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const waiting: { trial: Trial; replica: Replica; connection: H2cConnection }[] = [];
  for (const trial of trials) {
    const replica = resources.use(await trial.start());
    waiting.push({ trial, replica, connection: await connect(replica.target) });
  }
  let call = 0;
  const sendLightLoad = async (ms: number): Promise<void> => {
    for (const endMs = performance.now() + ms; performance.now() < endMs; call += 1) {
      for (const { connection } of waiting) {
        if (connection.hasCapacity) connection.call(call % LIGHT_MESSAGES.length);
        connection.flush();
        await pause(1000 / LIGHT_RATE / waiting.length);
      }
    }
  };
  await sendLightLoad(durationMs);
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    await surge(next.trial, next.replica);
    next.connection.close();
    await next.replica[Symbol.asyncDispose]();
    if (waiting.length > 0) await sendLightLoad(RESUMED_MS);
  }
}

/** The replicas wait side by side, so a pause can last longer than `durationMs`. */
async function surgeAfterPause(
  trials: readonly Trial[],
  surge: Surge,
  durationMs: number,
): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const waiting: { trial: Trial; replica: Replica; dueMs: number }[] = [];
  for (const trial of trials) {
    const replica = resources.use(await trial.start());
    await warmUp(trial, replica);
    waiting.push({ trial, replica, dueMs: performance.now() + durationMs });
  }
  for (const { trial, replica, dueMs } of waiting) {
    await pause(Math.max(0, dueMs - performance.now()));
    await surge(trial, replica);
    await replica[Symbol.asyncDispose]();
  }
}

async function connect({ port, headers }: FloodTarget): Promise<H2cConnection> {
  const ignore = (): void => {};
  const connection = new H2cConnection(
    { port, path: SHOULD_RATE_LIMIT, messages: LIGHT_MESSAGES, headers, idleTimeoutMs: 0 },
    { onMessage: ignore, onEnd: ignore, onReadComplete: ignore, onClose: ignore },
  );
  await connection.ready;
  return connection;
}

async function warmUp({ capacity }: Trial, { target }: Replica): Promise<void> {
  await sendSurge(target, SURGE_FACTOR * capacity, WARM_UP_S);
}

/** A cold process may cancel a call, so one client in five calls twice. */
async function spendLimits(target: FloodTarget): Promise<void> {
  await runFlood(
    target,
    (1.2 * CLIENTS) / SPENDING_RATE,
    `over,${SPENDING_RATE},0,${CONNECTIONS},over,${CLIENTS}`,
  );
}

/** Returns the fraction of the over-limit calls that were rejected in time. */
async function sendSurge(target: FloodTarget, rate: number, seconds: number): Promise<number> {
  const { over } = (await runFlood(
    target,
    seconds,
    `over,${OVER_LIMIT_RATIO * rate},0,${CONNECTIONS},over,${CLIENTS}`,
    `free,${(1 - OVER_LIMIT_RATIO) * rate},0,${CONNECTIONS},free,${CLIENTS}`,
  )) as Record<'over', ClassReport>;
  return over.over / over.due;
}
