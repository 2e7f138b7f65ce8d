/**
 * `npm run bench` measures the figures in docs/reference/performance.md and the unit costs of `weir plan`. It needs
 * Linux and an idle machine. After each row, it saves the report in .cache/bench-results.md.
 *
 * - `--peer-command PATH` starts envoyproxy/ratelimit for comparison. `--peer` alone starts the `ratelimit` on the PATH.
 * - `--peer HOST:PORT[,PID[,REDIS_PID]]` compares with a service that is already running (see running-peer.ts).
 * - `--baseline DIR` compares with another checkout instead of the previous release. That checkout runs twice, to show
 *   the noise. `--baseline none` omits the comparison.
 * - `--rows A,B` measures only these rows, and keeps the saved results of the others. `typical-10`, `typical-50`,
 *   `typical-200`, `import`, `customers`, `cpu-limit`, which needs root, and the SURGE_ROWS and STALL_ROWS of rows.ts
 *   run only if named. `surges` and `stalls` name all of those.
 * - `--report` measures nothing, and formats the saved results again.
 * - `--quick` is short for `--rows 2000,saturation --rounds 1`, and `--customers` for `--rows customers`.
 * - `--leased [--control MAIN]` measures leased limits instead, beside another build's `main.js`.
 * - `--rounds`, `--round-ms`, `--values` and `--records` change the size of the run.
 * - `--cost` and `--sizing` select the default run, which includes both.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from '../../scripts/build.mjs';
import { fromPath } from '../../scripts/program-sources.mjs';
import { parseInteger } from '../../src/cli/options.ts';
import type { HeaderBlocks } from '../support/clients/h2c-connection.ts';
import { findRedisProgram, readPrograms } from '../support/programs.ts';
import { measureCpuLimit } from './cpu-limit.ts';
import { measureCustomers } from './customers.ts';
import { recordHeaders } from './envoy-headers.ts';
import { MAIN } from './footprint.ts';
import { measureIdle } from './idle.ts';
import { measureImport } from './import.ts';
import { runLeasedRates } from './leased-rates.ts';
import { measureLoads, type Session } from './measure.ts';
import { describePinning, pinGenerator } from './one-core.ts';
import { measureBackgroundLoad } from './process-usage.ts';
import { buildPrograms, PREVIOUS } from './programs.ts';
import { formatProgress, formatReport } from './report.ts';
import {
  LOAD_ROWS,
  type Results,
  STALL_ROWS,
  SURGE_ROWS,
  type Tracing,
  TYPICAL_ROWS,
} from './rows.ts';
import { parsePeer } from './running-peer.ts';
import { measureStalls } from './stall.ts';
import { measureSurges } from './surge.ts';
import { measureTypical } from './typical.ts';

const SAVED = fileURLToPath(new URL('../../.cache/bench-results', import.meta.url));
const DEFAULT_ROWS = ['idle', ...LOAD_ROWS.map(({ id }) => id)];
const QUICK_ROWS = ['2000', 'saturation'];
const SURGE_IDS = SURGE_ROWS.map(({ id }) => id);
const STALL_IDS = STALL_ROWS.map(({ id }) => id);
const ROW_SETS: Readonly<Record<string, string[]>> = { surges: SURGE_IDS, stalls: STALL_IDS };
const ALL_ROWS = [
  ...DEFAULT_ROWS,
  ...TYPICAL_ROWS.map(({ id }) => id),
  ...SURGE_IDS,
  ...STALL_IDS,
  'import',
  'customers',
  'cpu-limit',
];
/** The benchmark warns if other processes use more cores than this. */
const BUSY_CORES_MAX = 0.3;

const { values: options } = parseArgs({
  // parseArgs has no optional values.
  args: process.argv.slice(2).map((arg, index, args) => {
    const hasValue = args[index + 1]?.startsWith('--') === false;
    return arg === '--peer' && !hasValue ? '--peer=' : arg;
  }),
  options: {
    'peer-command': { type: 'string' },
    rows: { type: 'string' },
    report: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    'round-ms': { type: 'string', default: '1500' },
    values: { type: 'string', default: '10000' },
    records: { type: 'string' },
    quick: { type: 'boolean', default: false },
    customers: { type: 'boolean', default: false },
    leased: { type: 'boolean', default: false },
    control: { type: 'string' },
    cost: { type: 'boolean' },
    sizing: { type: 'boolean' },
    peer: { type: 'string' },
    baseline: { type: 'string' },
  },
});
// These variables predate `--peer`.
const { BENCH_OTHER, BENCH_OTHER_PID } = process.env;
const peer = options.peer ?? (BENCH_OTHER && [BENCH_OTHER, BENCH_OTHER_PID].filter(Boolean).join());
const rounds = parseInteger('--rounds', options.rounds ?? (options.quick ? '1' : '5'), 1, 99);
const presetRows = options.customers ? ['customers'] : options.quick ? QUICK_ROWS : undefined;
const namedRows = options.rows?.split(',').flatMap((row) => ROW_SETS[row] ?? row);
const selectedRows = namedRows ?? presetRows;
const rows = selectedRows ?? DEFAULT_ROWS;
const unknown = rows.find((row) => !ALL_ROWS.includes(row));
if (unknown !== undefined)
  throw new Error(`invalid --rows '${unknown}': expected any of ${ALL_ROWS.join(', ')}`);
const keepsSaved = (options.report || selectedRows !== undefined) && existsSync(`${SAVED}.json`);
const results: Results = keepsSaved ? JSON.parse(readFileSync(`${SAVED}.json`, 'utf8')) : {};

if (options.leased) {
  await build();
  const mains = { Weir: MAIN, ...(options.control !== undefined && { control: options.control }) };
  await runLeasedRates(mains, rounds, console.log);
} else {
  if (!options.report) await measure();
  console.log(`\n${save()}`);
}

async function measure(): Promise<void> {
  const records = options.records ?? (options.quick ? '10000' : '1000000');
  const customers = parseInteger('--records', records, 1, 1e6);
  const session: Session = {
    rounds,
    roundMs: parseInteger('--round-ms', options['round-ms'], 10, 60_000),
    values: parseInteger('--values', options.values, 1, 1e6),
    runningPeer: peer ? parsePeer(peer) : undefined,
    programs: buildPrograms(findPeerCommand(), options.baseline),
    onResults: (finished) => {
      Object.assign(results, finished);
      save();
      console.log(`\nAfter ${Math.round(process.uptime())} s:\n${formatProgress(finished)}`);
    },
    onFailure: (message) => {
      console.error(`FAILED: ${message}`);
      process.exitCode = 1;
    },
  };
  console.log(await describeMachine());
  console.log(`Baseline: ${options.baseline ?? `Weir ${PREVIOUS.version}`}`);
  pinGenerator();
  // A row that fails must not show the results of an earlier run.
  for (const row of rows) results[row] = {};
  const fail = (row: string) => (error: unknown) => session.onFailure(`row ${row}: ${error}`);
  if (rows.includes('idle')) await measureIdle(session).catch(fail('idle'));
  const loadRows = LOAD_ROWS.filter(({ id }) => rows.includes(id));
  const surgeRows = SURGE_ROWS.filter(({ id }) => rows.includes(id));
  const typicalRows = TYPICAL_ROWS.filter(({ id }) => rows.includes(id));
  const stallRows = STALL_ROWS.filter(({ id }) => rows.includes(id));
  const needsPlain = typicalRows.length + stallRows.length > 0 || rows.includes('import');
  const headers = await recordAllHeaders([
    ...[...loadRows, ...surgeRows].map((row) => row.tracing),
    ...(needsPlain ? (['plain'] as const) : []),
  ]);
  await measureTypical(typicalRows, { ...session, headers }).catch(fail('typical'));
  await measureLoads(loadRows, { ...session, headers });
  await measureSurges(surgeRows, { ...session, headers }).catch(fail('surges'));
  await measureStalls(stallRows, { ...session, headers });
  if (rows.includes('import')) await measureImport({ ...session, headers }).catch(fail('import'));
  if (rows.includes('cpu-limit')) await measureCpuLimit(session).catch(fail('cpu-limit'));
  if (rows.includes('customers'))
    await measureCustomers(customers, session).catch(fail('customers'));
}

async function recordAllHeaders(tracings: readonly Tracing[]): Promise<Map<Tracing, HeaderBlocks>> {
  const { envoy } = readPrograms();
  const headers = new Map<Tracing, HeaderBlocks>();
  for (const tracing of new Set(tracings)) {
    if (envoy.kind === 'absent') throw new Error(`cannot record Envoy's calls: ${envoy.reason}`);
    headers.set(tracing, await recordHeaders(envoy.path, tracing));
  }
  return headers;
}

function findPeerCommand(): string[] | undefined {
  const command = options['peer-command']?.split(' ');
  if (command !== undefined || options.peer !== '') return command;
  try {
    return [fromPath('ratelimit')];
  } catch {
    throw new Error(
      'cannot start the peer: no ratelimit on the PATH. Pass --peer-command PATH, or --peer HOST:PORT if it is running',
    );
  }
}

function save(): string {
  writeFileSync(`${SAVED}.json`, JSON.stringify(results));
  const report = formatReport(results);
  writeFileSync(`${SAVED}.md`, `${report}\n`);
  return report;
}

async function describeMachine(): Promise<string> {
  const { stdout } = spawnSync(findRedisProgram(), ['--version'], { encoding: 'utf8' });
  const versions = `Node.js ${process.versions.node}, Redis ${/v=([\d.]+)/.exec(stdout)?.[1]}`;
  const machine = `${cpus().length} cores (${cpus()[0]?.model}), ${versions}; ${describePinning()}.`;
  const busyCores = await measureBackgroundLoad(1000);
  if (busyCores <= BUSY_CORES_MAX) return machine;
  return `${machine}\nThe machine is busy: other processes use ${busyCores.toFixed(1)} cores.`;
}
