/** Enforces the structure of the code. Each checker is first run on small bad examples, to show that it can fail. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, posix, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import {
  findCycles,
  findForbiddenImports,
  getModule,
  getTopFolder,
  parseLayers,
} from './support/architecture/layers.ts';
import { FILE_RULES } from './support/architecture/rules.ts';
import { listImports, type SourceFile } from './support/architecture/source-file.ts';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const FILES_PER_FOLDER_MAX = 32;

function readFolder(folder: string): SourceFile[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && /\.(?:ts|mjs)$/.test(entry.name))
    .map((entry) => relative(ROOT, join(entry.parentPath, entry.name)).replaceAll(sep, '/'))
    .filter((path) => !path.startsWith('src/gen/'))
    .map((path) => ({ path, text: readFileSync(join(ROOT, path), 'utf8') }));
}

const sources = readFolder('src');
const files = [...sources, ...readFolder('test'), ...readFolder('scripts')];
const readPage = (name: string): string => readFileSync(join(ROOT, 'docs/internals', name), 'utf8');

describe('the import reader', () => {
  test.each([
    ["import { a } from './a.ts';", 'src/a.ts', false],
    ["import type { A } from './a.ts';", 'src/a.ts', true],
    ["import { type A, type B } from './a.ts';", 'src/a.ts', true],
    ["import { type A, b } from './a.ts';", 'src/a.ts', false],
    ["import * as grpc from '@grpc/grpc-js';", '@grpc/grpc-js', false],
    ["export { a } from './a.ts';", 'src/a.ts', false],
    ["export * from './a.ts';", 'src/a.ts', false],
    ["import './a.ts';", 'src/a.ts', false],
    ["// é import './b.ts';\nawait import('./a.ts');", 'src/a.ts', false],
  ])('reads %s', (text, target, isTypeOnly) => {
    expect(listImports({ path: 'src/b.ts', text })).toMatchObject([{ target, isTypeOnly }]);
  });
});

describe('the layer checker', () => {
  const layers = parseLayers(
    [
      '## Layers',
      '| Module | May import | Packages |',
      '|---|---|---|',
      '| `core` | | |',
      '| `counters`, `config` | `core`, `limiter/counter-store.ts` | `node:*` |',
      '| `config/xds` | | `yaml` |',
      '| `cli` | `config` | |',
      '| `main.ts` | `*` | |',
      '| Subfolder | May also import | Packages |',
      '|---|---|---|',
      '| `counters/redis` | | `ioredis` |',
    ].join('\n'),
  );
  const check = (path: string, text: string) =>
    findForbiddenImports(layers, { path: `src/${path}`, text });

  test.each([
    ['core/a.ts', "import './b.ts';"],
    ['counters/a.ts', "import '../core/b.ts';"],
    ['config/a.ts', "import '../limiter/counter-store.ts';"],
    ['counters/redis/a.ts', "import 'ioredis'; import '../../core/b.ts';"],
    ['counters/a.ts', "import 'fs/promises';"],
    ['config/xds/a.ts', "import './b.ts'; import 'yaml';"],
    ['cli/a.ts', "import '../config/files/b.ts';"],
    ['main.ts', "import './config/xds/a.ts';"],
  ])('allows %s: %s', (path, text) => {
    expect(check(path, text)).toEqual([]);
  });

  test.each([
    ['core/a.ts', "import type { X } from '../limiter/decide.ts';"],
    ['core/a.ts', "import 'node:fs';"],
    ['core/a.ts', "import 'yaml';"],
    ['counters/a.ts', "import '../limiter/limiter.ts';"],
    ['counters/a.ts', "import 'ioredis';"],
    ['counters/a.ts', "import '../../test/a.ts';"],
    ['main.ts', "import 'ioredis';"],
    ['main.ts', 'await import(name);'],
    ['config/xds/a.ts', "import 'node:fs';"],
    ['config/xds/a.ts', "import '../../core/b.ts';"],
    ['config/xds/a.ts', "import '../b.ts';"],
    ['config/a.ts', "import './xds/b.ts';"],
    ['cli/a.ts', "import '../config/xds/b.ts';"],
    ['unlisted/a.ts', ''],
  ])('rejects %s: %s', (path, text) => {
    expect(check(path, text)).toHaveLength(1);
  });

  test('finds a cycle, but not a diamond', () => {
    const diamond = [
      ['a', 'b'],
      ['a', 'c'],
      ['b', 'd'],
      ['c', 'd'],
    ] as const;
    expect(findCycles(diamond)).toEqual([]);
    expect(findCycles([...diamond, ['d', 'b']])).toEqual(['b -> d -> b']);
  });
});

describe('the file checker', () => {
  const check = (path: string, text: string) =>
    FILE_RULES.filter(({ appliesTo }) => appliesTo(path)).flatMap(({ findViolations }) =>
      findViolations({ path, text }),
    );

  test.each([
    ['src/core/a.ts', 'const now = Date.now();'],
    ['src/core/a.ts', 'const x = Math.random();'],
    ['src/core/a.ts', 'setTimeout(f, 1);'],
    ['src/core/a.ts', 'process.exit(1);'],
    ['src/quota/raft/a.ts', 'const x = Math.random();'],
    ['src/quota/ledger/a.ts', 'const now = Date.now();'],
    ['src/telemetry/events/a.ts', "console.log('x');"],
    ['src/protocol/handlers/a.ts', "console.log('x');"],
    ['src/protocol/handlers/a.ts', "process.env['X'];"],
    ['src/protocol/handlers/a.ts', 'export default function a() {}'],
    ['test/a.ts', 'export { a as default };'],
    ['src/admin/api/a.ts', 'context.writers.audit(event);'],
    ['src/redis-manager.ts', ''],
    ['src/common/a.ts', ''],
    ['src/a.ts', 'const start = structuredClone(text.slice(0, 200));'],
    ['src/a.ts', 'class StoreImpl {}'],
    ['src/a.ts', 'interface IStore {}'],
    ['src/a.ts', '// TODO later'],
    ['test/a.test.ts', "test.only('x', () => {});"],
    ['test/a.test.ts', "vi.mock('x');"],
  ])('rejects %s: %s', (path, text) => {
    expect(check(path, text)).toHaveLength(1);
  });

  test.each([
    ['src/core/a.ts', '// Date.now() is not for core\nconst resetDate = clock.performance;'],
    ['src/core/time.ts', "export const text = 'process.env';"],
    ['src/settings/a.ts', "process.env['X'];"],
    ['src/cli/a.ts', "console.log('x');"],
  ])('allows %s: %s', (path, text) => {
    expect(check(path, text)).toEqual([]);
  });
});

describe('the project', () => {
  const layers = parseLayers(readPage('extending.md'));
  const edges = sources.flatMap((file) =>
    listImports(file)
      .filter(({ isPackage }) => !isPackage)
      .map(({ target }) => [file.path, target] as const),
  );

  test('imports follow the layer table', () => {
    expect(sources.length).toBeGreaterThan(0);
    expect(sources.flatMap((file) => findForbiddenImports(layers, file))).toEqual([]);
  });

  test.each(['advice', 'clients', 'access'])('admin/%s cannot import what writes', (floor) => {
    const text = "import type { WriteContext } from '../changes/write-context.ts';";
    expect(findForbiddenImports(layers, { path: `src/admin/${floor}/a.ts`, text })).toHaveLength(1);
  });

  test('files have no import cycles, not even through types', () => {
    expect(findCycles(edges)).toEqual([]);
  });

  test.each([
    ['modules', (path: string) => getModule(layers, path)],
    ['top folders', getTopFolder],
  ])('%s have no import cycles', (_, getGroup) => {
    const between = edges
      .filter(([, to]) => to.startsWith('src/'))
      .map(([from, to]) => [getGroup(from), getGroup(to)] as const)
      .filter(([from, to]) => from !== to);
    expect(findCycles(between)).toEqual([]);
  });

  test(`no folder has more than ${FILES_PER_FOLDER_MAX} source files`, () => {
    const folders = Map.groupBy(files, ({ path }) => posix.dirname(path));
    const large = [...folders].filter(([, inside]) => inside.length > FILES_PER_FOLDER_MAX);
    expect(large.map(([folder, { length }]) => `${folder}: ${length}`)).toEqual([]);
  });

  test.each(FILE_RULES)('$name', ({ appliesTo, findViolations }) => {
    const violations = files
      .filter(({ path }) => appliesTo(path))
      .flatMap((file) => findViolations(file).map((found) => `${file.path}: ${found}`));
    expect(violations).toEqual([]);
  });
});

describe('the architecture page', () => {
  const page = readPage('architecture.md');

  test('names every top folder of src', () => {
    const folders = new Set(sources.map(({ path }) => getTopFolder(path)));
    expect(folders.size).toBeGreaterThan(1);
    expect([...folders].filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
  });

  test('shows exactly the counter stores that exist', () => {
    const diagram = page.match(/^```\w*\nlimiter\n[\s\S]*?^```/m)?.[0] ?? '';
    const declaration =
      /^export class (\w+) (?:implements [^{]*\bCounterStore|extends CounterStoreDecorator)\b/gm;
    const stores = sources.flatMap(({ text }) =>
      [...text.matchAll(declaration)].map(([, name]) => name),
    );
    expect(new Set(diagram.match(/\b[A-Z]\w+(?:Store|Gate)\b/g))).toEqual(new Set(stores));
  });
});
