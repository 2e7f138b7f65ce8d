/**
 * Builds the service for the system tests, which start it hundreds of times, with a short warm-up. The full warm-up takes
 * a quarter of the CPU time of a start. Every step still runs, so tests still see its side effects. The fault, footprint and
 * shipped tests use the full warm-up.
 */
import type { Plugin } from 'rolldown';
import type { TestProject } from 'vitest/node';
import { plantBug, type SourceBug } from '../planted-bug.ts';
import { buildApp } from './global-setup.ts';

const EDITS: readonly SourceBug[] = [
  { file: 'src/service/warm-up.ts', right: 'const CALLS = 200;', wrong: 'const CALLS = 20;' },
  {
    file: 'src/wire/native/flood-client.ts',
    right: 'const BATCHES = 2;',
    wrong: 'const BATCHES = 1;',
  },
];

const shortWarmUpPlugin: Plugin = {
  name: 'short-warm-up',
  transform(code, id) {
    const edit = EDITS.find(({ file }) => id.endsWith(file));
    return edit === undefined ? null : plantBug(code, edit);
  },
};

export async function setup({ config }: TestProject): Promise<void> {
  if (config.watch) return;
  const main = await buildApp('.cache/app-short-warm-up', [shortWarmUpPlugin]);
  config.env = { ...config.env, SERVICE_MAIN: main };
}
