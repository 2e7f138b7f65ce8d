/** Every limits file in the docs has tests, which `weir check` runs. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  type DocumentedCommand,
  expectDocumentedOutput,
  readCommands,
} from '../support/docs/commands.ts';
import { listRecipes, readLimitsFiles, toAnchors } from '../support/docs/limits-page.ts';
import { weir } from './run-weir.ts';

const FOLDER = 'config/recipe-tests';

/** Runs `weir check` on a limits file and its tests. */
function checked(limits: string, tests: string) {
  const files = { 'limits/shop.yaml': limits, 'tests/shop.yaml': tests };
  const { code, printed } = weir(['check', 'DIR/limits', '--tests', 'DIR/tests'], files);
  return { code, printed };
}

const PASSES = {
  code: 0,
  printed: [
    expect.stringMatching(/^1 file, \d+ rules?(?: .+)?, [1-9]\d* tests?: 0 errors, 0 warnings$/),
  ],
};

const RECIPES = listRecipes();
const NAMES = toAnchors(RECIPES.map(({ title }) => title)).map((anchor) => `${anchor}.yaml`);

test('each recipe has a test file, and each test file has a recipe', () => {
  expect(readdirSync(FOLDER).toSorted()).toEqual(NAMES.toSorted());
});

test.each(NAMES.map((name, index) => ({ name, limits: RECIPES[index]?.limits ?? '' })))(
  '$name passes',
  ({ name, limits }) => {
    expect(checked(limits, readFileSync(`${FOLDER}/${name}`, 'utf8'))).toEqual(PASSES);
  },
);

test('the command and the tests in docs/guides/testing-limits.md pass', { tags: 'slow' }, () => {
  const page = readFileSync('docs/guides/testing-limits.md', 'utf8');
  const command = readCommands('docs/guides/testing-limits.md')[1] as DocumentedCommand;
  const result = weir([...command.args]);
  expect(result).toMatchObject(PASSES);
  expectDocumentedOutput(command, result.printed);
  const [, tests = ''] = /^```yaml\n(domain: example[^]*?)^```$/m.exec(page) ?? [];
  expect(checked(readFileSync('config/limits/example.yaml', 'utf8'), tests)).toEqual(PASSES);
});

/** One test for each limits file on the pages that show no results. */
const TESTS: Readonly<Record<string, readonly Readonly<Record<string, string>>[]>> = {
  'README.md': [{ 'path=/checkout': '5 allowed, then rejected' }],
  'docs/getting-started/concepts.md': [{ 'route=login': '3 allowed, then rejected' }],
  'docs/getting-started/envoy.md': [{ 'user=ann': '3 allowed, then rejected' }],
  'docs/guides/global-quotas.md': [{ 'route=api': '5000 allowed, then rejected' }],
  'docs/guides/high-availability.md': [{ 'user=ann': '100 allowed, then rejected' }],
  'docs/guides/customer-limits.md': [
    { 'customer=acme,meter=requests + customer=acme': '60 allowed, then rejected' },
    { 'customer=acme': '5 allowed, then rejected' },
  ],
  'docs/guides/monitoring.md': [{ 'user=ann': '3 allowed, then rejected' }],
  'docs/guides/usage.md': [{ 'customer=acme': '1000 allowed, then rejected' }],
};
const TESTED_ELSEWHERE = [
  'docs/reference/limits.md',
  'docs/reference/responses.md',
  'docs/guides/client-responses.md',
  'docs/guides/limits-files.md',
  'docs/guides/testing-limits.md',
  'docs/reference/costs.md',
  'docs/reference/mcp.md',
  'docs/guides/ip-addresses.md',
  'docs/guides/everyday-limits.md',
  'docs/guides/recipes.md',
  'docs/guides/llm-tokens.md',
];
const OTHERS = [
  'README.md',
  ...readdirSync('docs', { recursive: true, encoding: 'utf8' }).map((name) => `docs/${name}`),
].filter((path) => path.endsWith('.md') && !TESTED_ELSEWHERE.includes(path));

test('the limits files on other pages pass their tests', { tags: 'slow' }, () => {
  for (const page of OTHERS) {
    const files = readLimitsFiles(page);
    const tests = TESTS[page] ?? [];
    expect(files.length, `${page}: each of its limits files has a test here`).toBe(tests.length);
    for (const [index, { limits }] of files.entries()) {
      const domain = /^domain: (\S+)$/m.exec(limits)?.[1];
      const text = `domain: ${domain}\ntests: ${JSON.stringify(tests[index])}\n`;
      expect(checked(limits, text), page).toEqual(PASSES);
    }
  }
});
