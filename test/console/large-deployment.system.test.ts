/** The console on a deployment with many similar clients, in Chromium. The tests share one tab, and run in order. */
import { readFileSync, writeFileSync } from 'node:fs';
import { fromBinary } from '@bufbuild/protobuf';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { UpdateCustomerRequestSchema } from '../../src/gen/weir/admin/v1/customer_pb.ts';
import { CHANGE_TOKEN, createActions } from '../integration/console-fixture.ts';
import { auditWidths } from '../support/console-page.ts';
import { describeWithChromium } from '../support/programs.ts';
import { until } from '../support/waiting.ts';
import { createClientActions } from './client-page.ts';
import {
  BLOCKED,
  CUSTOMERS,
  type LargeDeployment,
  LOCKOUTS,
  startLargeDeployment,
  VIEWS,
} from './large-deployment.ts';

const [LAPTOP, PHONE] = [
  { width: 1280, height: 800 },
  { width: 390, height: 844 },
];
/** Whether the focused control has an outline, and its center is on the screen and under nothing else. */
const IS_FOCUS_VISIBLE = `(() => {
  const focused = document.activeElement;
  const { x, y, width, height } = focused.getClientRects()[0];
  const top = document.elementFromPoint(x + width / 2, y + Math.min(height, 40) / 2);
  return focused !== document.body && focused.contains(top) && getComputedStyle(focused).outlineStyle !== 'none';
})()`;

const resources = new AsyncDisposableStack();
let site: LargeDeployment;
let page: Page;

const actions = createClientActions(
  () => page,
  () => site.server,
);
const { audit, change, click, dialog, open, openClient, row, see, submit, submitToken } = actions;
const heading = (name: string) => page.getByRole('heading', { level: 1, name, exact: true });
const listRows = () => page.locator('tbody tr');

async function search(text: string): Promise<void> {
  await open('blank');
  await page.keyboard.press('/');
  await page.keyboard.type(text);
}

/** Removes the errors that Chromium logs for the calls that a test makes fail. */
function dropFailedCalls(): void {
  const others = site.problems.splice(0).filter((text) => !text.startsWith('Failed to load'));
  expect(others).toEqual([]);
}

async function chooseFile(text: string): Promise<void> {
  const file = { name: 'sync.csv', mimeType: 'text/csv', buffer: Buffer.from(text) };
  await dialog().getByLabel('CSV file').setInputFiles(file);
}

function testSearch(): void {
  test.each([
    ['192.0.2.77:51234', 'route=login,masked_remote_address=192.0.2.77/32'],
    ['192.0.2.77/32', 'route=login,masked_remote_address=192.0.2.77/32'],
    ['shop acme-corp', 'customer=acme-corp'],
    ['c1', 'customer=c1'],
  ])('Enter after %s opens %s', async (text, descriptor) => {
    await search(text);
    await page.keyboard.press('Enter');
    await page.locator('.verdict').waitFor();
    expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe(descriptor);
  });

  test.each([
    ['192.0.2.7', 'No traffic seen', 'remote_address=192.0.2.7'],
    ['shop acme', 'No traffic seen', 'customer=acme'],
    ['ACME-Corp', 'Matches', 'customer=acme-corp'],
  ])('Enter after %s opens no guess', async (text, group, descriptor) => {
    await search(text);
    await page.keyboard.press('Enter');
    await see('No known client');
    await see(descriptor, page.getByRole('group', { name: group }));
    expect(await page.getByRole('option', { selected: true }).count()).toBe(0);
    expect(page.url()).toMatch(/blank$/);
    await page.keyboard.press('Escape');
    await page.getByRole('combobox', { name: 'Search' }).blur();
  });

  test.each(['login', 'api'])('Enter opens the limit named %s', async (name) => {
    await search(name.toUpperCase());
    await page.keyboard.press('Enter');
    await heading('Limits').waitFor();
    expect(await page.getByLabel('Filter rules').inputValue()).toBe(name);
    expect(await listRows().first().innerText()).toMatch(new RegExp(`\\n${name}\\b`));
  });

  test('Enter waits for a choice if no client matches exactly', async () => {
    // In a domain with only address limits, no descriptor can have this text as its value.
    await site.weir('customer block edge remote_address=198.51.100.45');
    await search('edge 100.4');
    await page.keyboard.press('Enter');
    await see('No known client');
    await page.keyboard.press('ArrowDown');
    await page.getByRole('option', { selected: true, name: '198.51.100.45' }).waitFor();
    expect(page.url()).toMatch(/blank$/);
    await page.keyboard.press('Enter');
    await heading('remote_address=198.51.100.45').waitFor();
  });

  test('"Search all" opens the domain that has the matches', async () => {
    await search('c11');
    await page.getByRole('option', { name: 'Customers containing' }).click();
    await row('customer=c119').waitFor();
    expect(await listRows().count()).toBe(11);
  });

  test("live traffic accepts the search box's text", async () => {
    const watch = async (filter: string, text: string, send: () => Promise<unknown>) => {
      await open(`live?${new URLSearchParams({ descriptor: filter })}`);
      await page.mouse.move(0, 0);
      await until(
        () => send().then(() => row(text).count()),
        (count) => count > 0,
      );
    };
    await watch('192.0.2.7:51234', '192.0.2.7/32', async () => {
      for (const value of ['192.0.2.77/32', '192.0.2.7/32'])
        await site.first.check('shop', { masked_remote_address: value });
    });
    expect(await row('192.0.2.77').count()).toBe(0);
    await watch('gw ann', 'of a burst of 3, at 6/hour', () =>
      site.first.check('gw', { app: 'ann' }),
    );
  });
}

function testLists(): void {
  test('Back returns to the page and the filter, and the pager keeps the focus', async () => {
    await open('customers?domain=shop&only=plan%3Abasic');
    await see('Page 1');
    for (const number of [2, 3]) {
      await page.getByRole('button', { name: 'Next', disabled: false }).press('Enter');
      await see(`Page ${number}`);
      await listRows().first().waitFor();
      await expect.poll(() => page.evaluate(IS_FOCUS_VISIBLE)).toBe(true);
    }
    const first = await listRows().first().innerText();
    await listRows().first().getByRole('link').click();
    await page.locator('.verdict').waitFor();
    await page.goBack();
    await see('Page 3');
    expect(await listRows().first().innerText()).toBe(first);
    await click('Previous');
    await see('Page 2');
    await listRows().first().waitFor();
    expect(await page.evaluate('scrollY')).toBe(0);
    await page.getByLabel('Show').selectOption('blocked');
    await expect.poll(() => listRows().count()).toBe(BLOCKED);
  });

  test('an export has what the filter selects at that moment', async () => {
    await site.weir('customer block shop customer=c500');
    const [download] = await Promise.all([page.waitForEvent('download'), click('Export CSV')]);
    const lines = readFileSync(await download.path(), 'utf8')
      .trimEnd()
      .split('\n');
    expect([download.suggestedFilename(), lines.length]).toEqual([
      'shop-customers-filtered.csv',
      1 + BLOCKED + 1,
    ]);
    await site.weir('customer unblock shop customer=c500');
  });

  test('lockouts cover all domains, can be filtered, and never count up', async () => {
    await open('lockouts');
    await see(/Read at \d\d:\d\d:\d\d/);
    const seen = new Set(await listRows().allInnerTexts());
    while (await page.getByRole('button', { name: 'Next', disabled: false }).isVisible()) {
      const next = page.waitForResponse('**/ListLockouts');
      await click('Next');
      await next;
      await page.locator('.loading').waitFor({ state: 'detached' });
      for (const text of await listRows().allInnerTexts()) seen.add(text);
    }
    expect(seen.size).toBe(LOCKOUTS);
    await page.getByLabel('Filter lockouts').fill('billing flash');
    await see('No matching lockouts in billing');
    for (const _ of [1, 2]) await site.second.check('billing', { flash: 'x' });
    await click('Refresh');
    await see(/^in \d+ days$/, row('flash=x'));
    await see(/^Lockout ends in \d+ minutes$/, row('flash=x'));
    await page.evaluate('{ const { now } = Date; Date.now = () => now() + 700_000; }');
    await see('Lockout ended', row('flash=x'));
    expect(await row('flash=x').getByRole('button').count()).toBe(0);
    await page.reload();
  });
}

function testHistory(): void {
  test('the history of a domain names an unblock and a block by value, after a refresh', async () => {
    await open('history?domain=shop');
    await see(/Read at /);
    for (const command of ['block', 'unblock'])
      await site.weir(`customer ${command} shop masked_remote_address=203.0.113.9/32`, command);
    await click('Refresh');
    await see('Customer unblocked', row('203.0.113.9/32').first());

    await openClient('shop', 'masked_remote_address=203.0.113.99/32');
    await click('Block');
    await click('Block under every key', dialog());
    await submit({ Value: '203.0.113.99:443' });
    await click('Dismiss');
    const login = { route: 'login', masked_remote_address: '203.0.113.99/32' };
    expect(await site.first.check('shop', login)).toBe(429);
    await open('history?search=value+blocked');
    await row('Value blocked').getByRole('link').filter({ visible: true }).click();
    await see('Blocked', row('*=203.0.113.99'));
  });

  test('the history is filtered by text beyond its first page', async () => {
    await site.weir('override set gw orders --scale 2', 'spring sale');
    for (let n = 0; n < 55; n += 1) await site.weir(`override set gw app=n${n} --scale 2`);
    await open('history');
    await see('Page 1');
    expect(await row('spring sale').count()).toBe(0);
    await page.getByLabel('Filter by limit').fill('ORDERS ann');
    await row('spring sale').waitFor();
    expect(await listRows().count()).toBe(1);
  });
}

function testNarrowedToken(): void {
  test('a token that loses a domain stops seeing its rows', async () => {
    const { tokenFile, browser, server } = site;
    const [token, others] = ['narrow-token-0123456789', readFileSync(tokenFile, 'utf8')];
    const grant = (domains: string): void =>
      writeFileSync(tokenFile, `${others}sam read ${token} domains=${domains}\n`);
    grant('absent,billing,shop');
    await site.weir('override set billing account=secret --scale 2');
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const url = `http://${server}/weir.admin.v1.AdminService/GetCaller`;
    await until(
      () => fetch(url, { method: 'POST', headers, body: '{}' }),
      ({ ok }) => ok,
    );
    await using tab = await browser.newPage();
    const own = createActions(() => tab);
    await tab.clock.install();
    await tab.goto(`http://${server}/#/history`);
    await own.submitToken(token);
    await own.row('account=secret').waitFor();
    expect(await tab.getByRole('option').allTextContents()).toEqual([
      'All domains',
      'billing',
      'shop',
    ]);
    grant('shop');
    // The console asks for the token's domains every 10 s, and does not poll this list.
    await until(
      () => tab.clock.fastForward(10_000).then(() => own.row('account=secret').count()),
      (count) => count === 0,
    );
    await own.row('203.0.113.99').first().waitFor();
    expect(await own.row('billing').count()).toBe(0);
  });
}

function testImports(): void {
  const rows = Array.from({ length: 500 }, (_, n) => `c${n},${n === 9 ? '' : 'Basic'},,\n`);
  const table = `customer,plan,monthly,blocked\n${rows.join('')}`;
  const counts = ['unblocks 6 customers', 'the plan of 1 customer', 'own limits of 5 customers'];

  test('errors get the focus, and Back keeps the file and its mappings', async () => {
    await open('customers?domain=shop');
    await click('Import CSV');
    await dialog().getByLabel('Reason').fill('sync');
    await chooseFile(table.replaceAll('Basic', 'Tier 1'));
    await click('Preview import');
    await see(/Row 2: unknown plan/, page.locator(':focus'));
    expect(await page.evaluate(IS_FOCUS_VISIBLE.replace(/ && getComputed.*;/, ';'))).toBe(true);
    await dialog().getByLabel('Map plans').fill('Tier 1=basic');
    await click('Preview import');
    await click('Back');
    await click('Preview import');
    await see('Examples', dialog());
  });

  test("the preview and the CLI's dry run count what the import takes away", async () => {
    const dryRun = await site.weir(`customer import shop ${site.writeTable(table)} --dry-run`);
    for (const text of [await dialog().innerText(), dryRun])
      for (const count of counts) expect(text).toContain(count);
    await audit();
    await click('Import 500 rows');
    await see(counts[0] as string, page.locator('.toast'));
    await click('Dismiss');
  });

  test('an undo is named, and its import offers no second one', async () => {
    await open('history?search=sync');
    await click('Undo import');
    const { preview, toast } = await submit();
    expect(preview).toContain('blocks 6 customers');
    expect(toast).toMatch(/: shop \(import of \w{3} \d/);
    expect(await openClient('shop', 'customer=c1')).toContain('ann restored an earlier block');
    await open('history');
    await page.getByRole('button', { name: 'Previous' }).focus();
    await page.keyboard.press('Tab');
    await page.waitForFunction(IS_FOCUS_VISIBLE, null, { timeout: 2000 });
    await open('history?search=import');
    await see('Revert undo', row('Import undone'));
    await see('Undone', row('sync'));
    expect(await row('sync').getByRole('button').count()).toBe(0);
  });
}

function testDialogs(): void {
  test('a top-up that is submitted again after a lost response is added once', async () => {
    await openClient('shop', 'customer=c20');
    await page.route('**/UpdateCustomer', async (route) => {
      const body = route.request().postDataBuffer() as Buffer;
      if (fromBinary(UpdateCustomerRequestSchema, body).validateOnly) return route.continue();
      await route.fetch();
      return route.abort();
    });
    await click('Top up');
    await dialog().getByLabel('Amount to add').fill('5');
    await dialog().getByLabel('Reason').fill('paid');
    await click('Top up', dialog());
    await see('may or may not have been applied', dialog());
    await page.unrouteAll();
    await submit();
    await see(/^monthly=\+5 /);
    await click('Top up');
    await dialog().getByLabel('Amount to add').fill('5');
    await dialog().getByLabel('Until').fill('2100-01-01');
    await see('first choose Remove', dialog());
    await click('Cancel');
    dropFailedCalls();
  });

  test('editing an unnamed own limit keeps the named ones', async () => {
    await site.weir('customer set shop customer=c21 --limit 30/month --limit burst=70');
    await openClient('shop', 'customer=c21');
    await change('Change plan', { 'Own limit': '40/month' });
    await see('40/month', page.locator('dl'));
    await see('burst 70', page.locator('dl'));
  });

  test('a refused change keeps the focus, and errors use the names of the fields', async () => {
    await click('Override limit');
    await dialog().getByLabel('Duration').fill('25h');
    await see("Invalid duration '25h'", dialog());
    await click('1h', dialog());
    await see('instead of', dialog());
    await dialog().getByLabel('Reason').fill('  ');
    await page.keyboard.press('Enter');
    await dialog().locator('.note.bad').waitFor();
    await page.keyboard.type('x');
    expect(await dialog().getByLabel('Reason').inputValue()).toBe('  x');
    await click('Cancel');
    for (const [button, label, value, error] of [
      ['Top up', 'Amount to add', '0', 'at least 1'],
      ['Schedule plan', 'From', '2020-01-01', 'leave From empty'],
      ['Schedule plan', 'Until', '', 'Enter From or Until'],
    ] as const) {
      await click(button);
      await dialog().getByLabel(label).fill(value);
      await see(error, dialog());
      await click('Cancel');
    }
    dropFailedCalls();
  });
}

function testScreens(): void {
  test('the focus is visible on every control of a scrolled page, in both directions', async () => {
    await openClient('shop', 'customer=c20');
    await page.getByText('How the rule matched').focus();
    const controls = await page.locator('main :is(a, button, summary):visible').count();
    for (const key of ['Shift+Tab', 'Tab'])
      for (let step = 1; step < controls; step += 1) {
        await page.keyboard.press(key);
        expect(await page.evaluate(IS_FOCUS_VISIBLE), `${key} ${step}`).toBe(true);
      }
    const scrolled = await page.evaluate('scrollY');
    await page.keyboard.type('/c1');
    expect(await page.evaluate('scrollY')).toBe(scrolled);
    await page.keyboard.press('Escape');
  });

  test('every view fits each width, and three notices leave room for the page on a phone', async () => {
    for (const limit of ['cart', 'items']) await site.weir(`override set gw ${limit} --scale 2`);
    await site.fillRows();
    await page.setViewportSize(PHONE);
    await page.emulateMedia({ colorScheme: 'dark' });
    await page.reload();
    await page.locator('.banner li').nth(2).waitFor({ state: 'attached' });
    for (const [route, text] of VIEWS) {
      await open(route);
      await see(text, page.locator('.view'));
      expect.soft(await auditWidths(page), route).toEqual([]);
      expect((await page.locator('h1').boundingBox())?.y, route).toBeLessThan(PHONE.height / 2);
      await audit();
    }
    await open('history');
    await see(/\w{3} \d+, \d{4}, \d\d:\d\d/, listRows().first());
    await page.setViewportSize(LAPTOP);
  });
}

describeWithChromium('the console of a large deployment', (chromiumPath) => {
  beforeAll(async () => {
    site = await startLargeDeployment(resources, chromiumPath);
    ({ page } = site);
  });
  afterAll(() => resources.disposeAsync());
  afterEach(() => expect(site.problems.splice(0)).toEqual([]));

  describe('search', testSearch);
  describe('lists', testLists);
  describe('history', testHistory);
  describe('tokens', testNarrowedToken);
  describe('imports', testImports);
  describe('dialogs', testDialogs);
  describe('screens', testScreens);

  test('an open list and a block survive a Sentinel failover', async () => {
    const { sentinel, second } = site;
    await open('customers?domain=shop&only=blocked');
    await expect.poll(() => listRows().count()).toBe(BLOCKED);
    const old = sentinel.primary();
    await sentinel.failover();
    await sentinel.waitForPromotion();
    await sentinel.waitForAgreement();
    await old.kill();
    await click('Refresh');
    await page.getByRole('button', { name: 'Refresh', disabled: false }).waitFor();
    await page.locator('.view .note.bad').waitFor({ state: 'detached' });
    expect(await listRows().count()).toBe(BLOCKED);
    await see(String(CUSTOMERS), page.locator('.stats'));
    await search('acme-corp');
    await page.keyboard.press('Enter');
    await see(/^Allowed$/);
    await change('Block');
    await see(/^Blocked$/, page.locator('.verdict'));
    await until(
      () => second.check('shop', { customer: 'acme-corp' }),
      (status) => status === 429,
    );
    await open('history?search=acme-corp');
    await row('Customer blocked').waitFor();
    dropFailedCalls();
  });

  test('signing out ends the session in every tab, and each wrong token gets an answer', async () => {
    const [other] = await Promise.all([
      page.waitForEvent('popup'),
      page.evaluate('void open(location.href)'),
    ]);
    await other.getByRole('button', { name: 'Sign out' }).waitFor();
    await click('Sign out');
    await other.getByLabel('Admin token').waitFor();
    expect(await other.evaluate('sessionStorage.length')).toBe(0);
    await other.close();
    await submitToken('wrong');
    await see('The token is invalid');
    await submitToken('also-wrong');
    await see('This was attempt 2.');
    await page.waitForFunction(
      'document.activeElement.selectionEnd > document.activeElement.selectionStart',
    );
    await page.keyboard.type(`${CHANGE_TOKEN}\n`);
    await page.getByRole('navigation').waitFor();
    dropFailedCalls();
  });

  test('a dialog says that Redis is unavailable before the change is submitted', async () => {
    await open('limits?domain=gw');
    await click('Override', row('orders'));
    await Promise.all(
      [...site.sentinel.sentinels, ...site.sentinel.nodes].map((node) => node.kill()),
    );
    await see('Redis is unavailable', dialog());
    await page.close();
    dropFailedCalls();
  });
});
