/** Runs the example in docs/reference/admin-api.md against a replica that requires tokens. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { readShellBlocks, runShell } from '../../support/docs/page-shell.ts';

const TOKEN = 'example-token-of-ann';
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 1000 } }
`;

test('the curl example sets and lists an override with a Bearer token', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'weir-tokens-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const tokenFile = join(directory, 'tokens');
  writeFileSync(tokenFile, `ann change ${TOKEN}\n`);
  const env = { ADMIN_TOKEN_FILE: tokenFile };
  const { url } = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, env });
  const [example = ''] = readShellBlocks('docs/reference/admin-api.md');
  const script = example.replaceAll('localhost:6071', new URL(url).host);

  expect(await runShell(script, { 'ann.token': TOKEN })).toMatch(
    /"effects".*"overrides".*"limit":"5000\/hour".*"overridesTotal":1/s,
  );
});
