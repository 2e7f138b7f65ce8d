import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { DirectoryWatcher } from '../../../src/config/files/directory-watcher.ts';
import { createLimitsDirectory } from '../support.ts';

describe('DirectoryWatcher', () => {
  test('reports a directory that is written continuously', async () => {
    const path = createLimitsDirectory({ a: '' });
    let changed = (): void => {};
    const report = new Promise<void>((resolve) => {
      changed = resolve;
    });
    const directory = { path, ignoreDotFiles: false };
    const watcher = new DirectoryWatcher({ directory, watchRoot: null, onChange: () => changed() });
    onTestFinished(() => watcher.close());
    await watcher.start();
    let writes = 0;
    const writer = setInterval(() => writeFileSync(join(path, 'a'), `${writes++}`), 5);
    onTestFinished(() => clearInterval(writer));
    await report;
    expect(writes).toBeGreaterThan(0);
  });

  test('reports nothing if it is closed while starting', async () => {
    const path = createLimitsDirectory({ a: '' });
    const directory = { path, ignoreDotFiles: false };
    const onChange = (): void => expect.unreachable('it was closed');
    const watcher = new DirectoryWatcher({ directory, watchRoot: null, onChange });
    const started = watcher.start();
    watcher.close();
    await started;
    writeFileSync(join(path, 'a'), 'changed');
  });
});
