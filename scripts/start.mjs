/**
 * `npm start`: builds Weir and runs the build, which needs much less memory than the source. If the build fails, as it
 * does without the development dependencies or in a read-only clone, the source runs instead.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const buildScript = fileURLToPath(new URL('./build.mjs', import.meta.url));
// In a child process, the bundler's memory does not stay in the service.
const build = spawnSync(process.execPath, [buildScript], { encoding: 'utf8' });
const isBuilt = build.status === 0;
if (!isBuilt) {
  const [reason] = (build.error?.message ?? build.stderr).replace(/^weir: /, '').split('\n');
  console.error(`weir: running the source, because the build failed: ${reason}`);
}

const entry = new URL(isBuilt ? '../dist/cli/weir.js' : '../src/cli/weir.ts', import.meta.url);
// `weir serve` restarts Node with these arguments, which must not build again.
process.argv[1] = fileURLToPath(entry);
await import(entry.href);
