/** Global setup of the suites that start a service process: builds the bundle, which starts in half the time of the source. */
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';
import { build } from '../../../scripts/build.mjs';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
/** The folder has the same layout as /app in the image. */
const APP = join(ROOT, '.cache/app');
const MAIN = join(APP, 'dist/main.js');

function linkFromRoot(name: string): void {
  try {
    symlinkSync(join(ROOT, name), join(APP, name));
  } catch (error) {
    // An earlier or concurrent run may have created the link.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

export async function setup({ vitest }: TestProject): Promise<void> {
  // Watch mode uses the source, because a bundle would become stale.
  if (vitest.config.watch) return;
  // Another suite of this run has built the bundle.
  if (process.env['SERVICE_MAIN'] === MAIN) return;
  mkdirSync(APP, { recursive: true });
  for (const name of ['config', 'package.json']) linkFromRoot(name);
  await build({ dist: join(APP, 'dist') });
  process.env['SERVICE_MAIN'] = MAIN;
}
