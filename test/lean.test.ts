/** Guards the amount of code that a start loads. footprint.test.ts measures the resulting CPU time and memory. */
import { readFileSync } from 'node:fs';
import { beforeAll, expect, test } from 'vitest';
import { build } from '../scripts/build.mjs';

const CODE_KIB = 840;
const TOLERANCE = 1.1;

/** The files loaded before the first response, with the memory store. */
const STARTUP_FILES = ['main.js', 'chunks/service.js', 'chunks/inline-parser.js'];

beforeAll(() => build());

test('a start loads no more code and packages than it needs', () => {
  const files = new Map<string, string>();
  const packages = new Set<string>();
  const load = (url: URL): void => {
    if (files.has(url.href)) return;
    const code = readFileSync(url, 'utf8');
    files.set(url.href, code);
    for (const [, name = ''] of code.matchAll(
      /^(?:(?:const|let) \S+ = )?require\("([^"]+)"\);$/gm,
    )) {
      if (name.startsWith('.')) load(new URL(name, url));
      else if (!name.startsWith('node:'))
        packages.add(name.replace(/^((?:@[^/]+\/)?[^/]+).*/, '$1'));
    }
  };
  for (const name of STARTUP_FILES) load(new URL(`../dist/${name}`, import.meta.url));
  expect([...packages].toSorted()).toEqual(['@bufbuild/protobuf', 'prom-client', 'yaml']);
  const bytes = [...files.values()].reduce((sum, code) => sum + code.length, 0);
  expect(bytes / 1024).toBeLessThan(CODE_KIB * TOLERANCE);
});
