import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { CLI_ENV, CLI_SCRIPT } from '../../support/cli-script.ts';

test('a failed check exits with 1 even if the reader has closed the pipe', {
  tags: 'slow',
}, async () => {
  const child = spawn(process.execPath, [CLI_SCRIPT, 'check', '-'], { env: CLI_ENV });
  child.stdout.destroy();
  child.stdin.end('domain: [');
  expect(await once(child, 'exit')).toEqual([1, null]);
});
