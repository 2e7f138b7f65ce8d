/** Does what support does with a ticket: types a client's ID or address into the console, and presses Enter. */
import type { Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { launchBrowser, openPage } from '../support/console-page.ts';
import type { RejectionCase } from '../support/docs/rejection-cases.ts';

/** Returns the text of each recent rejection, and the descriptor that caused it. */
const READ_REJECTIONS = `[...document.querySelectorAll('.card')]
  .filter((card) => card.querySelector('h2')?.textContent === 'Recent rejections')
  .flatMap((card) => [...card.querySelectorAll('tbody td:first-child')])
  .map((cell) => ({
    limit: cell.querySelector('strong').textContent,
    descriptor: new URLSearchParams(cell.querySelector('a').hash).get('descriptor'),
  }))`;

/** Opens the console of the replica with that admin URL. The browser closes when the test finishes. */
export async function openConsole(chromiumPath: string, adminUrl: string): Promise<Page> {
  const browser = await launchBrowser(chromiumPath);
  const { page, problems } = await openPage(browser);
  onTestFinished(async () => {
    await browser.close();
    expect(problems).toEqual([]);
  });
  await page.goto(`${new URL(adminUrl).origin}/#/blank`);
  return page;
}

/** Resolves with the text of the list if it stays open, or with null if a client's page has opened. */
export async function searchWithEnter(page: Page, text: string): Promise<string | null> {
  await page.evaluate("location.hash = '#/blank'");
  await page.getByRole('heading', { name: 'Not found' }).waitFor();
  const box = page.getByRole('combobox', { name: 'Search' });
  await box.fill(text);
  await box.press('Enter');
  const undecided = page
    .locator('.suggestions')
    .filter({ hasText: /Choose|No matches|Incomplete/ });
  const list = undecided.filter({ hasNot: page.getByRole('option', { selected: true }) });
  await page.locator('.verdict').or(list).waitFor();
  return page.url().endsWith('blank') ? await list.innerText() : null;
}

/** Enter must open a page of the client that is not green, and lists the limit that rejected the request. */
export async function expectRejection(
  page: Page,
  given: RejectionCase,
  id: string,
  query = id,
): Promise<void> {
  const { title, domain, descriptor, name, size } = given;
  const message = `${title}, by ${id}`;
  expect(await searchWithEnter(page, query), message).toBeNull();
  await page.getByText(/^On \d+ running replica/).waitFor();
  const params = Object.fromEntries(new URLSearchParams(page.url().split('?')[1]));
  expect(params, message).toEqual({ domain, descriptor: expect.stringContaining(`=${id}`) });
  expect(await page.locator('.verdict').getAttribute('class'), message).toMatch(/bad|warning/);
  const rows = await page.evaluate<{ limit: string; descriptor: string }[]>(READ_REJECTIONS);
  expect(
    rows.filter(({ limit }) => !size.test(limit)),
    message,
  ).toEqual([]);
  expect(rows, message).toContainEqual({ descriptor, limit: expect.stringContaining(name) });
}
