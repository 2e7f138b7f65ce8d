/**
 * Measures rows under load. The columns take turns in each round, so that a temporary slowdown affects them equally. A
 * failure costs only one round of one column.
 */

import type { HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { Deployment, formatSetup, type Requests } from './deployment.ts';
import type { Program, Programs } from './programs.ts';
import type { Column, Figures, LoadRow, Results, Tracing } from './rows.ts';
import type { Target } from './running-peer.ts';
import { buildCustomerRequests, buildRequests } from './traffic.ts';

export interface Session {
  readonly programs: Programs;
  readonly runningPeer?: Target | undefined;
  /** The request headers of each kind of row. Without them, the generators send minimal headers. */
  readonly headers?: ReadonlyMap<Tracing, HeaderBlocks>;
  readonly rounds: number;
  readonly roundMs: number;
  /** The number of distinct values of each descriptor. */
  readonly values: number;
  /** Receives each row when it is finished. */
  readonly onResults: (results: Results) => void;
  readonly onFailure: (message: string) => void;
}

/** After this many failures, a column is skipped for the rest of its row. */
const FAILURES_MAX = 2;
/** A round that overruns by this much has hung. */
const OVERRUN_MS_MAX = 20_000;
/** Below this rate, a round lasts twice as long, so that it has enough requests for a p99. */
const LOW_RATE = 1000;
/** At a low rate, V8 keeps compiling for about 12 s, so such a row first runs for this many round lengths. */
const LOW_RATE_WARM_UP_ROUNDS = 14;

interface Cell {
  readonly row: LoadRow;
  readonly column: Column;
  readonly program: Program | Target;
  /** Identifies the cell's deployment. */
  readonly key: string;
  readonly rounds: Figures[];
  failures: number;
}

export async function measureLoads(rows: readonly LoadRow[], session: Session): Promise<void> {
  await using runner = new Runner(session);
  for (const together of Map.groupBy(rows, ({ id, turnsWith }) => turnsWith ?? id).values()) {
    const cells = together.flatMap((row) => listCells(row, session));
    await runner.stopOthers(together.map(formatSetup));
    // These rounds are discarded, because V8 optimizes the code again for each kind of load.
    for (const cell of cells) await runner.tryRound(cell);
    await Promise.all(cells.map((cell) => runner.warmUpLowRate(cell)));
    for (let round = 0; round < session.rounds; round += 1) {
      for (const cell of cells) {
        const figures = await runner.tryRound(cell);
        if (figures !== null) cell.rounds.push(figures);
      }
    }
    const results: Results = {};
    for (const { row, column, rounds } of cells) (results[row.id] ??= {})[column] = rounds;
    session.onResults(results);
  }
}

function listCells(row: LoadRow, { programs, runningPeer }: Session): Cell[] {
  return row.columns.flatMap((column) => {
    const program = column === 'running' ? runningPeer : programs[column];
    const key = `${formatSetup(row)} ${column}`;
    return program === undefined ? [] : [{ row, column, program, key, rounds: [], failures: 0 }];
  });
}

/** Starts each deployment on first use, and keeps it for later rounds and rows. */
class Runner {
  readonly #session: Session;
  readonly #deployments = new Map<string, Deployment>();
  readonly #requests = new Map<string, Requests>();

  constructor(session: Session) {
    this.#session = session;
  }

  /** Returns null after a failure, and replaces the deployment in the next round. */
  async tryRound(cell: Cell): Promise<Figures | null> {
    if (cell.failures === FAILURES_MAX) return null;
    const { row, column, program, key } = cell;
    const { load } = row;
    const { roundMs, onFailure } = this.#session;
    const durationMs = load.kind === 'rate' && load.perSecond < LOW_RATE ? 2 * roundMs : roundMs;
    const requests = this.#getRequests(row);
    try {
      let deployment = this.#deployments.get(key);
      if (deployment === undefined) {
        // A CHECK would create no counters to read.
        const filling = this.#getRequests({ ...row, mode: undefined });
        deployment = await Deployment.start(program, row, filling);
        this.#deployments.set(key, deployment);
        if (load.kind === 'rate') await deployment.warmUp(requests, 2 * roundMs);
      }
      const round = deployment.runRound(load, requests, durationMs);
      return await withDeadline(round, durationMs + OVERRUN_MS_MAX);
    } catch (error) {
      cell.failures += 1;
      onFailure(`row ${row.id}, column ${column}: ${String(error)}`);
      await this.#stop(key);
      return null;
    }
  }

  async warmUpLowRate({ row, key }: Cell): Promise<void> {
    const { load } = row;
    if (load.kind !== 'rate' || load.perSecond >= LOW_RATE) return;
    const durationMs = LOW_RATE_WARM_UP_ROUNDS * this.#session.roundMs;
    const requests = this.#getRequests(row);
    await this.#deployments.get(key)?.trickle(requests, load.perSecond, durationMs);
  }

  /** Stops the deployments of all other setups, because even idle processes take turns on the core. */
  async stopOthers(setups: readonly string[]): Promise<void> {
    for (const key of this.#deployments.keys()) {
      if (!setups.some((setup) => key.startsWith(`${setup} `))) await this.#stop(key);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stopOthers([]);
  }

  async #stop(key: string): Promise<void> {
    await this.#deployments.get(key)?.[Symbol.asyncDispose]();
    this.#deployments.delete(key);
  }

  #getRequests({ descriptors, limits, mode, tracing }: LoadRow): Requests {
    const { values } = this.#session;
    const isForCustomers = limits === 'customer_guide';
    const key = [descriptors, isForCustomers, mode].join();
    let requests = this.#requests.get(key);
    if (requests === undefined) {
      const json = isForCustomers
        ? buildCustomerRequests(values)
        : buildRequests(descriptors, values).map((own) =>
            mode ? { ...own, quotaMode: mode } : own,
          );
      requests = { json, messages: json.map(requestBytes) };
      this.#requests.set(key, requests);
    }
    return { ...requests, headers: this.#session.headers?.get(tracing) };
  }
}

/** Does not cancel `work`. */
export function withDeadline<T>(work: Promise<T>, deadlineMs: number): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => reject(new Error(`timed out after ${deadlineMs} ms`)), deadlineMs);
  return Promise.race([work, promise]).finally(() => clearTimeout(timer));
}
