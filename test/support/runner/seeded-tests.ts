/** Finds the tests for `npm run test:seeds`. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { listImports } from '../architecture/source-file.ts';

/** Returns the tests that import seeded.ts, directly or through other files in `test/`. Paths are relative to the root. */
export function listSeededTests(root: string): string[] {
  const imports = new Map<string, readonly string[]>();
  for (const name of readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts')) continue;
    const path = `test/${name.replaceAll(sep, '/')}`;
    const text = readFileSync(join(root, path), 'utf8');
    const loaded = listImports({ path, text }).filter(({ isTypeOnly }) => !isTypeOnly);
    imports.set(
      path,
      loaded.map(({ target }) => target),
    );
  }
  return [...imports.keys()]
    .filter((path) => path.endsWith('.test.ts'))
    .filter((test) => collectImports(test, imports).has('test/support/seeded.ts'));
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
