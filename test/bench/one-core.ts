/**
 * Pins servers to the last core, so their threads compete as in a one-core container. The generator and Redis use the
 * first core.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';

/** Without taskset (from util-linux), nothing is pinned. */
const PINNING = 'taskset';
const canPin = spawnSync(PINNING, ['--version']).status === 0;
/** Read before this process is pinned. */
const LAST_CORE = availableParallelism() - 1;

/** A command prefix. */
export const PIN: readonly string[] = canPin ? [PINNING, '-c', String(LAST_CORE)] : [];

/** A command prefix that allows every core, although the generator is pinned. */
export const UNPIN: readonly string[] = canPin ? [PINNING, '-c', `0-${LAST_CORE}`] : [];

/** Pins this process, and children started without `PIN`, to the first core. */
export function pinGenerator(): void {
  if (!canPin || LAST_CORE === 0) return;
  spawnSync(PINNING, ['-a', '-c', '-p', '0', String(process.pid)]);
}

export function describePinning(): string {
  if (!canPin) return 'not pinned';
  return LAST_CORE === 0
    ? 'all on one core'
    : `service on core ${LAST_CORE}, generator and Redis on core 0`;
}

/** Starts a script from this directory with an IPC channel. */
export function forkPinned(script: string, args: readonly string[]): ChildProcess {
  const file = fileURLToPath(new URL(script, import.meta.url));
  const [command, ...rest] = [...PIN, process.execPath, file, ...args] as [string, ...string[]];
  return spawn(command, rest, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
}
