import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DirectoryWatcher } from '../../../src/config/files/directory-watcher.ts';
import { createLimitsDirectory } from '../support.ts';

function createWatcher(onChange: () => void) {
  const path = createLimitsDirectory({ a: '' });
  const directory = { path, ignoreDotFiles: false };
  const watcher = new DirectoryWatcher({ directory, watchRoot: null, onChange });
  onTestFinished(() => watcher.close());
  return { path, watcher };
}

describe('DirectoryWatcher', () => {
  test('reports a directory that is written continuously', async () => {
    const { promise: report, resolve } = Promise.withResolvers<void>();
    const { path, watcher } = createWatcher(() => resolve());
    await watcher.start();
    let writes = 0;
    const writer = setInterval(() => writeFileSync(join(path, 'a'), `${writes++}`), 5);
    onTestFinished(() => clearInterval(writer));
    await report;
    expect(writes).toBeGreaterThan(0);
  });

  test('reports an edit if the path is a file', async () => {
    const path = join(createLimitsDirectory({ config: '' }), 'config');
    const onChange = vi.fn();
    const directory = { path, ignoreDotFiles: false };
    const watcher = new DirectoryWatcher({ directory, watchRoot: null, onChange });
    onTestFinished(() => watcher.close());
    await watcher.start();
    for (const text of ['changed', 'changed again']) {
      onChange.mockClear();
      writeFileSync(path, text);
      await expect.poll(() => onChange).toHaveBeenCalled();
    }
  });

  test('reports a change soon after a poll that took an hour', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const onChange = vi.fn();
    const { path, watcher } = createWatcher(onChange);
    await watcher.start();
    // The first poll starts, and cannot end while the clock advances synchronously.
    vi.advanceTimersByTime(3_600_000);
    while (vi.getTimerCount() === 0) await setImmediate();

    writeFileSync(join(path, 'a'), 'changed');
    vi.advanceTimersByTime(5000);
    // The next poll has started. It needs real timers to wait for further changes.
    vi.useRealTimers();
    await expect.poll(() => onChange).toHaveBeenCalled();
  });

  test('schedules no poll if it is closed while starting', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const { watcher } = createWatcher(() => {});
    const started = watcher.start();
    watcher.close();
    await started;
    expect(vi.getTimerCount()).toBe(0);
  });
});
