/**
 * Installs missing packages. scripts/run.sh runs this file first, so that every npm script works on a fresh clone.
 * This file runs before `npm ci`, so it imports no packages.
 *
 * npm writes node_modules/.package-lock.json last, so that file lists only completed installs, including manual ones.
 * An interrupted install is repeated. With `--runtime`, only a missing production dependency triggers an install.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { withFileLock } from './exclusive.mjs';
import { buildNpmCommand } from './npm-command.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const NODE_MAJOR_MIN = 26;

/**
 * Returns the paths of the packages in `lock` that are missing or have the wrong version.
 *
 * @param {object} lock package-lock.json
 * @param {object | null} installed node_modules/.package-lock.json, or null if it is missing
 * @param {{ runtimeOnly: boolean }} options
 * @returns {string[]}
 */
export function findMissingPackages(lock, installed, { runtimeOnly }) {
  return Object.entries(lock.packages)
    .filter(([path, entry]) => path !== '' && !isOptional(entry) && !(runtimeOnly && entry.dev))
    .filter(([path, entry]) => installed?.packages[path]?.version !== entry.version)
    .map(([path]) => path);
}

/** Platform binaries are optional, and npm decides which ones to install. */
function isOptional(entry) {
  return entry.optional === true || entry.devOptional === true || entry.peer === true;
}

function readJson(path) {
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null;
}

function isInstalled(runtimeOnly) {
  const lock = readJson(join(ROOT, 'package-lock.json'));
  const installed = readJson(join(ROOT, 'node_modules/.package-lock.json'));
  return findMissingPackages(lock, installed, { runtimeOnly }).length === 0;
}

function install() {
  console.error('weir: installing packages (npm ci) on first use; this may take a few minutes');
  const flags = [
    'ci',
    '--include=dev',
    '--include=optional',
    // No dependency needs install scripts, and Weir's own `prepare` would run a full build.
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ];
  const [command, args] = buildNpmCommand(flags);
  // npm's output goes to stderr, so that stdout has only the calling script's output.
  const result = spawnSync(command, args, { cwd: ROOT, stdio: ['ignore', 2, 2] });
  if (result.status === 0) return;
  const reason = result.error?.message ?? `exit code ${result.status ?? result.signal}`;
  throw new Error(
    `npm ci failed (${reason}). Check that the npm registry is reachable, that this folder is ` +
      'writable, and that package-lock.json is unchanged (git status). Then run the command again.',
  );
}

/** Throws on an older Node.js, where the bundler or the source would fail with an unrelated error. */
export function checkNodeVersion() {
  const { versions, execPath } = process;
  if (Number.parseInt(versions.node, 10) < NODE_MAJOR_MIN)
    throw new Error(
      `${execPath} is Node.js ${versions.node}. Use Node.js ${NODE_MAJOR_MIN} or later`,
    );
}

/** @param {{ runtimeOnly?: boolean }} [options] */
export async function installPackages({ runtimeOnly = false } = {}) {
  checkNodeVersion();
  if (isInstalled(runtimeOnly)) return;
  await withFileLock(join(ROOT, '.cache/install-packages.lock'), () => {
    // Another process may have installed the packages while this one waited for the lock.
    if (!isInstalled(runtimeOnly)) install();
  });
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  try {
    await installPackages({ runtimeOnly: process.argv.includes('--runtime') });
  } catch (error) {
    console.error(`weir: ${error.message}`);
    process.exitCode = 1;
  }
}
