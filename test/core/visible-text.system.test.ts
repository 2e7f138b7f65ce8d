/** Pastes quoted values into real shells. On Debian and Ubuntu, `sh` is dash, which lacks $'…'. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { quoteForShell } from '../../src/core/visible-text.ts';

const VALUES = [
  "a\t'; echo ran; #",
  "a\t\\'; echo ran; #",
  "a\n' $(echo ran) '",
  "\t'1'a\\",
  "a'; echo ran; #",
];

/** Returns each argument that the shell passed, followed by the output of any further command. */
function paste(shell: string, value: string): string[] {
  const command = `printf '%s|' ${quoteForShell(value)}`;
  return execFileSync(shell, ['-c', command], { encoding: 'utf8' }).split('|');
}

test.each(VALUES)('bash restores %j, and sh runs none of it', (value) => {
  expect(paste('bash', value)).toEqual([value, '']);
  expect(paste('sh', value)).toEqual([expect.any(String), '']);
});
