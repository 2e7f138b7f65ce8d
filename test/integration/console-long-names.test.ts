import { expect, onTestFinished, test } from 'vitest';
import { GATEWAY_FILES, ROUTES } from '../admin/api/gateway-limits.ts';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { auditWidths, launchBrowser, openPage } from '../support/console-page.ts';
import { describeWithChromium } from '../support/programs.ts';
import { formatRequest } from '../support/replica-pair.ts';

describeWithChromium('the console', (chromiumPath) => {
  test("fits a client's page with Envoy Gateway's names", async () => {
    const { port: redisPort } = await startOwnRedis();
    const replica = await startAdminReplica({ files: GATEWAY_FILES, redisPort });
    const domain = 'default/eg/http';
    const descriptor = `${ROUTES.search}=${ROUTES.search},rule-1-match-0=eve,rule-1-match-1=org`;
    for (let time = 0; time < 3; time += 1) await replica.json(formatRequest(domain, descriptor));
    const browser = await launchBrowser(chromiumPath);
    onTestFinished(() => browser.close());
    const { page } = await openPage(browser);
    const query = new URLSearchParams({ domain, descriptor });
    await page.goto(new URL(`/#/customer?${query}`, replica.url).href);
    for (const text of ['3 of 2', 'The limit httproute'])
      await page.getByText(text).first().waitFor();

    const lines = (await page.innerText('main')).split('\n');
    expect(lines.filter((line) => line.split(ROUTES.search).length > 2)).toEqual([]);
    expect(await auditWidths(page)).toEqual([]);
  });
});
