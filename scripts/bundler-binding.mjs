/**
 * Installs the native binding of rolldown, the bundler, if npm skipped it. The binding is an optional dependency whose
 * `engines` requires Node 20.19, so npm silently omits it on older versions. Weir supports Node 20.15, where the pinned
 * binding still works (test/shipped/package.test.ts checks this).
 *
 * This file must run on Node 20 before `npm ci`, so it is JavaScript and imports no packages.
 */
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildNpmCommand } from './npm-command.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const ROLLDOWN_SCOPE = 'node_modules/@rolldown';

export function lacksBundlerBinding() {
  return existsSync(join(ROOT, 'node_modules/rolldown')) && listBindings(ROOT).length === 0;
}

/** Does nothing unless rolldown is installed without a binding. Throws if no binding can be installed. */
export function installBundlerBinding() {
  if (!lacksBundlerBinding()) return;
  // The temporary project is inside node_modules, because `renameSync` cannot move files across file systems.
  const project = mkdtempSync(join(ROOT, 'node_modules/.bundler-binding-'));
  try {
    writeBindingsProject(project);
    const [command, args] = buildNpmCommand([
      'ci',
      `--prefix=${project}`,
      '--include=optional',
      '--ignore-scripts',
      '--no-audit',
      '--no-fund',
      '--loglevel=error',
      // These two would otherwise be inherited from a parent `npm install --global` or `npm pack --dry-run`.
      '--global=false',
      '--dry-run=false',
    ]);
    spawnSync(command, args, { cwd: project, stdio: ['ignore', 2, 2] });
    const bindings = listBindings(project);
    if (bindings.length === 0) {
      throw new Error(
        `cannot install rolldown's native binding for ${process.platform}-${process.arch}. Check that the npm ` +
          'registry is reachable, or run `npm pack` on another machine and install that file.',
      );
    }
    mkdirSync(join(ROOT, ROLLDOWN_SCOPE), { recursive: true });
    for (const name of bindings)
      renameSync(join(project, ROLLDOWN_SCOPE, name), join(ROOT, ROLLDOWN_SCOPE, name));
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
}

function listBindings(project) {
  const scope = join(project, ROLLDOWN_SCOPE);
  return existsSync(scope) ? readdirSync(scope).filter((name) => name.startsWith('binding-')) : [];
}

/**
 * Writes an npm project that depends only on the bindings. Its lock file omits `engines`, so npm accepts any Node
 * version. npm still selects the platform and verifies the hash.
 */
function writeBindingsProject(project) {
  const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  const manifest = { optionalDependencies: {} };
  const packages = { '': manifest };
  for (const [path, entry] of Object.entries(lock.packages)) {
    // The WebAssembly fallback has dependencies of its own, and npm never selects it.
    if (!path.startsWith(`${ROLLDOWN_SCOPE}/binding-`) || entry.dependencies !== undefined)
      continue;
    const { version, integrity, os, cpu, libc } = entry;
    manifest.optionalDependencies[path.slice('node_modules/'.length)] = version;
    packages[path] = { version, integrity, os, cpu, libc, optional: true };
  }
  writeFileSync(join(project, 'package.json'), JSON.stringify(manifest));
  writeFileSync(
    join(project, 'package-lock.json'),
    JSON.stringify({ lockfileVersion: 3, packages }),
  );
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  try {
    installBundlerBinding();
  } catch (error) {
    console.error(`weir: ${error.message}`);
    process.exitCode = 1;
  }
}
