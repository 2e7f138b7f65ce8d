/** Creates limits directories for tests. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';

export { buildLimitsFile, compileOptions } from './build-limits-file.ts';

/** Builds a file with one rule that allows `requests` for each value of `key`. */
export const withLimit = (domain: string, requests: number, key = 'k'): string =>
  `domain: ${domain}\ndescriptors:\n  - {key: ${key}, rate_limit: {unit: hour, requests_per_unit: ${requests}}}\n`;

/** Encodes text as Windows PowerShell's `>` does: UTF-16 with a byte order mark, and CRLF. */
export function encodeAsPowerShell(text: string): Buffer {
  return Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le');
}

/** Creates a temporary directory with these files, and removes it after the test. */
export function createLimitsDirectory(
  files: Readonly<Record<string, string | Uint8Array>> = {},
): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'weir-limits-')));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const path = join(root, 'config');
  mkdirSync(path);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), text);
  }
  return path;
}

/** Creates a named pipe, on which a normal `open` blocks. */
export function makePipe(path: string): void {
  execFileSync('sh', ['-c', 'mkfifo "$0"', path]);
}
