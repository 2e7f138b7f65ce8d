/** Adds a key to the field table, and nowhere else, in a copy of the source. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
mkdirSync(join(ROOT, '.cache'), { recursive: true });
/** Inside the repository, so that node_modules resolves. */
const copy = mkdtempSync(join(ROOT, '.cache/new-key-'));
afterAll(() => rmSync(copy, { recursive: true, force: true }));

const ROW = `
  {
    name: 'flavor',
    kind: 'word',
    words: ['sweet', 'sour'],
    isShownInExplain: true,
    property: 'taste',
    docs: { rate_limit: 'How it tastes.' },
  },
`;

const limits = (flavor: string): string =>
  `domain: d\ndescriptors: [{key: k, rate_limit: {unit: hour, requests_per_unit: 1, flavor: ${flavor}}}]\n`;
const PROBE = 'test/config/schema/new-key-probe.ts';

test('a new key reaches validation, the schema, weir explain, /rlconfig and workers', () => {
  for (const path of ['src', 'scripts/docs', PROBE]) {
    cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  }
  writeFileSync(join(copy, 'package.json'), '{ "type": "module" }');
  const table = join(copy, 'src/config/schema/field-table.ts');
  const text = readFileSync(table, 'utf8');
  const end = text.lastIndexOf('];');
  writeFileSync(table, text.slice(0, end) + ROW + text.slice(end));
  mkdirSync(join(copy, 'limits'));
  writeFileSync(join(copy, 'limits/d.yaml'), limits('sour'));
  writeFileSync(join(copy, 'wrong.yaml'), limits('salty'));
  const { stdout, stderr } = spawnSync(process.execPath, [PROBE], { cwd: copy });
  expect(String(stderr)).toBe('');
  expect(JSON.parse(String(stdout))).toEqual({
    problems: ["flavor must be sweet or sour, not 'salty'"],
    schema: 'How it tastes.',
    explained: ['flavor: sour'],
    ruleValue: 'sour',
    workerLines: [
      'd.k: unit=HOUR requests_per_unit=1, shadow_mode: false, quota_mode: false, flavor: sour',
    ],
  });
});
