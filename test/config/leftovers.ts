/** Finds the real timers, threads, watchers and open files that outlive a test. The simulated ones have their own checks. */
import fs from 'node:fs';
import type { Worker } from 'node:worker_threads';
import { expect, onTestFinished } from 'vitest';
import { replaceBuiltin } from './replace-builtin.ts';

/** Node sets `_destroyed` when a timer fires or is cleared. */
type Timer = NodeJS.Timeout & { readonly _destroyed?: boolean };

/** A shorter timer, such as the watcher's debounce, may run out after `close`. */
export const BRIEF_TIMER_MS_MAX = 50;

let isChecking = false;

/** Fails the test if it leaves anything behind. Call this first, so that the check runs after the test's own cleanup. */
export function forbidLeftovers(): void {
  if (isChecking) return;
  isChecking = true;
  const [listTimers, countWatchers, countThreads] = [
    trackTimers(),
    trackWatchers(),
    trackThreads(),
  ];
  // Earlier tests in this process may have left files open.
  const openBefore = new Set(listOpenFiles());
  const listFiles = () => listOpenFiles().filter((path) => !openBefore.has(path));
  onTestFinished(async () => {
    isChecking = false;
    await expect
      .poll(() => ({ watchers: countWatchers(), threads: countThreads(), files: listFiles() }), {
        interval: 5,
      })
      .toEqual({ watchers: 0, threads: 0, files: [] });
    // This comes last, because the wait for a thread's exit has a timer.
    expect(listTimers(), 'timers left running').toEqual([]);
  });
}

/** Lists the open files and folders under `createLimitsDirectory`'s directories. Only Linux reports them. */
export function listOpenFiles(): string[] {
  const descriptors = fs.existsSync('/proc/self/fd') ? fs.readdirSync('/proc/self/fd') : [];
  return descriptors.flatMap((descriptor) => {
    try {
      const path = fs.readlinkSync(`/proc/self/fd/${descriptor}`);
      return path.includes('/weir-limits-') ? [path] : [];
    } catch {
      // The descriptor of the listing itself is already closed.
      return [];
    }
  });
}

/** Only the timers of `src/config` count, because test files share a process. */
function trackTimers(): () => string[] {
  const origins = new Map<Timer, Error>();
  const original = globalThis.setTimeout;
  globalThis.setTimeout = new Proxy(original, {
    apply(start, self, args) {
      const timer = Reflect.apply(start, self, args) as Timer;
      if (args[1] > BRIEF_TIMER_MS_MAX) origins.set(timer, new Error(`${args[1]} ms`));
      return timer;
    },
  });
  onTestFinished(() => void (globalThis.setTimeout = original));
  return () =>
    [...origins]
      // oxlint-disable-next-line no-underscore-dangle -- the name is Node's
      .filter(([timer]) => timer._destroyed === false)
      .map(([, { stack = '' }]) => stack)
      .filter((stack) => stack.includes('/src/config/'));
}

function trackWatchers(): () => number {
  const open = new Set<fs.FSWatcher>();
  const { watch } = fs;
  replaceBuiltin(fs, {
    watch: (...args: Parameters<typeof watch>) => {
      const watcher = watch(...args);
      open.add(watcher);
      return watcher.once('close', () => open.delete(watcher));
    },
  });
  return () => open.size;
}

function trackThreads(): () => number {
  const threads: Worker[] = [];
  const record = (thread: Worker): void => void threads.push(thread);
  process.on('worker', record);
  onTestFinished(() => void process.off('worker', record));
  return () => threads.filter(({ threadId }) => threadId !== -1).length;
}
