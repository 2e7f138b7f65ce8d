/** Tests the storage on the real file system, including locks and killed processes. */
import { spawn } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { lockDirectory } from '../../../../src/quota/peers/storage/directory-lock.ts';
import { formatSegmentName } from '../../../../src/quota/peers/storage/file-names.ts';
import { openNodeDisk } from '../../../../src/quota/peers/storage/node-disk.ts';
import {
  type OpenedStorage,
  RaftStorage,
} from '../../../../src/quota/peers/storage/raft-storage.ts';
import { Child, until } from '../../../support/child.ts';
import { createPersist, createTestSnapshot, entries } from './support/persists.ts';

const PERSIST_LOOP_PATH = fileURLToPath(new URL('support/persist-loop.ts', import.meta.url));
const KILLS = 6;

/** The directory is removed after the test. */
function createTempDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'weir-raft-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

function open(path: string): Promise<OpenedStorage> {
  return RaftStorage.open(path, { clusterId: 'c', nodeId: 'a', voters: ['a'] });
}

describe('a directory', () => {
  test('is created with owner-only permissions and restores what was persisted', async () => {
    const path = join(createTempDirectory(), 'voter');
    const first = await open(path);
    expect(first.isNew).toBe(true);
    expect(statSync(path).mode & 0o777).toBe(0o700);
    expect(statSync(join(path, formatSegmentName(1))).mode & 0o777).toBe(0o600);
    await first.storage.persist(createPersist({ term: 2, entries: entries(1, 3) }));
    await first.storage.persist(createPersist({ term: 2, snapshot: createTestSnapshot(2) }));
    await first.storage.compact(2);
    await first.storage.close();
    const second = await open(path);
    expect(second).toMatchObject({ isNew: false, incarnation: 2, notes: [] });
    expect(second.restored).toEqual({
      term: 2,
      vote: 'a',
      snapshot: createTestSnapshot(2),
      entries: entries(3, 3),
    });
    await second.storage.close();
    expect(readdirSync(path).filter((name) => name.startsWith('lock'))).toEqual([]);
  });

  test('can be reopened by a process that could not remove its lock', async () => {
    const path = join(createTempDirectory(), 'voter');
    const first = await open(path);
    renameSync(path, `${path}-detached`);
    await first.storage.close();
    renameSync(`${path}-detached`, path);
    const second = await open(path);
    await expect(open(path)).rejects.toMatchObject({ code: 'locked' });
    await second.storage.close();
  });

  test('is not created if its parent is missing', async () => {
    const path = join(createTempDirectory(), 'wrong', 'voter');
    await expect(open(path)).rejects.toMatchObject({
      code: 'io',
      message: expect.stringContaining(`cannot open the Raft storage in ${path}: ENOENT`),
    });
    expect(existsSync(path)).toBe(false);
  });

  test('is rejected if the path is a file', async () => {
    const path = join(createTempDirectory(), 'voter');
    writeFileSync(path, '');
    await expect(open(path)).rejects.toMatchObject({ message: expect.stringContaining('ENOTDIR') });
  });

  test('does not create a file that already exists', async () => {
    const disk = await openNodeDisk(createTempDirectory());
    await (await disk.create('x')).close();
    await expect(disk.create('x')).rejects.toMatchObject({ code: 'EEXIST' });
  });
});

describe('a lock', () => {
  const formatLock = (overrides: object): string =>
    JSON.stringify({ pid: process.pid, startedAt: '1', host: hostname(), boot: 'b', ...overrides });
  const listFiles = (path: string): string[] => readdirSync(path);

  test('excludes a second holder, even in the same process, until it is released', async () => {
    const path = createTempDirectory();
    const release = await lockDirectory(path);
    const [name = ''] = listFiles(path);
    await expect(lockDirectory(path)).rejects.toMatchObject({
      code: 'locked',
      message: expect.stringContaining(`locked by process ${process.pid} (${join(path, name)})`),
    });
    expect(listFiles(path)).toEqual([name]);
    await release();
    await (await lockDirectory(path))();
    expect(listFiles(path)).toEqual([]);
  });

  test('is taken over from a zombie process', async () => {
    const path = createTempDirectory();
    const module = new URL('../../../../src/quota/peers/storage/directory-lock.ts', import.meta.url)
      .href;
    const script = `import { lockDirectory } from '${module}';
      await lockDirectory('${path}'); process.kill(process.pid, 'SIGKILL');`;
    // The shell execs a program that never reaps the child, so the child stays a zombie.
    const line = 'node --input-type=module -e "$0" & exec sleep 60';
    const shell = spawn('sh', ['-c', line.replace('node', process.execPath), script]);
    onTestFinished(() => void shell.kill('SIGKILL'));
    const [staleLock = ''] = await until(
      () => listFiles(path).filter((name) => !name.endsWith('.tmp')),
      (names) => names.length > 0,
    );
    const release = await until(
      () => lockDirectory(path).catch(() => null),
      (value) => value !== null,
    );
    expect(listFiles(path)).toHaveLength(1);
    expect(listFiles(path)).not.toContain(staleLock);
    await release?.();
  });

  test('is taken over if it is from an earlier boot, or its PID is reused or gone', async () => {
    const path = createTempDirectory();
    const release = await lockDirectory(path);
    const [ownLock = ''] = listFiles(path);
    const holder = JSON.parse(readFileSync(join(path, ownLock), 'utf8')) as { boot: string };
    const { boot } = holder;
    await release();
    writeFileSync(join(path, 'lock-a'), formatLock({ ...holder, boot: 'earlier' }));
    writeFileSync(join(path, 'lock-b'), formatLock({ boot }));
    writeFileSync(join(path, 'lock-c'), formatLock({ boot, pid: 2 ** 22 + 1 }));
    await lockDirectory(path);
    expect(listFiles(path)).toHaveLength(1);
  });

  test.each([
    ['is from another host', formatLock({ host: 'elsewhere' }), "on host 'elsewhere'"],
    ['is not valid JSON', '{', 'Remove the file if no process is using the directory.'],
    ['has missing fields', '{"pid": 1}', 'cannot parse the lock file'],
  ])('is respected if it %s', async (_name, content, message) => {
    const path = createTempDirectory();
    writeFileSync(join(path, 'lock-a'), content);
    await expect(lockDirectory(path)).rejects.toMatchObject({
      code: 'locked',
      message: expect.stringContaining(message),
    });
    expect(listFiles(path)).toEqual(['lock-a']);
  });

  test('has at most one holder under contention', { tags: 'slow' }, async () => {
    const path = createTempDirectory();
    let [holders, acquisitions] = [0, 0];
    const contend = async (): Promise<void> => {
      // Contenders back off when they see each other, so all of them may fail for a while.
      for (let i = 0; i < (acquisitions > 0 ? 25 : 2_500); i++) {
        const release = await lockDirectory(path).catch(() => null);
        if (release === null) continue;
        expect(++holders).toBe(1);
        acquisitions++;
        await new Promise(setImmediate);
        holders--;
        await release();
      }
    };
    writeFileSync(join(path, 'lock-a'), formatLock({ boot: 'earlier' }));
    await Promise.all(Array.from({ length: 6 }, contend));
    expect(acquisitions).toBeGreaterThan(0);
    expect(listFiles(path)).toEqual([]);
  });

  test('fails with the system error if it cannot be created', async () => {
    const path = join(createTempDirectory(), 'none');
    await expect(lockDirectory(path)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});

test(`a process killed while persisting loses no acknowledged data (${KILLS} kills)`, {
  tags: 'slow',
}, async () => {
  const path = join(createTempDirectory(), 'voter');
  for (let kill = 1; kill <= KILLS; kill++) {
    const child = new Child({
      command: [process.execPath, PERSIST_LOOP_PATH, path],
      env: process.env,
    });
    const lines = (): string[] => child.output.split('\n').slice(0, -1);
    await until(lines, (all) => all.length >= 15 + kill * 7);
    await child.stop('SIGKILL');
    const [index = 0, term = 0] = (lines().at(-1) ?? '').split(' ').map(Number);
    const { storage, restored, incarnation } = await open(path);
    const base = restored.snapshot?.meta.index ?? 0;
    const last = restored.entries.at(-1)?.index ?? base;
    // At most one more persist, with up to 4 entries, may have reached the disk.
    expect([term, term + 1]).toContain(restored.term);
    expect(last).toBeGreaterThanOrEqual(index);
    expect(last).toBeLessThanOrEqual(index + 4);
    expect(restored.entries.map((value) => value.index)).toEqual(
      Array.from({ length: last - base }, (_, i) => base + 1 + i),
    );
    expect(incarnation).toBe(2 * kill);
    await storage.close();
  }
});
