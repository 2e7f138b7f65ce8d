/** Disks that a test can fill: small tmpfs mounts if permitted, and a file size limit on the process otherwise. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Replica } from './fleet.ts';

/** Enough for a few minutes of Raft log. */
const SIZE_MIB = 8;
const BALLAST = 'ballast';

interface Disk {
  readonly root: string;
  readonly isMounted: boolean;
}

export class SmallDisks {
  readonly #disks = new Map<string, Disk>();

  /** Returns a data directory path, which the voter creates. */
  createDirectory(id: string): string {
    const root = mkdtempSync(join(tmpdir(), 'weir-disk-'));
    const isMounted = tryRun('mount', '-t', 'tmpfs', '-o', `size=${SIZE_MIB}m`, 'tmpfs', root);
    this.#disks.set(id, { root, isMounted });
    return join(root, 'raft');
  }

  get kind(): string {
    return [...this.#disks.values()].every(({ isMounted }) => isMounted) ? 'tmpfs' : 'RLIMIT_FSIZE';
  }

  /** Makes the voter's further writes fail. */
  fill({ id, pid }: Replica): void {
    const { root, isMounted } = this.#disks.get(id) as Disk;
    if (isMounted) {
      const { bavail, bsize } = statfsSync(root);
      try {
        writeFileSync(join(root, BALLAST), new Uint8Array(bavail * bsize));
      } catch (error) {
        // ENOSPC means that the voter used the remaining space first.
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
      }
    } else run('prlimit', `--pid=${pid}`, '--fsize=0:');
  }

  free({ id, pid }: Replica): void {
    const { root, isMounted } = this.#disks.get(id) as Disk;
    if (isMounted) rmSync(join(root, BALLAST), { force: true });
    else run('prlimit', `--pid=${pid}`, '--fsize=unlimited:');
  }

  [Symbol.dispose](): void {
    for (const { root, isMounted } of this.#disks.values()) {
      if (isMounted) tryRun('umount', '-l', root);
      rmSync(root, { recursive: true, force: true });
    }
  }
}

function tryRun(program: string, ...args: readonly string[]): boolean {
  try {
    run(program, ...args);
    return true;
  } catch {
    return false;
  }
}

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { stdio: 'pipe' });
}
