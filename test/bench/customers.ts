/**
 * Measures import, export, usage listing and start with many customers, using the bundle and real processes with the
 * heap of a 512 MiB container. The control for event loop stalls is an idle replica that runs at the same time.
 */
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Child, pause, until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';
import { MAIN } from './lean.ts';
import { median } from './median.ts';
import { readPeakResidentBytes } from './process-usage.ts';
import { formatInteger } from './scenario.ts';
import { markdown } from './tables.ts';

/** Each figure is the median of the rounds. */
export type CustomerEffort = readonly { readonly size: number; readonly rounds: number }[];

export const CUSTOMERS_FULL: CustomerEffort = [
  { size: 100_000, rounds: 5 },
  { size: 1_000_000, rounds: 5 },
];
export const CUSTOMERS_QUICK: CustomerEffort = [
  { size: 2000, rounds: 1 },
  { size: 20_000, rounds: 1 },
];

/** The sizes that Node.js 24 derives from the chart's memory limit of 512 MiB. */
const HEAP_OPTIONS = '--max-old-space-size=256 --max-semi-space-size=1';
export const CLI = fileURLToPath(new URL('../../dist/cli/weir.js', import.meta.url));
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { pro: 100, team: 1000 } }
`,
};
const DESCRIPTORS_PER_REQUEST = 50;
const ROWS_PER_WRITE = 10_000;
const LOAD_POLL_MS = 100;
const LOAD_MS_MAX = 300_000;
const MIB = 2 ** 20;

/**
 * On SIGUSR2, prints the longest gap between timer ticks since the previous signal, in elapsed time and in the main
 * thread's CPU time. Other processes on the machine affect only the first.
 */
const STALL_PROBE = `const read = () => { const { user, system } = process.threadCpuUsage(); return [performance.now(), (user + system) / 1000]; };
let [last, longest] = [read(), [0, 0]];
setInterval(() => { const now = read(); longest = longest.map((ms, i) => Math.max(ms, now[i] - last[i])); last = now; }, 1).unref();
process.on('SIGUSR2', () => { console.log('stall_ms=' + longest + ';'); longest = [0, 0]; });`;
const MEMORY_PROBE = `process.on('exit', () => console.error('peak_kib=' + process.resourceUsage().maxRSS));`;

interface Stall {
  readonly stallMs: number;
  readonly stallCpuMs: number;
}

interface Measurement extends Stall {
  readonly step: string;
  readonly seconds: number;
  /** NaN where a figure does not apply. */
  readonly cliBytes: number;
  /** The peak since the replica started. */
  readonly replicaBytes: number;
  readonly controlStallMs: number;
}

const TITLES = [
  '',
  'customers',
  'seconds',
  'µs per customer',
  'CLI peak, MiB',
  'replica peak, MiB',
  'longest stall, ms',
  'control, ms',
  'longest turn, CPU ms',
];

/** Prints one table per size, because a million customers take several minutes per round. */
export async function runCustomerBench(
  effort: CustomerEffort,
  print: (text: string) => void,
): Promise<void> {
  for (const { size, rounds } of effort) {
    const rows: string[][] = [];
    const all: Measurement[] = [];
    for (let round = 0; round < rounds; round += 1) all.push(...(await measureRound(size)));
    for (const [step, results] of Map.groupBy(all, (result) => result.step)) {
      const format = (
        field: Exclude<keyof Measurement, 'step'>,
        unit: number,
        digits = 0,
      ): string => {
        const value = median(results.map((result) => result[field])) / unit;
        return Number.isNaN(value) ? '–' : value.toFixed(digits);
      };
      rows.push([
        step,
        formatInteger(size),
        format('seconds', 1, 1),
        format('seconds', size / 1e6),
        format('cliBytes', MIB),
        format('replicaBytes', MIB),
        format('stallMs', 1),
        format('controlStallMs', 1),
        format('stallCpuMs', 1),
      ]);
    }
    print(`\n${markdown(TITLES, rows)}`);
  }
}

async function measureRound(size: number): Promise<Measurement[]> {
  await using resources = new AsyncDisposableStack();
  const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
  resources.defer(() => rmSync(directory, { recursive: true }));
  const [table, output] = [join(directory, 'customers.csv'), join(directory, 'output')];
  const redis = resources.use(await startRedis());
  const start = async (name: string, adminPort?: number): Promise<Service> =>
    resources.use(await startReplica(redis.port, join(directory, name), adminPort));
  const adminPort = await freePort();
  const [replica, follower] = [await start('first', adminPort), await start('second')];
  const control = resources.use(await startReplica(undefined, ''));
  const measure = async (step: string, args: string, check: string): Promise<Measurement> => {
    await Promise.all([replica, control].map(readStall));
    const since = performance.now();
    const command = `"$0" ${HEAP_OPTIONS} --import '${toModuleUrl(MEMORY_PROBE)}' "$1" ${args} > "$3"`;
    const cli = new Child({
      command: ['sh', '-ec', `${command}; ${check}`, process.execPath, CLI, table, output],
      env: { PATH: process.env['PATH'], WEIR_SERVER: `127.0.0.1:${adminPort}` },
    });
    if ((await cli.exited).code !== 0) throw new Error(`${step} failed: ${cli.output}`);
    const cliBytes = Number(/peak_kib=(\d+)/.exec(cli.output)?.[1]) * 1024;
    return { ...(await finishStep(step, since, replica, control)), cliBytes };
  };
  const importArgs = 'customer import shop "$2" --replace --reason benchmark';
  const hasAllRows = `test $(wc -l < "$3") -eq ${size + 1}`;
  // The second table has one more row, so that the count shows when the follower has loaded it.
  const firstSize = formatInteger(size - 1);
  writeTable(table, size - 1, 0);
  const results = [await measure('import', importArgs, `grep -q ' ${firstSize} new' "$3"`)];
  await awaitCustomers(follower, size - 1);
  writeTable(table, size, 1);
  await readStall(follower);
  results.push(
    await measure('import, all changed', importArgs, `grep -q ' ${firstSize} changed' "$3"`),
  );
  // The follower's longest stall also covers the import, so compare it with the control of both rows.
  const committedAt = performance.now();
  await awaitCustomers(follower, size);
  results.push(await finishStep('another replica follows', committedAt, follower, control));
  await follower.stop();
  results.push(await measure('export', 'customer export shop', hasAllRows));
  await chargeCustomers(replica, size);
  results.push(
    await measure('usage listing', 'usage shop --limit monthly --format csv', hasAllRows),
  );
  await replica.stop();
  for (const [step, name] of [
    ['start from Redis', 'third'],
    ['start from a snapshot', 'first'],
  ] as const) {
    const since = performance.now();
    const started = await start(name);
    await awaitCustomers(started, size);
    // A replica serves no requests while it starts, so stalls do not matter.
    const stalls = { stallMs: Number.NaN, stallCpuMs: Number.NaN, controlStallMs: Number.NaN };
    results.push({ ...(await finishStep(step, since, started, control)), ...stalls });
    await started.stop();
  }
  return results;
}

async function finishStep(
  step: string,
  since: number,
  replica: Service,
  control: Service,
): Promise<Measurement> {
  return {
    step,
    seconds: (performance.now() - since) / 1000,
    cliBytes: Number.NaN,
    replicaBytes: readPeakResidentBytes(replica.child.pid),
    ...(await readStall(replica)),
    controlStallMs: (await readStall(control)).stallMs,
  };
}

export async function awaitCustomers(replica: Service, count: number): Promise<void> {
  const since = performance.now();
  while ((await replica.metricSum('weir_standing_limits')) < count) {
    if (performance.now() - since > LOAD_MS_MAX)
      throw new Error('the replica did not load all customers');
    await pause(LOAD_POLL_MS);
  }
}

async function startReplica(
  redisPort: number | undefined,
  snapshotDirectory: string,
  adminPort?: number,
): Promise<Service> {
  const env = {
    ADMIN_PORT: String(adminPort ?? (await freePort())),
    SNAPSHOT_DIR: snapshotDirectory,
    NODE_OPTIONS: `${HEAP_OPTIONS} --import=${toModuleUrl(STALL_PROBE)}`,
  };
  return startService({ main: MAIN, files: FILES, redisPort, env });
}

function toModuleUrl(code: string): string {
  return `data:text/javascript;base64,${btoa(code)}`;
}

async function readStall({ child }: Service): Promise<Stall> {
  const offset = child.output.length;
  const read = (): string => /stall_ms=(.+);/.exec(child.output.slice(offset))?.[1] ?? '';
  child.signal('SIGUSR2');
  const [elapsed, cpu] = (await until(read, (text) => text !== '')).split(',');
  return { stallMs: Number(elapsed), stallCpuMs: Number(cpu) };
}

export function formatId(index: number): string {
  return `cus_${String(index).padStart(14, '0')}`;
}

/** One customer in ten has its own limit. Another `dayShift` changes every record. */
export function writeTable(path: string, size: number, dayShift: number): void {
  writeFileSync(path, 'customer,plan,monthly,billing_day\n');
  for (let start = 0; start < size; start += ROWS_PER_WRITE) {
    const lines = Array.from({ length: Math.min(ROWS_PER_WRITE, size - start) }, (_, offset) => {
      const index = start + offset;
      const ownLimit = index % 10 === 0 ? 2000 + (index % 1000) : '';
      return `${formatId(index)},${index % 3 === 0 ? 'team' : 'pro'},${ownLimit},${1 + ((index + dayShift) % 28)}\n`;
    });
    appendFileSync(path, lines.join(''));
  }
}

/** Gives every customer a counter. */
async function chargeCustomers({ ports }: Service, size: number): Promise<void> {
  for (let start = 0; start < size; start += DESCRIPTORS_PER_REQUEST) {
    const descriptors = Array.from(
      { length: Math.min(DESCRIPTORS_PER_REQUEST, size - start) },
      (_, offset) => ({
        entries: [{ key: 'customer', value: formatId(start + offset) }],
      }),
    );
    const body = JSON.stringify({ domain: 'shop', descriptors });
    const response = await fetch(`http://127.0.0.1:${ports.http}/json`, { method: 'POST', body });
    const text = await response.text();
    if (!response.ok) throw new Error(`a request failed with status ${response.status}: ${text}`);
  }
}
