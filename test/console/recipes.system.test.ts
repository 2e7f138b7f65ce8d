/** Given only a client's ID or address, the console's search leads to the limit that rejected it, in the manual's recipes. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { startAdminReplica } from '../support/admin-replica.ts';
import { auditPage } from '../support/console-page.ts';
import { findRecipe } from '../support/docs/limits-page.ts';
import {
  buildCaseFiles,
  exhaustLimit,
  listRejectionCases,
} from '../support/docs/rejection-cases.ts';
import { describeWithChromium } from '../support/programs.ts';
import { formatRequest, startReplica } from '../support/replica-pair.ts';
import { expectRejection, openConsole, searchWithEnter } from './recipe-search.ts';

const TENANTS = findRecipe('Limit each tenant and each user within it').limits;
const asUser = (tenant: string, user: string): string =>
  `tenant=${tenant} + tenant=${tenant},user=${user}`;

// The replica's clock stands still, so the recipes keep their periods. Within a day, every fixed window ends.
beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2027, 0, 31, 12) }));
afterEach(() => void vi.useRealTimers());

describeWithChromium("the console's search", (chromiumPath) => {
  // recipes.extended.test.ts takes every case.
  test('finds a limit that lacks the ID, also after its window has reset', async () => {
    const all = listRejectionCases();
    const cases = all.flatMap((given) =>
      given.ids.filter((id) => !given.descriptor.includes(id)).map((id) => ({ given, id })),
    );
    const sample = [
      ...new Map(cases.map((item) => [item.given.title.split(':')[0], item])).values(),
    ];
    expect(sample.length).toBeGreaterThan(5);
    const replica = await startAdminReplica({ files: buildCaseFiles(all) });
    const page = await openConsole(chromiumPath, replica.url);
    const send = async (domain: string, text: string): Promise<number> =>
      (await replica.json(formatRequest(domain, text))).status;
    for (const { given } of sample) await exhaustLimit(given, send);
    vi.setSystemTime(Date.now() + 23 * 3_600_000);
    for (const { given, id } of sample) await expectRejection(page, given, id);
  });

  test("lists both clients that share an ID, and finds a user during another tenant's flood", async () => {
    const replica = await startReplica(TENANTS.replace('150', '1'));
    const page = await openConsole(chromiumPath, replica.url);
    const readVerdict = () => page.locator('.verdict').innerText();
    for (const user of ['first', 'ann']) await replica.send(asUser('acme', user));
    for (let user = 0; user < 1100; user += 1) await replica.send(asUser('acme', `u${user}`));
    for (const user of ['first', 'ann', 'bob']) await replica.send(asUser('bits', user));

    const shared = await searchWithEnter(page, 'ann');
    expect(shared).toMatch(/^tenant=\w+,user=ann\n.*\ntenant=\w+,user=ann\n.*Several clients/s);
    expect(await auditPage(page)).toEqual([]);

    expect(await searchWithEnter(page, 'bob')).toBeNull();
    expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe('tenant=bits,user=bob');
    expect(await readVerdict()).toMatch(
      /^Another limit rejects these requests\s+tenant=bits is rej/,
    );

    // The flood's last users are not recorded, so nothing may say that they sent no requests.
    const unrecorded = await searchWithEnter(page, 'u1099');
    expect(unrecorded).toMatch(/Traffic unknown.*Incomplete/s);
    expect(unrecorded).not.toContain('No traffic seen');
    vi.setSystemTime(Date.now() + 120_000);
    await page.evaluate(
      "location.hash = '#/customer?domain=shop&descriptor=tenant=acme,user=u1099'",
    );
    await page.getByText('rejected too many requests with tenant=acme').waitFor();
    expect(await page.locator('.verdict.neutral').innerText()).toMatch(/^Allowed.*is incomplete/s);
  });
});
