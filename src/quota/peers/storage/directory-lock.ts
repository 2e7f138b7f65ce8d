/**
 * Allows one process per directory. Node has no flock, so a lock is a file that records its holder's PID, start time,
 * host name and boot ID. The lock is valid while that process is alive.
 *
 * A process first creates its own lock under a unique name, then checks the other locks. It gives up if another lock is
 * valid. Otherwise, it removes the stale locks. If two processes race, at least one sees the other's lock, so at most
 * one succeeds. The file is written and synced under a temporary name and then hard-linked, so a lock is never empty,
 * even after a crash.
 *
 * A lock with another host name always counts as valid, because its process cannot be checked. Containers with the same
 * host name cannot see each other's processes, so they treat each other's locks as stale. The operator must therefore
 * mount the volume in only one container at a time.
 */
import { constants } from 'node:fs';
import { link, open, readdir, readFile, rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, join } from 'node:path';
import { readOptionalFile } from '../../../runtime/optional-file.ts';
import { isLockFile, LOCK_PREFIX, TEMPORARY_SUFFIX } from './file-names.ts';
import { StorageError } from './storage-error.ts';

interface LockHolder {
  readonly pid: number;
  /** The process's start time in clock ticks since boot, used to detect PID reuse. Empty if unknown. */
  readonly startedAt: string;
  readonly host: string;
  readonly boot: string;
}

const OWN_PREFIX = `${LOCK_PREFIX}${process.pid}-`;
/** The names of the locks that this process holds. Its other locks are stale: a failed disk prevented their removal. */
const heldLocks = new Set<string>();

/** Resolves to a function that releases the lock. Rejects with a `locked` StorageError if the lock is held. */
export async function lockDirectory(path: string): Promise<() => Promise<void>> {
  const lockName = OWN_PREFIX + Math.random().toString(36).slice(2);
  const release = (): Promise<void> => {
    heldLocks.delete(lockName);
    return rm(join(path, lockName), { force: true });
  };
  heldLocks.add(lockName);
  try {
    await createLockFile(path, lockName);
    const others = (await readdir(path)).filter((name) => isLockFile(name) && name !== lockName);
    for (const name of others) await assertStale(join(path, name));
    for (const name of others) await rm(join(path, name), { force: true });
  } catch (error) {
    await release().catch(() => undefined);
    throw error;
  }
  return release;
}

async function createLockFile(path: string, name: string): Promise<void> {
  const temporary = join(path, name + TEMPORARY_SUFFIX);
  const file = await open(temporary, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL);
  try {
    await file.writeFile(`${JSON.stringify(describeCurrentProcess())}\n`);
    await file.sync();
    await link(temporary, join(path, name));
  } finally {
    await file.close();
    await rm(temporary, { force: true });
  }
}

/** Rejects with a StorageError that identifies the holder, unless the lock is stale. */
async function assertStale(file: string): Promise<void> {
  const text = await readFile(file, 'utf8').catch(() => null);
  if (text === null) return; // The lock was just released.
  const holder = parseHolder(text);
  if (holder === null) {
    const advice = 'Remove the file if no process is using the directory.';
    throw new StorageError('locked', `cannot parse the lock file ${file}. ${advice}`);
  }
  const { pid, host } = holder;
  if (host !== hostname()) {
    const advice = 'Remove the lock file if that process has exited.';
    throw new StorageError(
      'locked',
      `locked by process ${pid} on host '${host}' (${file}). ${advice}`,
    );
  }
  const name = basename(file);
  if (name.startsWith(OWN_PREFIX) ? heldLocks.has(name) : isAlive(holder)) {
    const advice = 'Stop that process, or give each voter its own directory.';
    throw new StorageError('locked', `locked by process ${pid} (${file}). ${advice}`);
  }
}

function parseHolder(text: string): LockHolder | null {
  try {
    const { pid, startedAt, host, boot } = JSON.parse(text) as LockHolder;
    const isComplete = [startedAt, host, boot].every((field) => typeof field === 'string');
    return Number.isSafeInteger(pid) && isComplete ? { pid, startedAt, host, boot } : null;
  } catch {
    return null;
  }
}

function isAlive({ pid, startedAt, boot }: LockHolder): boolean {
  if (boot !== readBootId()) return false;
  try {
    process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process is alive but belongs to another user.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  return startedAt === readStartTime(pid);
}

function describeCurrentProcess(): LockHolder {
  const { pid } = process;
  return { pid, startedAt: readStartTime(pid), host: hostname(), boot: readBootId() };
}

/**
 * Reads field 22 (starttime) of /proc/PID/stat. Splitting starts after field 2, the command name in parentheses,
 * because it may contain spaces. Returns '' for a zombie, whose state (field 3) is Z.
 */
function readStartTime(pid: number): string {
  const stat = readOptionalFile(`/proc/${pid}/stat`);
  const fields = stat.slice(stat.lastIndexOf(')') + 1).split(' ');
  return fields[1] === 'Z' ? '' : (fields[20] ?? '');
}

function readBootId(): string {
  return readOptionalFile('/proc/sys/kernel/random/boot_id').trim();
}
