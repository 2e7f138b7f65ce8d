/**
 * A cross-process lock file. A process writes its ID to a file and hard-links that file to the lock's path, so the lock
 * is never empty. A lock is stale if it is too old or its owner has exited, and another process may then take it.
 * This file runs before `npm ci`, so it imports no packages.
 */
import {
  linkSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

/** An install takes a few minutes at most, so an older lock is stale. */
const LOCK_AGE_MS_MAX = 15 * 60_000;
/** Slightly longer than a lock can live. */
const WAIT_MS_MAX = LOCK_AGE_MS_MAX + 60_000;
const POLL_MS = 100;

/**
 * Runs `work` while holding the lock file `path`.
 *
 * @template T
 * @param {string} path
 * @param {() => T | Promise<T>} work
 * @returns {Promise<T>}
 */
export async function withFileLock(path, work) {
  await acquire(path);
  const release = () => rmSync(path, { force: true });
  process.once('exit', release);
  try {
    return await work();
  } finally {
    process.off('exit', release);
    release();
  }
}

async function acquire(path) {
  mkdirSync(dirname(path), { recursive: true });
  const pidFile = `${path}.${process.pid}`;
  writeFileSync(pidFile, String(process.pid));
  try {
    const giveUpAt = Date.now() + WAIT_MS_MAX;
    while (!tryLink(pidFile, path)) {
      if (Date.now() > giveUpAt)
        throw new Error(
          `timed out waiting for the lock ${path}; remove it if no install is running`,
        );
      if (isStale(path)) removeStaleLock(path);
      else await delay(POLL_MS);
    }
  } finally {
    rmSync(pidFile, { force: true });
  }
}

function tryLink(pidFile, path) {
  // The lock inherits the modification time of `pidFile`. Reset that time, so that waiting does not age the new lock.
  const now = new Date();
  utimesSync(pidFile, now, now);
  try {
    linkSync(pidFile, path);
    return true;
  } catch (error) {
    if (error.code === 'EEXIST') return false;
    throw error;
  }
}

function isStale(path) {
  try {
    if (Date.now() - statSync(path).mtimeMs > LOCK_AGE_MS_MAX) return true;
    return !isAlive(Number(readFileSync(path, 'utf8')));
  } catch (error) {
    if (error.code === 'ENOENT') return false; // The lock was just released.
    throw error;
  }
}

function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/**
 * Another process may have just replaced the stale lock with its own. This function therefore renames the file and
 * checks it again. If the lock is not stale, the function restores it.
 */
function removeStaleLock(path) {
  const movedPath = `${path}.stale.${process.pid}`;
  try {
    renameSync(path, movedPath);
  } catch (error) {
    if (error.code === 'ENOENT') return;
    throw error;
  }
  if (isStale(movedPath)) rmSync(movedPath, { force: true });
  else renameSync(movedPath, path);
}
