/**
 * Writes and checks the generated files in the repository: the protobuf code and the output of
 * scripts/generate-docs.ts. `npm run generate` writes them, and `npm run check` regenerates and compares them.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT, runTool } from './tools.mjs';

const DOCS_GENERATOR = 'scripts/generate-docs.ts';
/** The folders that the docs generator may write to, in addition to the README. */
const DOCS_FOLDERS = ['docs', 'config', 'monitoring', 'k8s/chart'];
const ADVICE = 'run `npm run generate` and commit the result';

/** Writes src/gen below `outDir`. */
export function generateProto(outDir = ROOT) {
  return runTool(['buf', 'generate', '--output', outDir]);
}

export function generateDocs() {
  if (!existsSync(join(ROOT, DOCS_GENERATOR))) return { ok: true, output: '' };
  return runTool(['node', DOCS_GENERATOR]);
}

/** Fails if src/gen is out of date. */
export async function checkProto() {
  const outDir = mkdtempSync(join(tmpdir(), 'weir-generated-'));
  try {
    const result = await generateProto(outDir);
    if (!result.ok) return result;
    const fresh = readTree(join(outDir, 'src/gen'));
    return compare(readTree(join(ROOT, 'src/gen')), fresh);
  } finally {
    rmSync(outDir, { recursive: true, force: true });
  }
}

/** Fails if the docs generator would change a file. Runs the generator in place, and then undoes its changes. */
export async function checkDocs() {
  const before = readDocs();
  const result = await generateDocs();
  const after = readDocs();
  for (const [path, text] of after) {
    if (!before.has(path)) rmSync(path);
    else if (before.get(path) !== text) writeFileSync(path, before.get(path));
  }
  return result.ok ? compare(before, after) : result;
}

function readDocs() {
  const files = DOCS_FOLDERS.map((folder) => join(ROOT, folder)).flatMap((folder) =>
    [...readTree(folder)].map(([name, text]) => [join(folder, name), text]),
  );
  const readme = join(ROOT, 'README.md');
  if (existsSync(readme)) files.push([readme, readFileSync(readme, 'utf8')]);
  return new Map(files);
}

/** Maps each file's path, relative to `folder`, to its text. */
function readTree(folder) {
  if (!existsSync(folder)) return new Map();
  const entries = readdirSync(folder, { withFileTypes: true, recursive: true });
  const paths = entries
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
  return new Map(paths.map((path) => [path.slice(folder.length + 1), readFileSync(path, 'utf8')]));
}

/** @param {Map<string, string>} committed @param {Map<string, string>} fresh */
export function compare(committed, fresh) {
  const names = [...new Set([...committed.keys(), ...fresh.keys()])].toSorted();
  const lines = names
    .filter((name) => committed.get(name) !== fresh.get(name))
    .map((name) => {
      if (!committed.has(name)) return `${name}: missing`;
      return fresh.has(name) ? `${name}: out of date` : `${name}: no longer generated`;
    });
  return { ok: lines.length === 0, output: [...lines, ADVICE].join('\n') };
}
