/** Drives the console in Chromium. It does not import vitest, because the benchmark uses it too. */
import axe from 'axe-core';
import { type Browser, chromium, type Page } from 'playwright-core';

const ARGS = ['--no-sandbox', '--disable-gpu', '--no-first-run', '--disable-background-networking'];
/** This only ends hung tests. */
const ACTION_MS_MAX = 60_000;

/** Lists each word of a control that is split between lines, or lies outside the control. A hyphen may end a line. */
const FIND_BROKEN_WORDS = `[...document.querySelectorAll('button, summary, nav a, a.health')].flatMap((control) => {
  const box = control.getBoundingClientRect();
  const isOutside = ({ left, right, top, bottom }) =>
    Math.max(box.left - left, right - box.right, box.top - top, bottom - box.bottom) > 1;
  const texts = document.createTreeWalker(control, NodeFilter.SHOW_TEXT);
  const broken = [];
  while (texts.nextNode())
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/[^\\s-]+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      const parts = [...range.getClientRects()];
      if (parts.some((part) => part.top !== parts[0].top || isOutside(part)))
        broken.push(\`at \${innerWidth} px, '\${word}' does not fit in '\${control.textContent}'\`);
    }
  return broken;
})`;
const FIND_WIDE_TABLES = `[...document.querySelectorAll('.card table')]
  .filter((table) => table.offsetWidth > table.closest('.card').offsetWidth)
  .map((table) => \`at \${innerWidth} px, a table is wider than its card: \${table.innerText}\`)`;
/** The narrowest widths that have two columns, the sidebar, and a row's buttons beside its cells, and then a phone. */
const WIDTHS = [1241, 1001, 701, 390];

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

async function findLayoutFaults(page: Page): Promise<string[]> {
  const { overflow, faults } = await page.evaluate<{ overflow: number; faults: string[] }>(
    `({
      overflow: document.documentElement.scrollWidth - innerWidth,
      faults: [...${FIND_BROKEN_WORDS}, ...${FIND_WIDE_TABLES}],
    })`,
  );
  return overflow > 0 ? [...faults, `the page is ${overflow} px too wide`] : faults;
}

/** Returns what does not fit in any of the layouts, and restores the page's size. */
export async function auditWidths(page: Page): Promise<string[]> {
  const size = page.viewportSize() as { width: number; height: number };
  const faults: string[] = [];
  for (const width of WIDTHS) {
    await page.setViewportSize({ ...size, width });
    faults.push(...(await findLayoutFaults(page)));
  }
  await page.setViewportSize(size);
  return faults;
}

/** Returns axe's violations, and what does not fit at the present width. */
export async function auditPage(page: Page): Promise<string[]> {
  // The debugging protocol is not subject to the content security policy.
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe.source);
  const violations = await page.evaluate<axe.Result[]>(
    `axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations)`,
  );
  const lines = violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
  return [...lines, ...(await findLayoutFaults(page))];
}
