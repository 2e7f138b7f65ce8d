/**
 * `npm run bench:console` times the console's views with many customers and rules, and measures what an open console
 * adds to the replica's CPU time under constant load. Each round measures a closed console as the control.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Page } from 'playwright-core';
import { build } from '../../scripts/build.mjs';
import { pause } from '../support/child.ts';
import { LoadClient } from '../support/clients/load-client.ts';
import { launchBrowser, openPage } from '../support/console-page.ts';
import { freePort } from '../support/free-ports.ts';
import { readPrograms } from '../support/programs.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';
import { MAIN } from './footprint.ts';
import { median } from './median.ts';
import { readCpuMs } from './process-usage.ts';
import { formatTable } from './report.ts';

const RULES = 10_000;
const LOAD_MS = 4000;
/** Replicas stop sampling 5 seconds after the last call. */
const IDLE_AFTER_MS = 6000;
const IMPORT_MS_MAX = 900_000;

const { values } = parseArgs({
  options: {
    customers: { type: 'string', default: '1000000' },
    rounds: { type: 'string', default: '5' },
    rate: { type: 'string', default: '15000' },
  },
});
const [customers, rounds, ratePerSecond] = [
  Number(values.customers),
  Number(values.rounds),
  Number(values.rate),
];

function buildLimits(): string {
  const paths = Array.from(
    { length: RULES - 1 },
    (_, index) =>
      `  - { key: path, value: /p${index}, rate_limit: { unit: hour, requests_per_unit: 1000 } }\n`,
  );
  return `domain: shop
descriptors:
  - { key: customer, rate_limit: { unit: day, requests_per_unit: 10, plans: { pro: 1000000 } } }
${paths.join('')}`;
}

async function measureMs(action: () => Promise<unknown>): Promise<number> {
  const since = performance.now();
  await action();
  return performance.now() - since;
}

async function importCustomers(page: Page, path: string): Promise<void> {
  await page.getByRole('button', { name: 'Import CSV' }).click();
  await page.getByLabel('CSV file').setInputFiles(path);
  await page.getByLabel('Reason').fill('benchmark');
  await page.getByLabel('Your name').fill('benchmark');
  await page.getByRole('button', { name: 'Preview import' }).click();
  await page.getByRole('button', { name: /^Import .* rows/ }).click({ timeout: IMPORT_MS_MAX });
  await page.getByText('Customers imported').waitFor({ timeout: IMPORT_MS_MAX });
}

/** Each step ends when its result is on the screen. Searches include the pause after typing. */
async function measureViews(page: Page): Promise<string[][]> {
  const open = (route: string, text: string) => async () => {
    await page.evaluate(`location.hash = '#/${route}'`);
    await page.getByText(text).first().waitFor();
  };
  const search = async (): Promise<void> => {
    await page.getByRole('combobox', { name: 'Search' }).fill(`${customers - 1}x`);
    await page.getByRole('option', { name: `customer=c${customers - 1}x` }).waitFor();
    await page.keyboard.press('Escape');
  };
  const steps = Object.entries({
    'list rules': open('limits', 'path=/p0'),
    'list and summarize customers': open('customers', 'Largest: pro'),
    'filter rules': open(`limits?search=p${RULES - 2}`, `path=/p${RULES - 2}`),
    'open a customer': open('customer?domain=shop&descriptor=customer%3Dc7x', 'Billing day'),
    'search for part of an ID': search,
  });
  const times = steps.map((): number[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, [, step]] of steps.entries()) times[index]?.push(await measureMs(step));
  }
  return steps.map(([title], index) => [title, median(times[index] ?? []).toFixed(0)]);
}

/** Returns the replica's CPU time per request, in µs. A tenth of the requests are from clients that are rejected. */
async function measureCpu(service: Service): Promise<number> {
  const requests = Array.from({ length: 1000 }, (_, index) => ({
    domain: 'shop',
    descriptors: [
      { entries: [{ key: 'customer', value: index % 10 === 0 ? `free${index}` : `c${index}x` }] },
    ],
  }));
  const before = readCpuMs(service.child.pid);
  const load = await LoadClient.start({
    port: service.ports.grpc,
    ratePerSecond,
    durationMs: LOAD_MS,
    requests,
    connections: 8,
  });
  await load.done;
  return (1e6 * (readCpuMs(service.child.pid) - before)) / (ratePerSecond * LOAD_MS);
}

async function measureCost(page: Page, url: string, service: Service): Promise<string[][]> {
  const views = { overview: 'Busiest limits', live: 'Up to 20 decisions' };
  const samples: Record<string, number>[] = [];
  await measureCpu(service);
  for (let round = 0; round < rounds; round++) {
    await page.goto('about:blank');
    await pause(IDLE_AFTER_MS);
    const sample: Record<string, number> = { closed: await measureCpu(service) };
    for (const [view, text] of Object.entries(views)) {
      await page.goto(`${url}/#/${view}`);
      await page.getByText(text).waitFor();
      sample[view] = await measureCpu(service);
    }
    samples.push(sample);
  }
  return ['closed', ...Object.keys(views)].map((view) => {
    const ratios = samples.map((sample) => sample[view]! / sample['closed']!);
    const range = `${Math.min(...ratios).toFixed(3)} to ${Math.max(...ratios).toFixed(3)}`;
    return [
      view,
      median(samples.map((sample) => sample[view]!)).toFixed(1),
      median(ratios).toFixed(3),
      range,
    ];
  });
}

const { chromium } = readPrograms();
if (chromium.kind !== 'program') throw new Error(chromium.reason);
await build();
const directory = mkdtempSync(join(tmpdir(), 'weir-bench-'));
const table = join(directory, 'customers.csv');
writeFileSync(
  table,
  `customer,plan\n${Array.from({ length: customers }, (_, index) => `c${index}x,pro\n`).join('')}`,
);
const redis = await startRedis();
const adminPort = String(await freePort());
const service = await startService({
  main: MAIN,
  files: { 'shop.yaml': buildLimits() },
  redisPort: redis.port,
  env: { ADMIN_PORT: adminPort },
});
const browser = await launchBrowser(chromium.path);
try {
  const { page, problems } = await openPage(browser);
  const url = `http://127.0.0.1:${adminPort}`;
  await page.goto(`${url}/#/customers`);
  const importMs = await measureMs(() => importCustomers(page, table));
  console.log(`${customers} customers and ${RULES} rules; medians of ${rounds} rounds\n`);
  console.log(
    formatTable(['', 'ms'], [['import, once', importMs.toFixed(0)], ...(await measureViews(page))]),
  );
  const titles = [
    `console at ${ratePerSecond} requests/s`,
    'µs of CPU per request',
    'ratio to closed',
    'range',
  ];
  console.log(`\n${formatTable(titles, await measureCost(page, url, service))}`);
  if (problems.length > 0) throw new Error(`the browser reported errors: ${problems.join('; ')}`);
} finally {
  await browser.close();
  await Promise.all([service, redis].map((each) => each[Symbol.asyncDispose]()));
  rmSync(directory, { recursive: true });
}
