/** Runs the example in docs/reference/admin-api.md against a replica that requires tokens. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { readShellBlocks, runShell } from '../../support/docs/page-shell.ts';

const TOKEN = 'example-token-of-ann';
const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 1000 } }
`;

test('the curl example sets and lists an override with a Bearer token', async () => {
  const directory = createLimitsDirectory({ tokens: `ann change ${TOKEN}\n` });
  const env = { ADMIN_TOKEN_FILE: join(directory, 'tokens') };
  const { url } = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, env });
  const [example = ''] = readShellBlocks('docs/reference/admin-api.md');
  const script = example.replaceAll('localhost:6071', new URL(url).host);

  expect(await runShell(script, { 'ann.token': TOKEN })).toMatch(
    /"effects".*"overrides".*"limit":"5000\/hour".*"overridesTotal":1/s,
  );
});
