/** Checks docs/reference/http.md against a running replica. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { readShellBlocks, runShell } from '../../support/docs/page-shell.ts';
import { freePort } from '../../support/free-ports.ts';

const PAGE = readFileSync(new URL('../../../docs/reference/http.md', import.meta.url), 'utf8');
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 1000 } }
`,
};

test('the /json example charges the limit', async () => {
  const port = await freePort();
  await startAdminReplica({ files: FILES, env: { PORT: String(port) } });
  const [example = ''] = readShellBlocks('docs/reference/http.md');
  const response = await runShell(example.replace('localhost:8080', `127.0.0.1:${port}`));
  expect(response).toMatch(/^HTTP\/1\.1 200.*"limitRemaining":999/s);
});

test('the quota lookup charges nothing, unlike /json with a top-level cost of 0', async () => {
  const port = await freePort();
  const files = { 'shop.yaml': FILES['shop.yaml'].replace('hour', 'year') };
  const { url } = await startAdminReplica({ files, env: { PORT: String(port) } });
  const [check = '', lookup = ''] = readShellBlocks('docs/reference/http.md');
  await runShell(
    check.replace('localhost:8080', `127.0.0.1:${port}`).replace('{', '{"hitsAddend":0,'),
  );
  for (let time = 0; time < 2; time++) {
    const response = await runShell(lookup.replace('localhost:6071', new URL(url).host));
    expect(JSON.parse(response).counters).toMatchObject([{ used: 1, capacity: 1000 }]);
  }
});

test('the page lists every path of the debug port', async () => {
  const { debugAddress } = await startAdminReplica({ files: FILES });
  const index = await (await fetch(`http://${debugAddress}/`)).text();
  const paths = index.match(/^\/[^:]*/gm) ?? [];
  expect(paths).toContain('/rlconfig');
  expect(paths.filter((path) => !PAGE.includes(`\`${path}`))).toEqual([]);
});
