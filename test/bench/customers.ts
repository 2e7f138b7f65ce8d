/** Measures the `customers` row: an import and two kinds of start, with the heap of a 512 MiB container. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Child, pause } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import type { Service } from '../support/service.ts';
import { type Session, withDeadline } from './measure.ts';
import { readPeakResidentBytes } from './process-usage.ts';
import { type Program, startProgram, withNodeOption } from './programs.ts';
import type { Figures } from './rows.ts';

export const CUSTOMER_FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 100, team: 1000 } }
`,
};
/** Node.js derives this size from a memory limit of 512 MiB. */
const OLD_SPACE = '--max-old-space-size=256';
const RUN_MS_MAX = 180_000;
const POLL_MS = 250;

/** Each step runs once, and is reported as soon as it ends. */
export async function measureCustomers(size: number, session: Session): Promise<void> {
  const deadline = performance.now() + RUN_MS_MAX;
  await using resources = new AsyncDisposableStack();
  const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
  resources.defer(() => rmSync(directory, { recursive: true }));
  const table = join(directory, 'customers.csv');
  writeFileSync(table, formatTable(size));
  const redis = resources.use(await startRedis());
  const program = withNodeOption(session.programs.weir as Program, OLD_SPACE);
  const customers: Record<string, Figures[]> = {};
  const runStep = async (step: string, snapshots: string, isImport = false): Promise<void> => {
    const env = { ADMIN_PORT: String(await freePort()), SNAPSHOT_DIR: join(directory, snapshots) };
    const since = performance.now();
    await using replica = await startProgram(program, {
      files: CUSTOMER_FILES,
      redisPort: redis.port,
      env,
    });
    if (isImport) await importTable(program, table, env.ADMIN_PORT, deadline);
    await awaitCustomers(replica, size, deadline);
    const seconds = (performance.now() - since) / 1000;
    customers[step] = [{ seconds, peakBytes: readPeakResidentBytes(replica.child.pid) }];
    session.onResults({ customers });
    // A graceful stop writes the snapshot.
    await replica.stop();
  };
  await runStep('Import', 'first', true);
  await runStep('Start from Redis', 'second');
  await runStep('Start from a snapshot', 'second');
}

export async function importTable(
  { command }: Program,
  table: string,
  adminPort: string,
  deadline: number,
): Promise<void> {
  const cli = new Child({
    command: [
      ...command.slice(0, -1),
      'customer',
      'import',
      'shop',
      table,
      '--reason',
      'benchmark',
    ],
    env: { WEIR_SERVER: `127.0.0.1:${adminPort}` },
  });
  try {
    const { code } = await withDeadline(cli.exited, Math.round(deadline - performance.now()));
    if (code !== 0) throw new Error(`the import failed: ${cli.output}`);
  } finally {
    await cli.stop('SIGKILL');
  }
}

export async function awaitCustomers(
  replica: Service,
  count: number,
  deadline: number,
): Promise<void> {
  while ((await replica.metricSum('weir_standing_limits')) < count) {
    if (performance.now() > deadline) throw new Error('the replica did not load all customers');
    await pause(POLL_MS);
  }
}

/** One customer in ten has its own limit. */
export function formatTable(size: number): string {
  const lines = Array.from({ length: size }, (_, index) => {
    const ownLimit = index % 10 === 0 ? 2000 + (index % 1000) : '';
    const plan = index % 3 === 0 ? 'team' : 'pro';
    return `cus_${String(index).padStart(14, '0')},${plan},${ownLimit},${1 + (index % 28)}\n`;
  });
  return `customer,plan,monthly,billing_day\n${lines.join('')}`;
}
