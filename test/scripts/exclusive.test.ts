/** Two commands started concurrently on a fresh clone must not install over each other. */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';

interface Exclusive {
  readonly withFileLock: <T>(path: string, work: () => T | Promise<T>) => Promise<T>;
}

const MODULE = new URL('../../scripts/exclusive.mjs', import.meta.url).href;
const { withFileLock } = (await import(MODULE)) as Exclusive;

/** Logs when it acquires and releases the lock, in a file shared by all processes. */
const LOGGING_SCRIPT = `
  import { appendFileSync } from 'node:fs';
  import { setTimeout as delay } from 'node:timers/promises';
  import { withFileLock } from ${JSON.stringify(MODULE)};
  await withFileLock(process.argv[1], async () => {
    appendFileSync(process.argv[2], 'in ');
    await delay(50);
    appendFileSync(process.argv[2], 'out ');
  });
`;

let folder = '';
let lock = '';

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'weir-lock-'));
  lock = join(folder, 'a.lock');
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

test('concurrent processes run one at a time', { tags: 'slow' }, async () => {
  const logPath = join(folder, 'notes');
  const args = ['--input-type=module', '--eval', LOGGING_SCRIPT, lock, logPath];
  const run = promisify(execFile);
  await Promise.all([1, 2, 3].map(() => run(process.execPath, args)));
  expect(readFileSync(logPath, 'utf8')).toBe('in out in out in out ');
});

test('returns the result of the work and leaves no files behind', async () => {
  await expect(withFileLock(lock, () => 7)).resolves.toBe(7);
  expect(readdirSync(folder)).toEqual([]);
});

test('releases the lock when the work fails', async () => {
  const work = () => Promise.reject(new Error('no'));
  await expect(withFileLock(lock, work)).rejects.toThrow('no');
  expect(existsSync(lock)).toBe(false);
});

test('takes over the lock of a process that has exited', async () => {
  const { pid } = await new Promise<{ pid: number | undefined }>((resolve) => {
    const child = execFile(process.execPath, ['--version'], () => resolve({ pid: child.pid }));
  });
  writeFileSync(lock, String(pid));
  await expect(withFileLock(lock, () => 'mine')).resolves.toBe('mine');
  expect(readdirSync(folder)).toEqual([]);
});

test('takes over a lock that is older than any install', async () => {
  writeFileSync(lock, String(process.pid));
  const hourAgo = Date.now() / 1000 - 3600;
  utimesSync(lock, hourAgo, hourAgo);
  await expect(withFileLock(lock, () => 'mine')).resolves.toBe('mine');
});

test('the time spent waiting does not count toward the age of a lock', async () => {
  writeFileSync(lock, String(process.pid));
  const ageMs = withFileLock(lock, () => Date.now() - statSync(lock).mtimeMs);
  // Backdating the waiter's PID file simulates a wait of an hour.
  const hourAgo = Date.now() / 1000 - 3600;
  utimesSync(`${lock}.${process.pid}`, hourAgo, hourAgo);
  rmSync(lock);
  expect(await ageMs).toBeLessThan(60_000);
});
