/** Compares `weir -config_dir` with the recorded output of the config checker of envoyproxy/ratelimit. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../src/cli/program.ts';
import { NO_TERMINAL } from '../support/terminal.ts';

interface Recorded {
  readonly name: string;
  readonly yaml: string;
  /** envoyproxy/ratelimit exits with 2 on a panic, where Weir exits with 1. */
  readonly exit: number;
  readonly message: string;
}

const FILE = new URL('./config-check.json', import.meta.url);
const { cases } = JSON.parse(readFileSync(FILE, 'utf8')) as { cases: readonly Recorded[] };

/** Weir accepts limits above 32 bits. */
const ACCEPTED_BY_WEIR = new Set(['huge-rpu']);

let directory = '';
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'weir-config-check-'));
});
afterAll(() => rmSync(directory, { recursive: true }));

describe('the config check matches envoyproxy/ratelimit', () => {
  test('has all 38 recorded cases', () => {
    expect(cases).toHaveLength(38);
  });

  test.each(cases.filter(({ name }) => !ACCEPTED_BY_WEIR.has(name)))(
    '$name',
    ({ yaml, exit, message }) => {
      writeFileSync(join(directory, 'limits.yaml'), yaml);
      const lines: string[] = [];
      const print = (line: string): void => void lines.push(line.replaceAll(directory, 'DIR'));
      const code = runCli(['-config_dir', directory], {
        env: {},
        user: '',
        terminal: NO_TERMINAL,
        output: { print, printError: print },
      });
      expect(code).toBe(exit === 0 ? 0 : 1);
      expect(lines.slice(0, 4)).toEqual([
        'checking rate limit configs...',
        'loading config directory: DIR',
        'opening config file: DIR/limits.yaml',
        message.replace(/^panic: /, 'error loading rate limit configs: '),
      ]);
      for (const line of lines.slice(4)) expect(line).toMatch(/^DIR\/limits\.yaml:\d+:\d+ .+/);
      expect(lines.length > 4).toBe(exit !== 0);
    },
  );
});
