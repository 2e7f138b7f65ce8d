/** Measures the `import` row: the calls that are late while a process imports customers. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type ClassReport,
  FLOOD_LIMITS,
  type FloodTarget,
  runFlood,
} from '../support/clients/flood.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { buildTarget, findCapacity } from './capacity.ts';
import { awaitCustomers, CUSTOMER_FILES, formatTable, importTable } from './customers.ts';
import type { Session } from './measure.ts';
import { type Program, startProgram } from './programs.ts';
import type { Figures } from './rows.ts';

const IMPORTED_CUSTOMERS = 100_000;
const IMPORT_LOAD_RATIO = 0.2;
const IMPORT_CONNECTIONS = 4;
/** The generator runs for this long at a time until the import has ended. */
const IMPORT_LOAD_S = 4;
const IMPORT_MS_MAX = 180_000;

export async function measureImport(session: Session): Promise<void> {
  const columns: Record<string, Figures[]> = {};
  for (let round = 0; round < session.rounds; round += 1) {
    for (const column of ['weir', 'baseline'] as const) {
      const program = session.programs[column];
      if (program === undefined) continue;
      const rounds = (columns[column] ??= []);
      // A failure costs only one round of one column.
      await runRound(program, session).then(
        (figures) => rounds.push(figures),
        (error: unknown) => session.onFailure(`row import, column ${column}: ${error}`),
      );
    }
  }
  session.onResults({ import: columns });
}

async function runRound(program: Program, session: Session): Promise<Figures> {
  await using redis = await startRedis();
  const files = { 'flood.yaml': FLOOD_LIMITS, ...CUSTOMER_FILES };
  const env = { ADMIN_PORT: String(await freePort()) };
  await using service = await startProgram(program, { redisPort: redis.port, files, env });
  const target = buildTarget(service, 'plain', session);
  const capacity = await findCapacity(target);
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
