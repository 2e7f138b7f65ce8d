/**
 * Detects changes to the limits directory by polling its signature: the names, sizes, times and inodes of its files.
 * Polling works for every kind of change on every file system. File system events only make the next poll start sooner.
 *
 * Editors and ConfigMap updates write in several steps, so a change is reported once the signature has been stable for
 * DEBOUNCE_MS, or after DEBOUNCE_MS_MAX at the latest. A half-written file then fails to load until its next change.
 */

import { type FSWatcher, watch } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ENTRIES_MAX, WATCHED_FOLDERS_MAX } from '../size-limits.ts';
import {
  computeSignature,
  isConfigMapInternal,
  type LimitsDirectory,
  readEntries,
} from './directory-walk.ts';

/** At this interval, a change is detected within a second, even without file system events. */
const POLL_MS = 400;
const DEBOUNCE_MS = 50;
const DEBOUNCE_MS_MAX = 400;
/**
 * Polling thousands of files is slow. The pause after a poll is 4× its duration, so polling takes at most 20% of the
 * time.
 */
const PAUSE_FACTOR = 4;
/** Limits the poll rate for a directory that is written continuously. */
const PAUSE_MS_MIN = 20;
/** A poll that hung, as on a network file system or in a paused VM, must not suspend reloads for 4× as long. */
const PAUSE_MS_MAX = 5000;

export interface WatchOptions {
  readonly directory: LimitsDirectory;
  /** RUNTIME_WATCH_ROOT: a symlink above the directory that is swapped to replace all files. */
  readonly watchRoot: string | null;
  readonly onChange: () => void;
}

export class DirectoryWatcher {
  readonly #options: WatchOptions;
  #signature = '';
  #stopWatching: () => void = () => {};
  #timer: NodeJS.Timeout | undefined;
  #isPolling = false;
  #isClosed = false;
  #hasPendingEvent = false;
  /** On the `performance.now()` clock. */
  #earliestPollAt = 0;

  constructor(options: WatchOptions) {
    this.#options = options;
  }

  /** Only changes made after this resolves are reported, so read the files afterwards. */
  async start(): Promise<void> {
    this.#signature = await computeSignature(this.#options.directory);
    if (this.#isClosed) return;
    this.#renewWatches();
    this.#schedulePoll(POLL_MS);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#stopWatching();
  }

  #schedulePoll(delayMs: number): void {
    clearTimeout(this.#timer);
    if (this.#isClosed) return;
    const waitMs = Math.max(delayMs, this.#earliestPollAt - performance.now());
    this.#timer = setTimeout(() => void this.#poll(), waitMs);
  }

  #onEvent = (): void => {
    this.#hasPendingEvent = true;
    if (!this.#isPolling) this.#schedulePoll(0);
  };

  async #poll(): Promise<void> {
    this.#isPolling = true;
    this.#hasPendingEvent = false;
    const startedAt = performance.now();
    const signature = await computeSignature(this.#options.directory);
    const now = performance.now();
    const pauseMs = Math.max(PAUSE_MS_MIN, (now - startedAt) * PAUSE_FACTOR);
    this.#earliestPollAt = now + Math.min(pauseMs, PAUSE_MS_MAX);
    if (signature !== this.#signature) {
      this.#signature = await this.#debounce(signature);
      this.#renewWatches();
      if (!this.#isClosed) this.#options.onChange();
    }
    this.#isPolling = false;
    this.#schedulePoll(this.#hasPendingEvent ? 0 : POLL_MS);
  }

  async #debounce(changed: string): Promise<string> {
    const deadline = performance.now() + DEBOUNCE_MS_MAX;
    let signature = changed;
    while (!this.#isClosed && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, DEBOUNCE_MS));
      const next = await computeSignature(this.#options.directory);
      if (next === signature) break;
      signature = next;
    }
    return signature;
  }

  /** Called after each change, because folders and symlink targets may have changed. */
  #renewWatches(): void {
    this.#stopWatching();
    if (this.#isClosed) return;
    const { directory, watchRoot } = this.#options;
    this.#stopWatching = watchFolders(directory, watchRoot, this.#onEvent);
  }
}

/**
 * Calls `onEvent` when anything changes in the directory or its folders, or when `watchRoot` is swapped. Events are
 * best effort. Returns a function that stops watching.
 */
function watchFolders(
  directory: LimitsDirectory,
  watchRoot: string | null,
  onEvent: () => void,
): () => void {
  const watchers: FSWatcher[] = [];
  /** If `name` is set, watches only that entry. */
  const listen = (folder: string, name: string | null): void => {
    try {
      const watcher = watch(folder, { persistent: false }, (_event, changed) => {
        if (name === null || changed === null || changed === name) onEvent();
      });
      watcher.on('error', () => watcher.close());
      watchers.push(watcher);
    } catch {
      // The folder no longer exists, or the system has run out of file watches. Polling still detects changes.
    }
  };
  for (const path of watchRoot === null ? [directory.path] : [directory.path, watchRoot]) {
    listen(dirname(path), basename(path));
  }
  for (const folder of [directory.path, ...listSubfolders(directory)].slice(
    0,
    WATCHED_FOLDERS_MAX,
  )) {
    listen(folder, null);
  }
  return () => {
    for (const watcher of watchers) watcher.close();
  };
}

/** Returns only direct subfolders. Polling covers the rest. */
function listSubfolders({ path }: LimitsDirectory): string[] {
  try {
    return readEntries(path, ENTRIES_MAX)
      .filter((entry) => entry.isDirectory() && !isConfigMapInternal(entry.name))
      .map((entry) => join(path, entry.name));
  } catch {
    return [];
  }
}
