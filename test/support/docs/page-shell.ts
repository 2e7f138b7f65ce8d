/** Runs the shell examples of a documentation page. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** Returns the `sh` blocks of a page, whose path is relative to the repository root. */
export function readShellBlocks(page: string): string[] {
  const text = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8');
  return Array.from(text.matchAll(/^```sh\n(.*?)^```$/gms), ([, block = '']) => block);
}

/** Runs a script in a temporary directory that contains `files`, and returns its stdout. Rejects if a command fails. */
export async function runShell(
  script: string,
  files: Readonly<Record<string, string>> = {},
): Promise<string> {
  const cwd = mkdtempSync(join(tmpdir(), 'weir-page-'));
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
    const options = { cwd, env: { PATH: process.env['PATH'] }, maxBuffer: 2 ** 24 };
    return (await promisify(execFile)('sh', ['-ec', script], options)).stdout;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** Makes the output of `uniq -c` comparable, because its padding differs between systems. */
export const collapseSpaces = (output: string): string => output.trim().replaceAll(/\s+/g, ' ');
