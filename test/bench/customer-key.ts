/**
 * Compares the CPU time of a request with and without `customer_key`. Replicas with the same records take turns, and a
 * second replica without the key shows the noise.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { RateLimitRequestSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { Child } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';
import { ClosedLoad } from './closed-load.ts';
import { awaitCustomers, CLI, type CustomerEffort, formatId, writeTable } from './customers.ts';
import { MAIN } from './lean.ts';
import { median } from './median.ts';
import { readCpuMs } from './process-usage.ts';
import { formatInteger } from './scenario.ts';
import { markdown } from './tables.ts';

const PLANS = 'requests_per_unit: 1000000, plans: { pro: 2000000, team: 3000000 }';
const LIMITS = `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, ${PLANS} }
    descriptors:
      - { key: model, rate_limit: { name: per-model, unit: day, ${PLANS} } }
`;
const CUSTOMER_KEYS = ["''", 'customer', "''"];
/** The lengths of each request's descriptors. Without the key, the second shape needs no lookup at all. */
const SHAPES = { 'customer + customer,model': [1, 2], 'customer,model': [2] };
/** More than a replica caches, so that every request searches the records. */
const ACTIVE_CUSTOMERS_MAX = 100_000;
const TURNS_PER_ROUND = 3;
const TURN_MS = 1000;

export async function compareCustomerKey(
  { size, rounds }: CustomerEffort[number],
  print: (text: string) => void,
): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const redis = resources.use(await startRedis());
  const replicas: Service[] = [];
  await importCustomers(redis.port, size);
  for (const key of CUSTOMER_KEYS) {
    const files = { 'shop.yaml': `customer_key: ${key}\n${LIMITS}` };
    const env = { ADMIN_PORT: String(await freePort()), REDIS_TIMEOUT: '5s' };
    replicas.push(
      resources.use(await startService({ main: MAIN, files, redisPort: redis.port, env })),
    );
  }
  for (const replica of replicas) await awaitCustomers(replica, size);
  const rows: string[][] = [];
  for (const [shape, lengths] of Object.entries(SHAPES)) {
    const messages = buildMessages(size, lengths);
    const turns: number[][] = [];
    for (let turn = 0; turn <= rounds * TURNS_PER_ROUND; turn += 1) {
      const costs: number[] = [];
      for (const replica of replicas) costs.push(await measureRequestUs(replica, messages));
      // The first turn warms up the compiler.
      if (turn > 0) turns.push(costs);
    }
    const formatCost = (index: number): string =>
      median(turns.map((costs) => costs[index] as number)).toFixed(2);
    const formatRatio = (index: number): string =>
      median(turns.map((costs) => (costs[index] as number) / (costs[0] as number))).toFixed(3);
    rows.push([
      shape,
      formatInteger(size),
      formatCost(0),
      formatCost(1),
      formatRatio(1),
      formatRatio(2),
    ]);
  }
  print(
    `\n${markdown(['request', 'customers', 'µs without customer_key', 'µs with it', 'ratio', 'control ratio'], rows)}`,
  );
}

/** Uses a replica that is not measured, because an import leaves a larger heap behind. */
async function importCustomers(redisPort: number, size: number): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const adminPort = await freePort();
  const env = { ADMIN_PORT: String(adminPort) };
  resources.use(await startService({ main: MAIN, files: { 'shop.yaml': LIMITS }, redisPort, env }));
  const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
  resources.defer(() => rmSync(directory, { recursive: true }));
  const table = join(directory, 'customers.csv');
  writeTable(table, size, 0);
  const cli = new Child({
    command: [process.execPath, CLI, 'customer', 'import', 'shop', table, '--reason', 'benchmark'],
    env: { WEIR_SERVER: `127.0.0.1:${adminPort}` },
  });
  if ((await cli.exited).code !== 0) throw new Error(`the import failed: ${cli.output}`);
}

function buildMessages(size: number, lengths: readonly number[]): Uint8Array[] {
  const count = Math.min(size, ACTIVE_CUSTOMERS_MAX);
  return Array.from({ length: count }, (_, index) => {
    // A prime step reaches all kinds of record.
    const entries = [
      { key: 'customer', value: formatId((index * 7919) % size) },
      { key: 'model', value: 'small' },
    ];
    const descriptors = lengths.map((length) => ({ entries: entries.slice(0, length) }));
    return toBinary(
      RateLimitRequestSchema,
      create(RateLimitRequestSchema, { domain: 'shop', descriptors }),
    );
  });
}

async function measureRequestUs(
  { ports, child }: Service,
  messages: readonly Uint8Array[],
): Promise<number> {
  const load = await ClosedLoad.open({
    host: '127.0.0.1',
    port: ports.grpc,
    messages,
    responseBytesMin: 2,
    connections: 2,
    inFlight: 128,
  });
  try {
    const before = readCpuMs(child.pid);
    await load.run(TURN_MS);
    return (1000 * (readCpuMs(child.pid) - before)) / load.completed;
  } finally {
    load.close();
  }
}
