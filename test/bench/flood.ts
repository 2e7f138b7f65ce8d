/** Measures how many calls a process still decides in time at several times its capacity, or beside an import. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type ClassReport,
  FLOOD_LIMITS,
  type FloodTarget,
  runFlood,
} from '../support/clients/flood.ts';
import type { HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { freePort } from '../support/free-ports.ts';
import { readPrograms } from '../support/programs.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { awaitCustomers, CUSTOMER_FILES, formatTable, importTable } from './customers.ts';
import { withDefaultTimeout } from './envoy-headers.ts';
import type { Session } from './measure.ts';
import { type Program, startProgram } from './programs.ts';
import type { Figures, FloodRow, Results } from './rows.ts';

const CONNECTIONS = 32;
/** A client that is over its limit sends 200 calls/s on its own connection, in the search for the capacity and in the flood. */
const POLITE = `polite,200,${CONNECTIONS},1,polite,1`;
const FLOOD_FACTOR = 4;
/** The flood follows a second at the capacity. */
const FLOOD_S = 6;
/** The capacity is the highest rate at which this fraction of the calls is decided in time. */
const TIMELY_FRACTION_MIN = 0.95;
const FIRST_RATE = 7500;
/** On a slow core, V8 needs this long to compile the request path. */
const WARM_UP_S = 6;
const STEP_FACTOR = 1.15;
const STEP_S = 0.5;
/**
 * A step can also fail because the host is busy, or because V8 is recompiling the request path after the first backlog,
 * which takes seconds. The first step gets four times as many.
 */
const STEP_ATTEMPTS_MAX = 12;
const IMPORTED_CUSTOMERS = 100_000;
const IMPORT_LOAD_RATIO = 0.2;
const IMPORT_CONNECTIONS = 4;
/** The generator runs for this long at a time until the import has ended. */
const IMPORT_LOAD_S = 4;
const IMPORT_MS_MAX = 180_000;

export async function measureFloods(rows: readonly FloodRow[], session: Session): Promise<void> {
  const results: Results = {};
  for (let round = 0; round < session.rounds; round += 1) {
    for (const { id, tracing } of rows) {
      const headers = withDefaultTimeout(session.headers?.get(tracing) as HeaderBlocks);
      for (const column of ['weir', 'baseline'] as const) {
        const program = session.programs[column];
        if (program === undefined) continue;
        const rounds = ((results[id] ??= {})[column] ??= []);
        // A failure costs only one round of one column.
        await runRound(id, program, headers).then(
          (figures) => rounds.push(figures),
          (error: unknown) => session.onFailure(`row ${id}, column ${column}: ${error}`),
        );
      }
    }
  }
  session.onResults(results);
}

async function runRound(row: string, program: Program, headers: HeaderBlocks): Promise<Figures> {
  const { flood: generator } = readPrograms();
  if (generator.kind === 'absent') throw new Error(generator.reason);
  await using redis = await startRedis();
  const files = { 'flood.yaml': FLOOD_LIMITS, ...CUSTOMER_FILES };
  const env = { ADMIN_PORT: String(await freePort()) };
  await using service = await startProgram(program, { redisPort: redis.port, files, env });
  const target = { program: generator.path, port: service.ports.grpc, headers };
  const capacity = await findCapacity(target);
  if (row !== 'import') return await measureFlood(service, target, capacity);
  return await measureBeside(
    () => importCustomers(program, service, env.ADMIN_PORT),
    service,
    target,
    capacity,
  );
}

async function importCustomers(
  program: Program,
  service: Service,
  adminPort: string,
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
  const table = join(directory, 'customers.csv');
  writeFileSync(table, formatTable(IMPORTED_CUSTOMERS));
  const deadline = performance.now() + IMPORT_MS_MAX;
  await importTable(program, table, adminPort, deadline).finally(() =>
    rmSync(directory, { recursive: true }),
  );
  await awaitCustomers(service, IMPORTED_CUSTOMERS, deadline);
}

/** Sends a light load for as long as `work` runs. */
async function measureBeside(
  work: () => Promise<void>,
  service: Service,
  target: FloodTarget,
  capacity: number,
): Promise<Figures> {
  const load = `load,${IMPORT_LOAD_RATIO * capacity},0,${IMPORT_CONNECTIONS},free,1000`;
  const send = async () => (await runFlood(target, IMPORT_LOAD_S, load))['load'] as ClassReport;
  const countShed = () => service.metricSum('weir_calls_shed_total');
  // The search for the capacity ends with an overload.
  await send();
  const shedBefore = await countShed();
  const total = { due: 0, ok: 0 };
  const done = new AbortController();
  const sendUntilDone = async (): Promise<void> => {
    while (!done.signal.aborted) {
      const { due, ok } = await send();
      total.due += due;
      total.ok += ok;
    }
  };
  await Promise.all([sendUntilDone(), work().finally(() => done.abort())]);
  return {
    capacity,
    shedPercent: (100 * ((await countShed()) - shedBefore)) / total.due,
    latePercent: 100 * (1 - total.ok / total.due),
  };
}

async function measureFlood(
  service: Service,
  target: FloodTarget,
  capacity: number,
): Promise<Figures> {
  const countDecisions = async () => ({
    all: await service.metricSum('ratelimit_service_rate_limit_total_hits'),
    degraded: await service.metricSum('weir_degraded_charges_total'),
  });
  const before = await countDecisions();
  const endS = 1 + FLOOD_S;
  const { flood, polite } = (await runFlood(
    target,
    endS,
    `before,${capacity},0,${CONNECTIONS},free,1000,0,1`,
    `flood,${FLOOD_FACTOR * capacity},0,${CONNECTIONS},free,1000,1,${endS}`,
    `${POLITE},1,${endS}`,
  )) as Record<'flood' | 'polite', ClassReport>;
  const after = await countDecisions();
  return {
    capacity,
    degradedPercent: (100 * (after.degraded - before.degraded)) / (after.all - before.all),
    timelyPercent: (100 * flood.ok) / FLOOD_S / capacity,
    politePercent: (100 * polite.over) / polite.due,
    politeAllowed: polite.ok,
  };
}

/** Raises the rate in steps, and returns the timely decisions per second of the last step that passed. */
async function findCapacity(target: FloodTarget): Promise<number> {
  await runFlood(target, WARM_UP_S, `warm,${FIRST_RATE / 2},0,${CONNECTIONS},free,1000`, POLITE);
  let capacity = 0;
  for (
    let rate = FIRST_RATE, failures = 0;
    failures < (capacity > 0 ? 1 : 4) * STEP_ATTEMPTS_MAX;
  ) {
    const reports = await runFlood(
      target,
      STEP_S,
      `step,${rate},0,${CONNECTIONS},free,1000`,
      POLITE,
    );
    const timelyRate = (reports['step'] as ClassReport).ok / STEP_S;
    if (timelyRate < TIMELY_FRACTION_MIN * rate) failures += 1;
    else [capacity, rate, failures] = [timelyRate, rate * STEP_FACTOR, 0];
  }
  if (capacity === 0) throw new Error(`the service cannot decide ${FIRST_RATE} calls/s in time`);
  return capacity;
}
