/** Checks imports against the table under "Layers" in docs/internals/extending.md, and finds import cycles. */
import { isBuiltin } from 'node:module';
import { type Import, listImports, type SourceFile } from './source-file.ts';

export interface Layer {
  /** A folder or file below `src/`. */
  readonly path: string;
  /** False for a row of the second table, which adds rights to a subfolder of a module. */
  readonly isModule: boolean;
  /** Folders and files below `src/`, without the modules nested in them. `*` allows everything. */
  readonly imports: readonly string[];
  /** Packages and Node.js modules. A trailing `*` matches any suffix. */
  readonly external: readonly string[];
}

export function parseLayers(page: string): Layer[] {
  const section = page.split(/^## /m).find((text) => text.startsWith('Layers\n')) ?? '';
  const [modules = '', subfolders = ''] = section.split(/^\| Subfolder \|/m);
  return [...parseTable(modules, true), ...parseTable(subfolders, false)];
}

function parseTable(table: string, isModule: boolean): Layer[] {
  const rows = table.split('\n').filter((line) => line.startsWith('| `'));
  return rows.flatMap((row) => {
    const [paths = [], imports = [], external = []] = row
      .split('|')
      .slice(1)
      .map((cell) => cell.match(/(?<=(?:^ |, )`)[^`]+/g) ?? []);
    return paths.map((path) => ({ path, isModule, imports, external }));
  });
}

/** Returns the folder or file directly below `src/` that contains `path`. */
export function getTopFolder(path: string): string {
  return path.split('/')[1] ?? path;
}

/** Returns the innermost module that contains `path`. Code that is in no module belongs to its top folder. */
export function getModule(layers: readonly Layer[], path: string): string {
  const modules = layers.filter((row) => row.isModule && isWithin(path, `src/${row.path}`));
  return modules.sort((a, b) => b.path.length - a.path.length)[0]?.path ?? getTopFolder(path);
}

export function findForbiddenImports(layers: readonly Layer[], file: SourceFile): string[] {
  const rows = layers.filter(({ path }) => covers(layers, path, file.path));
  if (rows.length === 0) return [`${file.path} has no row in the layer table`];
  return listImports(file)
    .filter((imported) => !rows.some((row) => isAllowed(layers, row, imported)))
    .map(({ target }) => `${file.path} may not import ${target}`);
}

/** Whether a name in the table stands for the file. A name does not reach into a nested module. */
function covers(layers: readonly Layer[], name: string, file: string): boolean {
  const path = `src/${name}`;
  return isWithin(file, path) && getModule(layers, file) === getModule(layers, path);
}

function isAllowed(
  layers: readonly Layer[],
  { path, imports, external }: Layer,
  { target, isPackage }: Import,
): boolean {
  if (!isPackage && target.startsWith('src/')) {
    return [path, ...imports].some((item) => item === '*' || covers(layers, item, target));
  }
  const name = isBuiltin(target) ? target.replace(/^(node:)?/, 'node:') : target;
  return external.some((item) =>
    item.endsWith('*') ? name.startsWith(item.slice(0, -1)) : isWithin(name, item),
  );
}

function isWithin(path: string, parent: string): boolean {
  return path === parent || path.startsWith(`${parent}/`);
}

/** Returns one cycle, as `a -> b -> a`, for each back edge of the graph. */
export function findCycles(edges: readonly (readonly [from: string, to: string])[]): string[] {
  const outgoing = Map.groupBy(edges, ([from]) => from);
  const visited = new Set<string>();
  const cycles = new Set<string>();
  const visit = (node: string, stack: readonly string[]): void => {
    const index = stack.indexOf(node);
    if (index >= 0) cycles.add([...stack.slice(index), node].join(' -> '));
    if (visited.has(node)) return;
    visited.add(node);
    for (const [, to] of outgoing.get(node) ?? []) visit(to, [...stack, node]);
  };
  for (const node of outgoing.keys()) visit(node, []);
  return [...cycles];
}
