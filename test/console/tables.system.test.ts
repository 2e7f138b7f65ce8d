/** Which rows the console's tables of clients and rejections show, in Chromium. */
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { launchBrowser, openPage } from '../support/console-page.ts';
import { describeWithChromium } from '../support/programs.ts';
import { formatRequest } from '../support/replica-pair.ts';

const FILES = {
  'api.yaml': `domain: api
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1000 } }
`,
  'web.yaml': `domain: web
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1 } }
  - { key: ip, cidr: [192.0.2.1], rate_limit: { unit: year, requests_per_unit: 0 } }
  - key: tenant
    rate_limits:
      - { name: first, unit: year, requests_per_unit: 3 }
      - { name: second, unit: year, requests_per_unit: 3 }
      - { name: trial, unit: year, requests_per_unit: 3, shadow_mode: true }
`,
};

/** Returns the cells of each row in the card with this title. */
async function readRows(page: Page, title: string): Promise<string[][]> {
  const heading = page.getByRole('heading', { name: title, exact: true });
  const rows = page.locator('.card').filter({ has: heading }).locator('tbody tr');
  await rows.first().waitFor();
  return Promise.all((await rows.all()).map((row) => row.locator('td').allInnerTexts()));
}

describeWithChromium('the console', (chromiumPath) => {
  async function start() {
    const { port: redisPort } = await startOwnRedis();
    const replica = await startAdminReplica({ files: FILES, redisPort });
    const browser = await launchBrowser(chromiumPath);
    onTestFinished(() => browser.close());
    const { page } = await openPage(browser);
    const send = async (domain: string, descriptor: string, times: number) => {
      for (let time = 0; time < times; time += 1)
        await replica.json(formatRequest(domain, descriptor));
    };
    const open = (route: string) => page.goto(new URL(`/#/${route}`, replica.url).href);
    const openClient = (descriptor: string) =>
      open(`customer?${new URLSearchParams({ domain: 'web', descriptor })}`);
    return { weir: replica.weir, page, send, open, openClient };
  }

  test('lists the busiest client first, although another domain has more rejected clients than rows', async () => {
    const { page, send, open } = await start();
    for (let user = 0; user < 9; user += 1) await send('web', `user=u${user}`, 3);
    await send('api', 'user=busiest', 30);
    await open('');
    await expect
      .poll(async () => (await readRows(page, 'Busiest clients')).map(([client]) => client))
      .toEqual([
        expect.stringContaining('user=busiest'),
        ...Array(7).fill(expect.stringContaining('user=u')),
      ]);
  });

  test("lists a block's rejections once, and those of limits once per limit", async () => {
    const { weir, page, send, openClient } = await start();
    await send('web', 'tenant=acme', 5);
    await weir('override', 'set', 'web', 'tenant=acme', '--limit', '0', '--reason', 'abuse');
    await send('web', 'tenant=acme', 4);
    await openClient('tenant=acme');
    const rows = await readRows(page, 'Recent rejections');
    expect(rows.map(([cause, requests]) => `${requests} ${cause}`)).toEqual([
      expect.stringMatching(/^4 A block/),
      ...Array(2).fill(expect.stringMatching(/^2 The limit/)),
    ]);
  });

  test('shows no count and no meter for a limit of 0', async () => {
    const { page, send, openClient } = await start();
    await send('web', 'ip=192.0.2.1', 1);
    await openClient('ip=192.0.2.1');
    expect((await readRows(page, 'Usage')).map(([, used]) => used)).toEqual(['Not counted']);
    expect(await page.locator('.meter').count()).toBe(0);
  });
});
