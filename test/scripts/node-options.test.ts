import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import packageJson from '../../package.json' with { type: 'json' };
import { listMissingV8Options } from '../../src/cli/commands/serve.ts';

const IMAGE_SCRIPT = readFileSync(
  new URL('../../scripts/image/ratelimit', import.meta.url),
  'utf8',
);
/** Prints the size of a semi-space in MiB. The young generation has three, and the old generation is 100 MiB. */
const PRINT_SEMI_SPACE = '(v8.getHeapStatistics().heap_size_limit / 2 ** 20 - 100) / 3';

test.each([
  ['', 8],
  ['--max-semi-space-size=2', 2],
  ['--max_semi_space_size=32', 32],
  ['--max-heap-size=112', 4],
])(
  "the image and `weir serve` let the user's NODE_OPTIONS win: %j",
  { tags: 'slow' },
  (option, semiSpaceMiB) => {
    const NODE_OPTIONS = `--max-old-space-size=100 ${option}`;
    const run = (command: string, args: string[]): number =>
      Number(execFileSync(command, args, { env: { ...process.env, NODE_OPTIONS } }));
    const print = ['-p', PRINT_SEMI_SPACE];
    const script = IMAGE_SCRIPT.replace('node /app/dist/main.js', '"$0"');
    expect(run('sh', ['-c', script, process.execPath, ...print])).toBe(semiSpaceMiB);
    expect(run(process.execPath, [...listMissingV8Options(NODE_OPTIONS), ...print])).toBe(
      semiSpaceMiB,
    );
  },
);

test('the image has the V8 options of `weir serve`', () => {
  for (const option of listMissingV8Options('')) expect(IMAGE_SCRIPT).toContain(option);
});

test('`npm start -- --help` prints the help of the service', { tags: 'slow' }, () => {
  // npm appends the arguments after `--` to the script.
  const args = ['-c', `${packageJson.scripts.start} --help`];
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  expect(execFileSync('sh', args, { cwd, encoding: 'utf8' })).toMatch(/^Usage: weir serve /);
});
