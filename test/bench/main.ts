/**
 * `npm run bench` measures Weir against a baseline in the same run. It prints its tables and saves them in
 * .cache/bench-results.md, the source of the figures in docs/reference/performance.md. These options only print:
 *
 * - `--quick` measures the most important rows in less than a minute.
 * - `--peer ADDRESS,PID` compares Weir with another RateLimitService (see peer.ts).
 * - `--customers` measures import, export, usage listing and start with up to a million customers (see customers.ts).
 *   It then compares the cost of a request with and without `customer_key`. `--rows customer_key` runs only that part.
 * - `--cost` measures the total cost of the service and Redis (see cost/total-cost.ts).
 * - `--leased [--control MAIN]` measures leased rates and many leased keys, beside another build's `main.js`.
 * - `--sizing` compares measurements with the estimates of `weir plan`.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from '../../scripts/build.mjs';
import { describeMachine, FULL, QUICK, runBench } from './bench.ts';
import { runTotalCost } from './cost/total-cost.ts';
import { compareCustomerKey } from './customer-key.ts';
import {
  CUSTOMERS_FULL,
  CUSTOMERS_QUICK,
  type CustomerEffort,
  runCustomerBench,
} from './customers.ts';
import { MAIN } from './lean.ts';
import { runLeasedRates } from './leased-rates.ts';
import { pinGenerator } from './one-core.ts';
import { parsePeer, runPeerComparison } from './peer.ts';
import { runSizing } from './sizing.ts';
import type { Peer } from './target.ts';

const RESULTS = fileURLToPath(new URL('../../.cache/bench-results.md', import.meta.url));

const { values } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    sizing: { type: 'boolean', default: false },
    customers: { type: 'boolean', default: false },
    leased: { type: 'boolean', default: false },
    control: { type: 'string' },
    peer: { type: 'string' },
    cost: { type: 'boolean', default: false },
    'peer-command': { type: 'string' },
    rows: { type: 'string' },
    rounds: { type: 'string' },
  },
});
// These variables predate `--peer`.
const { BENCH_OTHER, BENCH_OTHER_PID } = process.env;
const peerFromEnv = BENCH_OTHER ? [BENCH_OTHER, BENCH_OTHER_PID].filter(Boolean).join() : undefined;
const peer = values.peer ?? peerFromEnv;
const effort = values.quick ? QUICK : FULL;
const print = (text: string): void => console.log(text);
if (values.sizing) await runSizing(effort, print);
else if (values.cost) await measureTotalCost();
else if (values.customers) await measureCustomers();
else if (values.leased) await measureLeases(values.control);
else if (peer !== undefined) await compareWithPeer(parsePeer(peer));
else await measureAll();

async function measureCustomers(): Promise<void> {
  await build();
  print(await describeMachine());
  const sizes = values.quick ? CUSTOMERS_QUICK : CUSTOMERS_FULL;
  if (values.rows !== 'customer_key') await runCustomerBench(sizes, print);
  await compareCustomerKey(sizes.at(-1) as CustomerEffort[number], print);
}

/** With `--quick`, the run has fewer distinct values and no column for 0.3.0. */
async function measureTotalCost(): Promise<void> {
  const rounds = Number(values.rounds ?? effort.rounds);
  if (!Number.isInteger(rounds) || rounds < 1)
    throw new Error(`invalid --rounds '${values.rounds}': expected a positive integer`);
  print(await describeMachine());
  await build();
  pinGenerator();
  await runTotalCost({
    main: MAIN,
    peerCommand: values['peer-command']?.split(' ') ?? null,
    rows: values.rows?.split(',') ?? [],
    hasBaselineColumn: !values.quick,
    rounds,
    roundMs: FULL.roundMs,
    values: values.quick ? 10_000 : 100_000,
    print,
  });
}

async function compareWithPeer(target: Peer): Promise<void> {
  await build();
  await runPeerComparison(target, { effort, print, main: MAIN });
}

async function measureLeases(control: string | undefined): Promise<void> {
  await build();
  const mains = { Weir: MAIN, ...(control === undefined ? {} : { control }) };
  await runLeasedRates(mains, values.quick ? 1 : 5, print);
}

async function measureAll(): Promise<void> {
  const measured = await runBench({ effort, isQuick: values.quick, print });
  if (values.quick) return;
  mkdirSync(dirname(RESULTS), { recursive: true });
  writeFileSync(RESULTS, `# Benchmark results\n\n${measured}\n`);
  print(`Saved the results in ${RESULTS}`);
}
