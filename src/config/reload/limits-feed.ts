/**
 * A source of limits: a watched directory or an xDS stream. A feed only specifies what to load. RuleRegistry parses and
 * activates the limits.
 */
import type { FileOutcome } from '../check-limits.ts';
import { DirectoryWatcher, type WatchOptions } from '../files/directory-watcher.ts';
import type { Problem } from '../problem.ts';
import type { LimitsJob, XdsResult } from './parse-protocol.ts';

/** The result of a load. The valid files or resources are already active. */
export interface LoadResult {
  readonly outcomes: readonly FileOutcome[];
  /** Set if the whole load failed. */
  readonly problem: Problem | null;
  /** Null for a directory, or if the xDS response cannot be decoded. */
  readonly xds: XdsResult | null;
}

export interface LimitsFeed {
  /** Identifies the source in messages. */
  readonly name: string;
  /**
   * True if the replica may serve even without limits, as after an empty xDS response. Always false for a directory.
   */
  readonly isInitialized: boolean;
  /** Resolves when the first load can start. Calls `onChange` when there is something new to load. */
  start(onChange: () => void): Promise<void>;
  /** Resolves when all pending work has finished. */
  close(): Promise<void>;
  /** Returns the next job, or null if there is nothing to load yet. */
  next(): LimitsJob | null;
  /** Called when the job that `next` last returned has finished. */
  onLoaded(result: LoadResult): void;
}

/** Reloads the whole directory on every change. */
export function createDirectoryFeed({
  directory,
  watchRoot,
}: Omit<WatchOptions, 'onChange'>): LimitsFeed {
  let watcher: DirectoryWatcher | null = null;
  return {
    name: directory.path,
    isInitialized: false,
    start: (onChange) => {
      watcher = new DirectoryWatcher({ directory, watchRoot, onChange });
      return watcher.start();
    },
    close: () => {
      watcher?.close();
      return Promise.resolve();
    },
    next: () => ({ kind: 'directory', directory }),
    onLoaded: () => {},
  };
}
