/** Two replicas behind Sentinel, with four domains, 600 customers whose names are prefixes of each other, and 120 lockouts. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { CHANGE_TOKEN, createActions, startConsole } from '../integration/console-fixture.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { SENTINEL_PRIMARY, startSentinelFixture } from '../support/redis/sentinel-fixture.ts';
import { ensureTimeInWindow } from '../support/window.ts';

export const [CUSTOMERS, BLOCKED, LOCKOUTS] = [600, 6, 120];
const LONG_ID = 'org_2f6c1e0a9b7d4c58a3e1f0d2b4c6a8e0';
const DAILY = 'unit: day, requests_per_unit';
const PATHS = ['orders', 'cart', 'items', 'stock', 'users'].map(
  (name) => `  - { key: path, value: /api/${name}, rate_limit: { name: ${name}, ${DAILY}: 9000 } }`,
);
const FILES = {
  'billing.yaml': `domain: billing
descriptors:
  - { key: account, rate_limit: { name: invoices, ${DAILY}: 1, block_for: 1h } }
  - { key: flash, rate_limit: { unit: week, algorithm: token_bucket, requests_per_unit: 1, block_for: 10m } }
`,
  'edge.yaml': `domain: edge
descriptors:
  - { key: remote_address, rate_limit: { ${DAILY}: 1000 } }
`,
  'gw.yaml': `domain: gw
descriptors:
${PATHS.join('\n')}
  - { key: tier, value: all, rate_limit: { name: api, ${DAILY}: 100000 } }
  - { key: app, rate_limit: { name: bucket, unit: hour, requests_per_unit: 6, algorithm: token_bucket, burst: 3 } }
`,
  'shop.yaml': `domain: shop
customer_key: customer
descriptors:
  - key: customer
    rate_limits:
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, keep_periods: 2, plans: { basic: 20, pro: 50, enterprise: unlimited } }
      - { name: burst, ${DAILY}: 100 }
  - { key: masked_remote_address, rate_limit: { ${DAILY}: 1000 } }
  - key: route
    value: login
    descriptors:
      - { key: masked_remote_address, rate_limit: { name: login, ${DAILY}: 1, block_for: 1h } }
`,
};

/** Adds everything to `resources`. The tab is signed in. */
export async function startLargeDeployment(resources: AsyncDisposableStack, chromiumPath: string) {
  await ensureTimeInWindow(86_400, 150);
  const sentinel = resources.use(await startSentinelFixture());
  await sentinel.tolerateDelays();
  const env = {
    REDIS_TYPE: 'SENTINEL',
    REDIS_URL: `${SENTINEL_PRIMARY},${sentinel.sentinelAddresses()}`,
  };
  const started = await startConsole(resources, chromiumPath, { files: FILES, redisPort: 0, env });
  const { second, cliEnv, page, server, problems } = started;
  /** Runs a command that makes a change, and returns its output. */
  const weir = async (line: string, reason = 'setup'): Promise<string> => {
    const [code, ...lines] = await runAdminCli(cliEnv, [...line.split(' '), '--reason', reason]);
    expect(code, lines.join('\n')).toBe(0);
    return lines.join('\n');
  };
  const folder = mkdtempSync(join(tmpdir(), 'weir-customers-'));
  resources.defer(() => rmSync(folder, { recursive: true }));
  const writeTable = (text: string): string => {
    writeFileSync(join(folder, 'customers.csv'), text);
    return join(folder, 'customers.csv');
  };
  const rows = Array.from(
    { length: CUSTOMERS - 2 },
    (_, n) =>
      `c${n},${n % 3 ? 'basic' : 'pro'},${n % 100 ? '' : 2_500_000},${n < BLOCKED ? 'yes' : ''}\n`,
  );
  const table = `customer,plan,monthly,blocked\nacme-corp,pro,,\n${LONG_ID},basic,2500000,\n${rows.join('')}`;
  await weir(`customer import shop ${writeTable(table)}`, 'first import');
  await weir(
    `customer set shop customer=${LONG_ID} --plan enterprise --from 2099-01-01 --until 2100-01-01`,
  );
  await weir('customer set shop customer=c7 --plan pro --until 2100-01-01');
  const clients = Array.from({ length: LOCKOUTS }, (_, n) =>
    n < 10
      ? (['billing', { account: `a${n}` }] as const)
      : (['shop', { route: 'login', masked_remote_address: `192.0.2.${n}/32` }] as const),
  );
  for (const status of [200, 429]) {
    const statuses = await Promise.all(
      clients.map(([domain, entries]) => second.check(domain, entries)),
    );
    expect(new Set(statuses)).toEqual(new Set([status]));
  }
  await page.setViewportSize({ width: 1280, height: 800 });
  await page.goto(`http://${server}`);
  await createActions(() => page).submitToken(CHANGE_TOKEN);
  await page.getByRole('navigation').waitFor();
  // The console's first call has no token, which Chromium logs as an error.
  expect(problems.splice(0)).toEqual([expect.stringContaining('401')]);
  /** Gives the rows of one customer all of their controls. */
  const fillRows = async (): Promise<void> => {
    await weir('customer set shop customer=c31 --limit monthly=+5 --until period-end');
    await weir('override set shop customer=c31 --limit burst=10');
    await second.check('shop', { customer: 'c31' }, 10);
  };
  return { ...started, sentinel, weir, writeTable, fillRows };
}

export type LargeDeployment = Awaited<ReturnType<typeof startLargeDeployment>>;

/** Each view's route, and a text that appears once the view has loaded. */
export const VIEWS = [
  ['overview', '2 of 2'],
  ['limits?domain=shop', 'monthly'],
  ['customers?domain=shop', 'Page 1'],
  ['customers?domain=shop&search=org_', 'org_'],
  [`customer?domain=shop&descriptor=customer%3D${LONG_ID}`, 'Scheduled'],
  ['customer?domain=shop&descriptor=customer%3Dc31', 'Forgive hits'],
  ['usage?domain=shop', ', read at'],
  ['live', 'Up to 20 decisions'],
  ['overrides', 'Expires in'],
  ['lockouts', 'account=a1'],
  ['history', 'Override set'],
  ['runbooks', 'Emergency actions'],
] as const;
