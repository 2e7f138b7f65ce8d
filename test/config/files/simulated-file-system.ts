/**
 * Real files whose timing a test controls. The asynchronous calls take only simulated time, and file system events
 * arrive only from `notify`.
 */
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import fsPromises from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { replaceBuiltin } from '../replace-builtin.ts';

type WatchListener = (event: string, name: string | null) => void;

interface Watch {
  /** As in the kernel, a watch stays with the folder that the path led to at first. */
  readonly folder: string;
  readonly listener: WatchListener;
  readonly emitter: EventEmitter;
}

export class SimulatedFileSystem {
  readonly watches = new Set<Watch>();
  /** When each scan of a directory started, on the `performance.now()` clock. */
  readonly scans: number[] = [];
  /** How long each `stat` takes to return what it saw at its start. */
  statMs = 0;
  /** If false, `watch` throws, as when the system has run out of watches. */
  canWatch = true;
  #writes = 0;

  /** Fails the test if a watch remains. */
  constructor() {
    replaceBuiltin(fs, {
      watch: (path: string, _options: unknown, listener: WatchListener) =>
        this.#watch(path, listener),
    });
    replaceBuiltin(fsPromises, {
      realpath: async (path: string) => fs.realpathSync.native(path),
      stat: (path: string, options: fs.StatOptions) => this.#stat(path, options),
      opendir: async (path: string) => this.#openFolder(path),
    });
    onTestFinished(() => {
      expect(
        [...this.watches].map(({ folder }) => folder),
        'watchers left open',
      ).toEqual([]);
    });
  }

  /** Gives the file a new modification time, because the real clock may not have moved since the last write. */
  write(path: string, text: string): void {
    fs.mkdirSync(dirname(path), { recursive: true });
    fs.writeFileSync(path, text);
    this.#writes += 1;
    fs.utimesSync(path, this.#writes, this.#writes);
  }

  /** Sends the event for a change to `path`. Some systems do not report the `name`. */
  notify(path: string, name: string | null = basename(path)): void {
    const parent = fs.realpathSync.native(dirname(path));
    for (const { folder, listener } of this.watches)
      if (folder === parent) listener('change', name);
  }

  #watch(path: string, listener: WatchListener): EventEmitter {
    if (!this.canWatch) throw new Error('ENOSPC: System limit for number of file watchers reached');
    const watch = { folder: fs.realpathSync.native(path), listener, emitter: new EventEmitter() };
    this.watches.add(watch);
    return Object.assign(watch.emitter, { close: () => this.watches.delete(watch) });
  }

  async #stat(path: string, options: fs.StatOptions): Promise<unknown> {
    const stats = fs.statSync(path, options);
    if (this.statMs > 0) await new Promise((resolve) => setTimeout(resolve, this.statMs));
    return stats;
  }

  #openFolder(path: string): object {
    if (basename(path) === 'config') this.scans.push(performance.now());
    const folder = fs.opendirSync(path);
    return { read: async () => folder.readSync(), closeSync: () => folder.closeSync() };
  }
}
