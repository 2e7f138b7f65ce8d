import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import packageJson from '../../package.json' with { type: 'json' };

const PROGRAM = new URL('../../scripts/image/ratelimit', import.meta.url);

test('the image starts Node with the options of `npm start`', () => {
  const command = /^exec (.*) "\$@"$/m.exec(readFileSync(PROGRAM, 'utf8'))?.[1];
  const { start } = packageJson.scripts;
  expect(command).toBe(start.replace('src/cli/weir.ts serve', '/app/dist/main.js'));
});

test('`npm start -- --help` prints the help of the service', () => {
  // npm appends the arguments after `--` to the script.
  const [program = '', ...args] = `${packageJson.scripts.start} --help`.split(' ');
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  expect(execFileSync(program, args, { cwd, encoding: 'utf8' })).toMatch(/^Usage: weir serve /);
});
