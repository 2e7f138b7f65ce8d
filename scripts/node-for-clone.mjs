/**
 * Provides a Node that runs TypeScript. If the system's Node is too old, the version pinned in tools/node is installed
 * into node_modules, where `npm run` finds it first. The published package is JavaScript and does not need the newer
 * Node.
 * This file must run on Node 20 before `npm ci`, so it is JavaScript and imports no packages.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildNpmCommand } from './npm-command.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const PINNED_NODE_PROJECT = join(ROOT, 'tools/node');
const PACKAGE = `node-${process.platform}-${process.arch}`;
const NODE_FOLDER = join(ROOT, 'node_modules', PACKAGE);
const NODE_LINK = join(ROOT, 'node_modules/.bin/node');

/** Whether this Node version runs TypeScript files without a flag. */
export function runsTypeScript(version) {
  const [major = 0, minor = 0] = version.replace(/^v/, '').split('.').map(Number);
  return major >= 24 || (major === 23 && minor >= 6) || (major === 22 && minor >= 18);
}

/**
 * Whether `npm run` will find a Node that runs TypeScript.
 *
 * @param {{ version: string, execPath: string }} node
 */
export function hasTypeScriptNode(
  { version, execPath } = process,
  isInstalled = existsSync(NODE_LINK),
) {
  // The running Node does not count if it came from node_modules, because `npm ci` may have removed it.
  const isFromNodeModules = execPath.startsWith(join(ROOT, 'node_modules'));
  return isInstalled || (runsTypeScript(version) && !isFromNodeModules);
}

/**
 * Returns the path of the Node that `npm run` uses. After `fetchNode`, that Node can be newer than the one that runs
 * this process.
 */
export function findProjectNode() {
  return existsSync(NODE_LINK) ? NODE_LINK : process.execPath;
}

/** Installs the pinned Node. Throws if the download fails or the binary does not run on this machine. */
export function fetchNode() {
  console.error('weir: fetching Node 24 for this clone');
  const flags = ['ci', '--no-audit', '--no-fund', '--ignore-scripts', '--loglevel=error'];
  const [command, args] = buildNpmCommand([
    ...flags,
    '--include=optional',
    '--prefix',
    PINNED_NODE_PROJECT,
  ]);
  spawnSync(command, args, { cwd: PINNED_NODE_PROJECT, stdio: ['ignore', 2, 2] });
  const fetched = join(PINNED_NODE_PROJECT, 'node_modules', PACKAGE);
  if (existsSync(fetched)) {
    rmSync(NODE_FOLDER, { recursive: true, force: true });
    renameSync(fetched, NODE_FOLDER);
    // npm installs the binary even if it needs another C library (glibc or musl), so check that it runs.
    if (spawnSync(join(NODE_FOLDER, 'bin/node'), ['--version']).status === 0) {
      rmSync(NODE_LINK, { force: true });
      symlinkSync(`../${PACKAGE}/bin/node`, NODE_LINK);
      return;
    }
  }
  throw new Error(
    `running Weir from source requires Node 22.18 or newer. This is Node ${process.version}, and downloading ` +
      `Node 24 for ${process.platform}-${process.arch} failed. Install Node 24 and run the command again.`,
  );
}
