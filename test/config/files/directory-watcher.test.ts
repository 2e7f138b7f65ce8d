/** When the directory feed reports a change. rule-registry.system.test.ts has real events and a real clock. */
import { mkdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { createDirectoryFeed } from '../../../src/config/reload/limits-feed.ts';
import { WATCHED_FOLDERS_MAX } from '../../../src/config/size-limits.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { advance, finish, simulateClock } from '../simulated-clock.ts';
import { createLimitsDirectory } from '../support.ts';
import { SimulatedFileSystem } from './simulated-file-system.ts';

/** Without events, the manual promises a reload within a second. */
const DETECTION_MS = 1000;
/** Much less than the time between two polls. */
const PROMPT_MS = 100;

interface Layout {
  /** The limits directory and the root to watch, relative to the files. */
  readonly directory?: string;
  readonly watchRoot?: string;
  readonly includesSiblings?: boolean;
  readonly ignoreDotFiles?: boolean;
}

function setUp(files: Record<string, string> = { a: '' }, layout: Layout = {}) {
  simulateClock();
  const disk = new SimulatedFileSystem();
  const base = createLimitsDirectory(files);
  const { directory: name = '', watchRoot, ...options } = layout;
  const directory = { ignoreDotFiles: false, ...options, path: join(base, name) };
  const feed = closeAfterTest(
    createDirectoryFeed({ directory, watchRoot: watchRoot ? join(base, watchRoot) : null }),
  );
  const onChange = vi.fn();
  const edit = (file = 'a'): void => disk.write(join(base, file), 'text');
  const editWithEvent = (file = 'a'): void => {
    edit(file);
    disk.notify(join(base, file));
  };
  /** Returns the number of reports in the next `ms`. */
  const countReports = async (ms: number): Promise<number> => {
    const before = onChange.mock.calls.length;
    await advance(ms);
    return onChange.mock.calls.length - before;
  };
  const start = () => finish(feed.start(onChange));
  return { disk, base, directory, feed, onChange, edit, editWithEvent, countReports, start };
}

async function startFeed(...args: Parameters<typeof setUp>) {
  const context = setUp(...args);
  await context.start();
  return context;
}

test('the feed asks for its directory with all options, and never serves without limits', () => {
  const { feed, directory } = setUp({}, { ignoreDotFiles: true, includesSiblings: true });
  expect(feed.next()).toEqual({ kind: 'directory', directory });
  expect(feed).toMatchObject({ name: directory.path, isInitialized: false });
});

describe('polling', () => {
  test('reports each change once, within a second', async () => {
    const { edit, countReports } = await startFeed();
    for (const quietMs of [0, 1, 150, 399, 5000]) {
      expect(await countReports(quietMs)).toBe(0);
      edit();
      expect(await countReports(DETECTION_MS)).toBe(1);
    }
  });

  test('reports nothing before the first change, and scans about twice a second', async () => {
    const { disk, editWithEvent, countReports } = await startFeed();
    expect(await countReports(DETECTION_MS)).toBe(0);
    editWithEvent();
    await advance(DETECTION_MS);
    disk.scans.length = 0;
    expect(await countReports(4000)).toBe(0);
    expect(disk.scans).toHaveLength(10);
  });

  test.each<[string, string, Layout]>([
    ['a deep folder', 'one/two/three/a', {}],
    ['a path that is a file', 'a', { directory: 'a' }],
    ['a directory that is created later', 'later/limits/a', { directory: 'later/limits' }],
    ['a sibling of the directory', 'one.yaml', { directory: 'one', includesSiblings: true }],
  ])('covers %s', async (_name, file, layout) => {
    const { edit, countReports } = await startFeed({ a: '', 'one/two/three/a': '' }, layout);
    for (let edits = 0; edits < 2; edits++) {
      edit(file);
      expect(await countReports(DETECTION_MS)).toBe(1);
    }
  });

  test('reports that the directory disappeared, and that it came back', async () => {
    const { base, countReports } = await startFeed();
    renameSync(base, `${base}.away`);
    expect(await countReports(5000)).toBe(1);
    renameSync(`${base}.away`, base);
    expect(await countReports(DETECTION_MS)).toBe(1);
  });

  test('works if the system has no watches left', async () => {
    const { disk, start, edit, countReports } = setUp();
    disk.canWatch = false;
    await start();
    for (let edits = 0; edits < 2; edits++) {
      edit();
      expect(await countReports(DETECTION_MS)).toBe(1);
    }
  });

  test('works after the watches fail', async () => {
    const { disk, edit, countReports } = await startFeed();
    for (const { emitter } of disk.watches) emitter.emit('error', new Error('EPERM'));
    expect(disk.watches.size).toBe(0);
    edit();
    expect(await countReports(DETECTION_MS)).toBe(1);
  });

  test('reports a change that follows a report immediately', async () => {
    const { onChange, edit, countReports } = await startFeed();
    onChange.mockImplementationOnce(() => edit());
    edit();
    expect(await countReports(2 * DETECTION_MS)).toBe(2);
  });

  test('takes at most a fifth of the time on a slow disk, even with many events', async () => {
    const { disk, base } = await startFeed();
    disk.statMs = 500;
    disk.scans.length = 0;
    const startedAt = performance.now();
    for (let elapsedMs = 0; elapsedMs < 6000; elapsedMs += 100) {
      disk.notify(join(base, 'a'));
      await advance(100);
    }
    expect(disk.scans.map((at) => at - startedAt)).toEqual([0, 2500, 5000]);
    await advance(500);
  });

  test('reports a change soon after a poll that took an hour', async () => {
    const { edit, countReports } = await startFeed();
    // The first poll starts, and cannot end while the clock advances synchronously.
    vi.advanceTimersByTime(3_600_000);
    await advance(0);
    edit();
    expect(await countReports(5000 + PROMPT_MS)).toBe(1);
  });
});

describe('an event', () => {
  test.each(['a', 'new', 'sub/a'])('makes the report of %s prompt', async (file) => {
    const { editWithEvent, countReports } = await startFeed({ a: '', 'sub/a': '' });
    for (let edits = 0; edits < 3; edits++) {
      editWithEvent(file);
      expect(await countReports(PROMPT_MS)).toBe(1);
    }
  });

  test('is noticed in a folder that was added later', async () => {
    const { disk, base, editWithEvent, countReports } = await startFeed();
    mkdirSync(join(base, 'sub'));
    disk.notify(join(base, 'sub'));
    await advance(PROMPT_MS);
    editWithEvent('sub/a');
    expect(await countReports(PROMPT_MS)).toBe(1);
  });

  test.each(['config', null])('is noticed for the directory itself, as %s', async (name) => {
    const { disk, base, countReports } = await startFeed();
    rmSync(base, { recursive: true });
    disk.notify(base, name);
    expect(await countReports(PROMPT_MS)).toBe(1);
  });

  test('is noticed for a swapped root symlink', async () => {
    const files = { 'one/app/limits/a': '1', 'two/app/limits/a': '2' };
    const layout = { directory: 'current/app/limits', watchRoot: 'current' };
    const { disk, base, start, countReports } = setUp(files, layout);
    symlinkSync('one', join(base, 'current'));
    await start();
    for (const target of ['two', 'one']) {
      symlinkSync(target, join(base, 'next'));
      renameSync(join(base, 'next'), join(base, 'current'));
      disk.notify(join(base, 'current'));
      expect(await countReports(PROMPT_MS)).toBe(1);
    }
  });

  test('is not lost during a poll', async () => {
    const { disk, base, editWithEvent, countReports } = await startFeed();
    disk.statMs = 2;
    disk.notify(join(base, 'a'));
    await advance(1);
    editWithEvent();
    expect(await countReports(PROMPT_MS)).toBe(1);
  });

  test('causes no report without a change, and no scan for a neighbor of the directory', async () => {
    const { disk, base, countReports } = await startFeed();
    disk.scans.length = 0;
    disk.notify(join(dirname(base), 'neighbor'));
    await advance(PROMPT_MS);
    expect(disk.scans).toEqual([]);
    disk.notify(join(base, 'a'));
    expect(await countReports(DETECTION_MS)).toBe(0);
  });

  test('causes at most 50 scans a second', async () => {
    const { disk, base } = await startFeed();
    disk.scans.length = 0;
    for (let elapsedMs = 0; elapsedMs < 200; elapsedMs += 5) {
      disk.notify(join(base, 'a'));
      await advance(5);
    }
    expect(disk.scans.length).toBeLessThanOrEqual(11);
  });

  test("needs a limited number of watches, and none for files or a ConfigMap's own folders", async () => {
    const { disk, base, edit } = await startFeed({ a: '', '..2026/a': '', 'sub/a': '' });
    const listWatched = () => [...disk.watches].map(({ folder }) => folder).toSorted();
    expect(listWatched()).toEqual([dirname(base), base, join(base, 'sub')]);
    for (let n = 0; n < WATCHED_FOLDERS_MAX; n++) edit(`folder${n}/a`);
    await advance(450);
    expect(listWatched()).toHaveLength(1 + WATCHED_FOLDERS_MAX);
    expect(listWatched()).toContain(base);
  });
});

describe('writes in several steps', () => {
  test('are reported once, after the last', async () => {
    const { editWithEvent, countReports } = await startFeed();
    for (let steps = 0; steps < 7; steps++) {
      editWithEvent();
      expect(await countReports(40)).toBe(0);
    }
    expect(await countReports(PROMPT_MS)).toBe(1);
    expect(await countReports(DETECTION_MS)).toBe(0);
  });

  test('are reported even if they never end, and once more if they do', async () => {
    const { onChange, edit, editWithEvent } = await startFeed();
    let isEditReported = true;
    onChange.mockImplementation(() => void (isEditReported = true));
    editWithEvent();
    for (let elapsedMs = 0; elapsedMs < 450; elapsedMs += 30) {
      await advance(30);
      edit();
      isEditReported = false;
    }
    expect(onChange).toHaveBeenCalledOnce();
    await advance(DETECTION_MS);
    expect(isEditReported).toBe(true);
  });
});

describe('closing', () => {
  test('before the start succeeds, as after an early SIGTERM', async () => {
    await expect(setUp().feed.close()).resolves.toBeUndefined();
  });

  test('while starting schedules no poll, and starts no watch', async () => {
    const { feed, disk, onChange } = setUp();
    const started = feed.start(onChange);
    await feed.close();
    await finish(started);
    expect([vi.getTimerCount(), disk.watches.size]).toEqual([0, 0]);
  });

  test.each([
    ['before a poll', 0],
    ['during a poll', 405],
    ['while a change settles', 430],
  ])('%s ends the reports, polls and watches', async (_name, afterMs) => {
    const { feed, disk, edit, countReports } = await startFeed();
    disk.statMs = 10;
    edit();
    await advance(afterMs);
    await feed.close();
    edit();
    expect(await countReports(50)).toBe(0);
    expect([vi.getTimerCount(), disk.watches.size]).toEqual([0, 0]);
  });
});
