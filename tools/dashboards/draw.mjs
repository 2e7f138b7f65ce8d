/* Takes screenshots: node draw.mjs CHROMIUM URL FILE.png [URL FILE.png …] */
import { chromium } from 'playwright-core';

const WIDTH = 1400;
/* Panels render only when they are visible, so the viewport must fit them all. */
const HEIGHT = 3400;
const TITLE = 52;
const MARGIN = 8;
/* This allows for a busy machine. */
const TIMEOUT_MS = 300_000;

const [executablePath, ...pairs] = process.argv.slice(2);
const browser = await chromium.launch({
  executablePath,
  args: [
    '--no-sandbox',
    '--disable-gpu',
    '--no-first-run',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
  ],
});
try {
  const page = await browser.newPage({ viewport: { width: WIDTH, height: HEIGHT } });
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on('pageerror', (error) => console.error(`page: ${error}`));
  for (let index = 0; index < pairs.length; index += 2) {
    await page.goto(pairs[index]);
    await page.waitForSelector('canvas, table');
    await page.waitForLoadState('networkidle');
    await page.waitForFunction(() => document.querySelector('[role=progressbar]') === null);
    /* Wait for the chart animations. */
    await page.waitForTimeout(2000);
    /* Crop to the rows, to exclude the Perses toolbar. */
    const [top, bottom] = await page.evaluate(() => {
      const rows = [...document.querySelectorAll('.react-grid-layout')];
      const edges = rows.map((row) => row.getBoundingClientRect());
      return [
        Math.min(...edges.map((edge) => edge.top)),
        Math.max(...edges.map((edge) => edge.bottom)),
      ];
    });
    const y = Math.floor(top) - TITLE;
    await page.screenshot({
      path: pairs[index + 1],
      clip: { x: 0, y, width: WIDTH, height: Math.ceil(bottom) + MARGIN - y },
    });
  }
} finally {
  await browser.close();
}
