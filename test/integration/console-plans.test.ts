/** Sells and changes plans in the console, in Chromium. */
import { expect, onTestFinished, test } from 'vitest';
import { METERED, startSeller, TOKENS } from '../customers/records/plans-fixture.ts';
import { auditPage, launchBrowser, openPage } from '../support/console-page.ts';
import { describeWithChromium } from '../support/programs.ts';

describeWithChromium('plans in the console', (chromiumPath) => {
  async function start(limits = METERED) {
    const [shop, browser] = await Promise.all([
      startSeller({}, limits),
      launchBrowser(chromiumPath),
    ]);
    const { page, problems } = await openPage(browser);
    onTestFinished(async () => {
      await browser.close();
      expect(problems).toEqual([]);
    });
    await shop.send(1, 'customer=acme,meter=requests');
    await shop.send(100, TOKENS);
    const dialog = page.getByRole('dialog');
    const see = (text: string) => page.getByText(text).filter({ visible: true }).first().waitFor();
    /** Opens a dialog, fills in its fields, and submits it once the preview shows the effect. */
    const change = async (button: string, fields: Record<string, string>, effect: string) => {
      await page.getByRole('button', { name: button, exact: true }).first().click();
      for (const [label, value] of Object.entries({ ...fields, Reason: 'r', 'Your name': 'ann' })) {
        const field = dialog.getByLabel(label, { exact: true });
        await (label === 'Plan' ? field.selectOption(value) : field.fill(value));
      }
      await dialog.getByText(effect).first().waitFor();
      await dialog.locator('[type=submit]').click();
      await dialog.waitFor({ state: 'hidden' });
    };
    const open = (route: string) => page.goto(`${new URL(shop.url).origin}/#/${route}`);
    return { shop, page, see, change, open };
  }

  test('a trial, a top-up and a downgrade from the search box, and an import that removes the plan', async () => {
    const { shop, page, see, change, open } = await start();
    await open('overview');
    await page.getByRole('combobox', { name: 'Search' }).fill('acme');
    await page.getByRole('option').filter({ hasText: TOKENS }).waitFor();
    await page.keyboard.press('Enter');
    await change(
      'Top up',
      { 'Amount to add': '10,000' },
      '10,100/month instead of 100/month until',
    );
    await change(
      'Schedule plan',
      { Plan: 'pro', Until: '2100-01-01' },
      '600/day instead of 60/day until',
    );
    await see('then no plan');
    expect(await shop.readLimit()).toBe(11_000);
    await change('Change plan', { Plan: 'pro' }, "this ends 'plan pro until");
    await page.getByText('then no plan').waitFor({ state: 'hidden' });
    await change(
      'Schedule plan',
      { Plan: 'basic', From: 'period-end' },
      '300/month instead of 1,000/month from',
    );
    await page.getByText('Scheduled', { exact: true }).waitFor();
    expect(await auditPage(page)).toEqual([]);
    await change('Remove', {}, "this ends 'plan basic from");
    expect(await shop.get('customer=acme')).toMatchObject({
      customer: { plan: 'pro', datedValues: [{ limit: { amount: '+10000' } }] },
    });
    await open('customers');
    await see('tokens=+10');

    // Only an import that removes unlisted customers asks for a confirmation, which precedes the examples.
    await page.getByRole('button', { name: 'Import CSV' }).click();
    const buffer = Buffer.from('customer,plan\nacme,\n');
    await page.getByLabel('CSV file').setInputFiles({ name: 'a.csv', mimeType: '', buffer });
    await page.getByLabel('Reason').fill('r');
    for (const isReplace of [false, true]) {
      await page.getByLabel('Remove the customers').setChecked(isReplace);
      await page.getByRole('button', { name: 'Preview import' }).click();
      await see('Examples');
      const text = await page.getByRole('dialog').innerText();
      expect(/confirm:\s+Remove .*Examples/s.test(text), text).toBe(isReplace);
      await page.getByRole('button', { name: 'Back' }).click();
    }
  });

  test('a meter leads to the whole customer, whose verdict covers every meter', async () => {
    const { shop, page, see, change, open } = await start(
      `${METERED}    rate_limit: { unit: day, requests_per_unit: 9 }\n`,
    );
    await open('usage?domain=shop&limit=requests');
    await page.getByRole('link', { name: /acme/ }).click();
    await page.getByRole('heading', { name: 'customer=acme', exact: true }).waitFor();
    await see('by the limit tokens (100/month)');
    await page.getByRole('link', { name: /requests/ }).click();
    await see('Another limit rejects these requests');
    await change('Change plan', { Plan: 'pro' }, 'tokens: 1,000/month');
    expect(await shop.send(0, TOKENS)).toBe(200);
    expect((await shop.run('customer list shop')).split('\n').slice(1)).toEqual([
      'customer=acme | pro',
    ]);
  });
});
