/** Runs once before all tests: rejects a Node that cannot run TypeScript, and builds the service that tests start. */
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';
import { build } from '../../../scripts/build.mjs';

/** An older version means that vitest was started without npm, which selects the bundled Node.js. */
const NODE_MAJOR_MIN = 22;

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** Has the same layout as /app in the image. */
const APP = join(ROOT, '.cache/app');

/** Each vitest project calls `setup` in its own module instance, so the flag must be global. */
const IS_SET_UP = Symbol.for('weir.is-set-up');

function linkFromRoot(name: string): void {
  try {
    symlinkSync(join(ROOT, name), join(APP, name));
  } catch (error) {
    // An earlier or concurrent run may have created the link.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

export async function setup({ config }: TestProject): Promise<void> {
  const major = Number(process.versions.node.split('.')[0]);
  if (major < NODE_MAJOR_MIN) {
    throw new Error(`tests need Node ${NODE_MAJOR_MIN} or newer: run them with npm test`);
  }
  if (Reflect.has(globalThis, IS_SET_UP)) return;
  Reflect.set(globalThis, IS_SET_UP, true);
  // The bundle starts in half the time of the source. Watch mode uses the source, because a bundle would become stale.
  if (!config.watch) {
    mkdirSync(APP, { recursive: true });
    for (const name of ['config', 'package.json']) linkFromRoot(name);
    await build({ withPackages: true, dist: join(APP, 'dist') });
    process.env['SERVICE_MAIN'] = join(APP, 'dist/main.js');
  }
}
