import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { forbidLeftovers } from '../leftovers.ts';
import {
  expectToSettle,
  type Load,
  type RegistryOptions,
  startRegistry,
} from '../start-registry.ts';
import { createLimitsDirectory } from '../support.ts';
import { ManualFeed } from './manual-feed.ts';
import { SimulatedThreads } from './simulated-threads.ts';

/** Null deletes a file. */
type Edits = Readonly<Record<string, string | Uint8Array | null>>;

/** Starts a registry that reloads in milliseconds, because it has neither a watcher nor a real thread. */
export async function startAnnouncedRegistry(
  files: Parameters<typeof createLimitsDirectory>[0],
  options: RegistryOptions = {},
  setUpFeed: (feed: ManualFeed) => void = () => {},
) {
  forbidLeftovers();
  const threads = new SimulatedThreads();
  const path = createLimitsDirectory(files);
  const feed = new ManualFeed(path);
  setUpFeed(feed);
  const started = await startRegistry(path, { ...options, feed });
  /** Applies the edits, and resolves when they have been loaded. */
  const reload = async (edits: Edits = {}): Promise<Load> => {
    for (const [name, text] of Object.entries(edits)) {
      if (text === null) rmSync(join(path, name));
      else writeFileSync(join(path, name), text);
    }
    await expectToSettle(feed.load());
    // The registry releases its thread after it has reported the load.
    await setImmediate();
    return started.readLoad();
  };
  return { ...started, path, feed, threads, reload };
}
