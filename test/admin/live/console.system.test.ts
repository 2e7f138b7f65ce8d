/** The console's live traffic in Chromium, with exempt, replaced, unmatched and banned requests. */
import { expect, test } from 'vitest';
import { createActions, READ_TOKEN, startConsole } from '../../integration/console-fixture.ts';
import { describeWithChromium } from '../../support/programs.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { until } from '../../support/waiting.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: client, rate_limit: { name: anonymous, unit: year, requests_per_unit: 9000 } }
  - { key: user, rate_limit: { name: per-user, unit: year, requests_per_unit: 9000, replaces: [{ name: anonymous }] } }
  - { key: ip, cidr: [10.0.0.0/8], exempt: true }
  - { key: ip, cidr: [10.6.6.6], rate_limit: { unit: year, requests_per_unit: 0 } }
  - { key: role, value: job, rate_limit: { unlimited: true, replaces: [{ name: anonymous }] } }
`;
const EXPECTED: Readonly<Record<string, RegExp>> = {
  'client=exempt + ip=10.1.2.3': /ip=10.0.0.0\/8: exempt/,
  'client=replaced + role=job': /role=job: unlimited/,
  'client=counted + role=job + user=ann + ip=192.0.2.7': /per-user: \d+ of 9,000/,
  'client=banned + ip=10.6.6.6': /Blocked/,
  'usr=typo': /No limit/,
};

describeWithChromium('the console', (executablePath) => {
  test('tells exempt, replaced and unmatched requests apart', async () => {
    await using resources = new AsyncDisposableStack();
    const options = { files: { 'shop.yaml': LIMITS } };
    const { first, page, server } = await startConsole(resources, executablePath, options);
    const { row, see, submitToken, visit } = createActions(() => page);
    await page.goto(`http://${server}/`);
    await submitToken(READ_TOKEN);
    await visit('Live traffic');
    for (const [request, limit] of Object.entries(EXPECTED)) {
      const shown = row(request.split(' ')[0] as string);
      const send = async (): Promise<number> => {
        const body = formatRequest('shop', request);
        await fetch(`http://127.0.0.1:${first.ports.http}/json`, { method: 'POST', body });
        return shown.count();
      };
      await until(send, (count) => count > 0);
      expect(await shown.first().textContent()).toMatch(limit);
    }
    await page.getByRole('link', { name: 'ip=10.1.2.3' }).first().click();
    await see(/^Exempt$/);
    await visit('Overview');
    await page.getByText(/^Requests, <?\d+% exempt$/).waitFor();
  });
});
