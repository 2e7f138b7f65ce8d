/** Guards the packages that a start loads. footprint.test.ts measures the resulting CPU time and memory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { OutputChunk, Plugin } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { build } from '../scripts/build.mjs';

/** The files loaded before the first response, with the memory store. */
const STARTUP_FILES = ['main.js', 'chunks/service.js', 'chunks/inline-parser.js'];

async function buildChunks(): Promise<Map<string, OutputChunk>> {
  const dist = mkdtempSync(join(tmpdir(), 'weir-startup-'));
  onTestFinished(() => rmSync(dist, { recursive: true }));
  const chunks = new Map<string, OutputChunk>();
  const collector: Plugin = {
    name: 'collect-chunks',
    generateBundle(_, bundle) {
      for (const file of Object.values(bundle))
        if (file.type === 'chunk') chunks.set(file.fileName, { ...file });
    },
  };
  await build({ dist, plugins: [collector] });
  return chunks;
}

test('a start loads only the packages that it needs', async () => {
  const chunks = await buildChunks();
  const names = new Set(STARTUP_FILES);
  // Iterating a Set also visits the items added along the way.
  for (const name of names) for (const next of chunks.get(name)?.imports ?? []) names.add(next);
  const loaded = [...names].flatMap((name) => chunks.get(name) ?? []);
  const packages = loaded
    .flatMap(({ moduleIds }) => moduleIds)
    .flatMap((id) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(id)?.[1] ?? []);
  expect([...new Set(packages)].toSorted()).toEqual(
    [
      '@bufbuild/protobuf',
      // prom-client imports this package and the two below.
      '@opentelemetry/api',
      'bintrees',
      'tdigest',
      'prom-client',
      'yaml',
    ].toSorted(),
  );
  expect(loaded.flatMap(({ moduleIds }) => moduleIds).join()).not.toContain('/check/envoy/');
});
