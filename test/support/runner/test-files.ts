/** Classifies test files by what they import, directly or through other files in `test/`. Paths are relative to the root. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { listImports } from '../architecture/source-file.ts';

/** Matches the declaration of tests that need a program which `npm test` does not fetch (see scripts/fetch-parts.mjs). */
const EXTRA_PROGRAM = /\bdescribeWith(?!Redis\b|MovedClock\b)[A-Z]\w*\(/;

export interface TestFiles {
  /** Tests that start the whole service as a process. */
  readonly wholeService: readonly string[];
  /** Tests that need a program other than Redis, Valkey and faketime. */
  readonly extraPrograms: readonly string[];
  /** Tests whose cases depend on `TEST_SEED`. */
  readonly seeded: readonly string[];
}

export function classifyTestFiles(root: string): TestFiles {
  const imports = new Map<string, readonly string[]>();
  const extraPrograms: string[] = [];
  for (const name of readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts')) continue;
    const path = `test/${name.replaceAll(sep, '/')}`;
    const text = readFileSync(join(root, path), 'utf8');
    const loaded = listImports({ path, text }).filter(({ isTypeOnly }) => !isTypeOnly);
    imports.set(
      path,
      loaded.map(({ target }) => target),
    );
    if (isTest(path) && EXTRA_PROGRAM.test(text)) extraPrograms.push(path);
  }
  const tests = [...imports.keys()].filter(isTest);
  const findImporters = (file: string): string[] =>
    tests.filter((test) => collectImports(test, imports).has(file));
  return {
    wholeService: findImporters('test/support/service.ts'),
    extraPrograms,
    seeded: findImporters('test/support/seeded.ts'),
  };
}

function isTest(path: string): boolean {
  return path.endsWith('.test.ts');
}

/** Returns the test and every file in `test/` that it imports. */
function collectImports(
  test: string,
  imports: ReadonlyMap<string, readonly string[]>,
): Set<string> {
  const files = new Set([test]);
  // The set grows during the iteration.
  for (const file of files) {
    for (const target of imports.get(file) ?? []) if (imports.has(target)) files.add(target);
  }
  return files;
}
