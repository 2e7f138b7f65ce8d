/** A browser tab, a Redis and two replicas, of which the first serves the console. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import { auditPage, launchBrowser, openPage } from '../support/console-page.ts';
import { freePort } from '../support/free-ports.ts';
import { type ServiceOptions, startService } from '../support/service.ts';

/** Would change the title as HTML, reverse the following text, or end a shell's quotes. */
export const EVIL = `<img src=x onerror=document.title='evil'>\u202egnp`;
export const EVIL_SHOWN = EVIL.replace('\u202e', '\\u202e');
export const [CHANGE_TOKEN, READ_TOKEN] = ['change-token-0123456789', 'read-token-0123456789'];

/** Adds the replicas and the browser to `resources`. `cliEnv` lets the CLI make changes. */
export async function startConsole(
  resources: AsyncDisposableStack,
  chromiumPath: string,
  options: ServiceOptions,
) {
  const folder = mkdtempSync(join(tmpdir(), 'weir-console-'));
  resources.defer(() => rmSync(folder, { recursive: true }));
  const tokenFile = join(folder, 'tokens');
  writeFileSync(tokenFile, `ann change ${CHANGE_TOKEN}\nrex read ${READ_TOKEN}\n`);
  writeFileSync(join(folder, 'token'), CHANGE_TOKEN);
  const ADMIN_PORT = String(await freePort());
  const start = async (env = {}) =>
    resources.use(await startService({ ...options, env: { ...options.env, ...env } }));
  const [first, second, browser] = await Promise.all([
    start({ ADMIN_PORT, ADMIN_TOKEN_FILE: tokenFile }),
    start(),
    launchBrowser(chromiumPath),
  ]);
  resources.defer(() => browser.close());
  const server = `127.0.0.1:${ADMIN_PORT}`;
  const cliEnv = { WEIR_SERVER: server, WEIR_TOKEN_FILE: join(folder, 'token') };
  return { first, second, browser, server, cliEnv, tokenFile, ...(await openPage(browser)) };
}

/** Returns shorthands for what a user does on the current page. */
export function createActions(getPage: () => Page) {
  const click = (name: string, scope: Page | Locator = getPage()) =>
    scope.getByRole('button', { name, exact: true }).click();
  return {
    click,
    dialog: () => getPage().getByRole('dialog'),
    row: (text: string) => getPage().getByRole('row').filter({ hasText: text }),
    see: (text: string | RegExp, scope: Page | Locator = getPage()) =>
      scope.getByText(text).filter({ visible: true }).first().waitFor(),
    visit: (name: string) => getPage().getByRole('navigation').getByRole('link', { name }).click(),
    audit: async () => expect(await auditPage(getPage())).toEqual([]),
    submitToken: async (token: string): Promise<void> => {
      await getPage().getByLabel('Admin token').fill(token);
      await click('Sign in');
    },
  };
}
