/**
 * Installs and runs the formatter, the linter, knip and buf. They have their own lock file in tools/, because
 * installing, building or packing Weir needs none of them.
 */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { basename, delimiter, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { withFileLock } from './exclusive.mjs';
import { buildNpmCommand } from './npm-command.mjs';

export const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const TOOLS = join(ROOT, 'tools');

function readJson(path) {
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null;
}

function areInstalled(folder) {
  const { dependencies } = readJson(join(folder, 'package.json'));
  return Object.entries(dependencies).every(
    ([name, version]) =>
      readJson(join(folder, 'node_modules', name, 'package.json'))?.version === version,
  );
}

/** Installs the tools in `folder`'s package.json, if any of them is missing or has the wrong version. */
export async function installTools(folder = TOOLS) {
  if (areInstalled(folder)) return;
  const name = relative(ROOT, folder);
  await withFileLock(join(ROOT, `.cache/install-${basename(folder)}.lock`), () => {
    if (areInstalled(folder)) return;
    console.error(`weir: installing the tools in ${name}/package.json on first use`);
    const flags = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
    const [command, args] = buildNpmCommand([...flags, '--include=optional', '--prefix', folder]);
    const result = spawnSync(command, args, { cwd: folder, stdio: ['ignore', 2, 2] });
    if (result.status !== 0 || !areInstalled(folder)) {
      throw new Error('installing the tools failed: check that the npm registry is reachable');
    }
  });
}

/** Returns an environment whose PATH starts with the project's tools. */
export function buildToolsEnv() {
  const binFolders = [join(ROOT, 'node_modules/.bin'), join(TOOLS, 'node_modules/.bin')];
  return {
    ...process.env,
    NO_COLOR: '1',
    PATH: [...binFolders, process.env.PATH ?? ''].join(delimiter),
  };
}

/**
 * Runs a tool in the project's root.
 *
 * @param {string[]} commandLine the program and its arguments
 * @returns {Promise<{ ok: boolean, output: string }>}
 */
export function runTool([command, ...args]) {
  return new Promise((resolve) => {
    const child = spawn(command, args, {
      cwd: ROOT,
      env: buildToolsEnv(),
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const chunks = [];
    child.stdout.on('data', (chunk) => chunks.push(chunk));
    child.stderr.on('data', (chunk) => chunks.push(chunk));
    child.on('error', (error) => resolve({ ok: false, output: `${command}: ${error.message}` }));
    child.on('close', (code) => {
      resolve({ ok: code === 0, output: Buffer.concat(chunks).toString('utf8').trimEnd() });
    });
  });
}
