/** Runs once before all tests: rejects a Node that cannot run TypeScript, and builds the service that tests start. */
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';
import { build } from '../../../scripts/build.mjs';

/** An older version means that vitest was started without npm, which selects the bundled Node.js. */
const NODE_MAJOR_MIN = 22;

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));

function linkFromRoot(app: string, name: string): void {
  try {
    symlinkSync(join(ROOT, name), join(app, name));
  } catch (error) {
    // An earlier or concurrent run may have created the link.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/** Builds a folder with the same layout as /app in the image, and returns the service's entry point. */
async function buildApp(): Promise<string> {
  const app = join(ROOT, '.cache/app');
  mkdirSync(app, { recursive: true });
  for (const name of ['config', 'package.json']) linkFromRoot(app, name);
  await build({ dist: join(app, 'dist') });
  return join(app, 'dist/main.js');
}

export async function setup({ config }: TestProject): Promise<void> {
  const major = Number(process.versions.node.split('.')[0]);
  if (major < NODE_MAJOR_MIN) {
    throw new Error(`tests need Node ${NODE_MAJOR_MIN} or newer: run them with npm test`);
  }
  // The bundle starts in half the time of the source. Watch mode uses the source, because a bundle would become stale.
  if (!config.watch) process.env['SERVICE_MAIN'] = await buildApp();
}
