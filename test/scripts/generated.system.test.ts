import { cpSync, globSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkDocs } from '../../scripts/generated.mjs';
import { ROOT } from '../../scripts/tools.mjs';

const FOLDERS = ['config', 'docs/reference', 'k8s/chart', 'monitoring'];

function readWriteTimes(root: string): Record<string, number> {
  const paths = globSync(`{${FOLDERS.join()}}/**`, { cwd: root });
  return Object.fromEntries(paths.map((path) => [path, statSync(join(root, path)).mtimeMs]));
}

test('the check reports stale and missing generated files, and writes nothing', async () => {
  const copy = mkdtempSync(join(tmpdir(), 'weir-checkout-'));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  for (const folder of FOLDERS) cpSync(join(ROOT, folder), join(copy, folder), { recursive: true });
  rmSync(join(copy, 'config/limits.schema.json'));
  writeFileSync(join(copy, 'docs/reference/cli.md'), 'edited');
  writeFileSync(join(copy, 'docs/reference/new-page.md'), 'not generated');
  const before = [ROOT, copy].map(readWriteTimes);

  const { ok, output } = await checkDocs(copy);

  expect([ROOT, copy].map(readWriteTimes)).toEqual(before);
  expect(ok).toBe(false);
  expect(output.split('\n')).toEqual([
    'config/limits.schema.json: missing',
    'docs/reference/cli.md: out of date',
    'run `npm run generate` and commit the result',
  ]);
});
