/** Preloaded with `node --import` to plant a bug as a module loads. See planted-bug.ts. */
import { registerHooks } from 'node:module';
import { plantBug, type SourceBug } from './planted-bug.ts';

const bugs = JSON.parse(process.env['WEIR_TEST_BUG'] ?? '') as SourceBug[];

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    const bug = bugs.find(({ file }) => url.endsWith(file));
    if (bug === undefined) return loaded;
    return { ...loaded, source: plantBug(String(loaded.source), bug) };
  },
});
