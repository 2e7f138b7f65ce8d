/** Drives the console in Chromium. It does not import vitest, because the benchmark uses it too. */
import axe from 'axe-core';
import { type Browser, chromium, type Page } from 'playwright-core';

const ARGS = ['--no-sandbox', '--disable-gpu', '--no-first-run', '--disable-background-networking'];
/** This only ends hung tests. */
const ACTION_MS_MAX = 60_000;

export function launchBrowser(executablePath: string): Promise<Browser> {
  return chromium.launch({ executablePath, args: ARGS });
}

/** `problems` collects exceptions, console errors and requests that leave loopback. */
export async function openPage(browser: Browser): Promise<{ page: Page; problems: string[] }> {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  page.setDefaultTimeout(ACTION_MS_MAX);
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('console', (message) => {
    if (message.type() === 'error') problems.push(message.text());
  });
  page.on('request', (request) => {
    if (!/^(?:blob:)?http:\/\/127\.0\.0\.1:/.test(request.url())) problems.push(request.url());
  });
  return { page, problems };
}

/** Returns axe's violations, and a line if the page scrolls sideways. */
export async function auditPage(page: Page): Promise<string[]> {
  // The debugging protocol is not subject to the content security policy.
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe.source);
  const { violations, overflow } = await page.evaluate<{
    violations: axe.Result[];
    overflow: number;
  }>(
    `axe.run({ resultTypes: ['violations'] }).then(({ violations }) => ({
      violations,
      overflow: document.documentElement.scrollWidth - innerWidth,
    }))`,
  );
  const lines = violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
  return overflow > 0 ? [...lines, `the page is ${overflow} px too wide`] : lines;
}
