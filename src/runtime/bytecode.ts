/**
 * Reuses V8 bytecode from an earlier start, because compiling takes a third of a start's CPU time. Node's compile cache
 * does not help enough: it saves a file before any of its functions has run, so it omits nearly all of them.
 *
 * The bytecode is stored beside the code, so only someone who can change the code can change the bytecode. V8 checks
 * only the length of the source, so a digest ties each file's bytecode to its source and to this Node. Any failure
 * means that the source is compiled as usual.
 */
import { createHash } from 'node:crypto';
import { accessSync, constants, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { Script } from 'node:vm';

const FILE_NAME = 'bytecode.cache';

/** The entries by the path of their source, relative to the folder. */
type Entries = Map<string, { readonly digest: string; readonly bytecode: Uint8Array }>;

let finish: (() => void) | null = null;

/**
 * Loads CommonJS files with the bytecode in `folder`, until `saveBytecode` is called. V8 rejects bytecode that was
 * saved with other flags, so do not change a flag between the two calls.
 */
export function useBytecode(folder: string): void {
  // Only this hook can supply bytecode. It has been deprecated, and unchanged, since Node 0.10.
  const { extensions } = createRequire(join(folder, FILE_NAME)) as {
    extensions?: Record<string, (module: NodeJS.Module, path: string) => void>;
  };
  const loadAsUsual = extensions?.['.js'];
  if (extensions === undefined || loadAsUsual === undefined) return;
  const entries = readEntries(folder);
  const loaded = new Map<string, { source: Buffer; script: Script }>();
  let isOutdated = false;

  extensions['.js'] = (module, path) => {
    const source = readFileSync(path);
    const name = relative(folder, path);
    const entry = entries.get(name);
    const isCurrent = entry !== undefined && entry.digest === computeDigest(source, entry.bytecode);
    const script = compile(source, path, isCurrent ? entry.bytecode : undefined);
    if (script === null) return loadAsUsual(module, path);
    isOutdated ||= script.cachedDataRejected !== false;
    loaded.set(name, { source, script });
    const { exports } = module;
    const run = script.runInThisContext() as (...args: unknown[]) => void;
    run.call(exports, exports, createRequire(path), module, path, dirname(path));
  };

  finish = () => {
    extensions['.js'] = loadAsUsual;
    if (!isOutdated) return;
    // In a read-only folder, this throws before the bytecode is serialized.
    accessSync(folder, constants.W_OK);
    for (const [name, { source, script }] of loaded) {
      const bytecode = script.createCachedData();
      entries.set(name, { digest: computeDigest(source, bytecode), bytecode });
    }
    replaceFile(join(folder, FILE_NAME), serialize(entries));
  };
}

/** Saves the bytecode of all functions that have run, if a file had none. Does nothing without `useBytecode`. */
export function saveBytecode(): void {
  try {
    finish?.();
  } catch {
    // The next start compiles the source again.
  }
  finish = null;
}

/** Returns null for an ES module and for a file that may import one. Only Node's own loader supports those. */
function compile(source: Buffer, filename: string, cachedData?: Uint8Array): Script | null {
  if (cachedData === undefined && source.includes('import(')) return null;
  const code = `(function (exports, require, module, __filename, __dirname) {${source.toString()}\n})`;
  try {
    return new Script(code, { filename, cachedData });
  } catch {
    return null;
  }
}

function computeDigest(source: Buffer, bytecode: Uint8Array): string {
  const node = `${process.version} ${process.platform} ${process.arch}`;
  return createHash('sha256').update(node).update(source).update(bytecode).digest('base64');
}

function readEntries(folder: string): Entries {
  try {
    const entries = new Map(deserialize(readFileSync(join(folder, FILE_NAME))) as Entries);
    if ([...entries.values()].every(({ bytecode }) => bytecode instanceof Uint8Array))
      return entries;
  } catch {
    // The file is missing, damaged or from a newer Node.
  }
  return new Map();
}

/** Several processes may start at the same time, so the file is replaced atomically. */
function replaceFile(path: string, bytes: Uint8Array): void {
  const draft = `${path}.${process.pid}`;
  try {
    writeFileSync(draft, bytes);
    renameSync(draft, path);
  } finally {
    rmSync(draft, { force: true });
  }
}
