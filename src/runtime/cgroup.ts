/** Reads the resource limits of this process from Linux control groups, version 1 or 2. The kernel serves the files from memory. */
import { join } from 'node:path';
import type { DurationMs } from '../core/time.ts';
import { readOptionalFile } from './optional-file.ts';

/** When a cgroup has used `cores * periodMs` of CPU time, the kernel stops all of its threads until the period ends. */
export interface CpuLimit {
  readonly cores: number;
  readonly periodMs: DurationMs;
  /** The directory of the cgroup that has the limit. */
  readonly directory: string;
}

/** Returns the lowest limit of this process's cgroup and its ancestors, or null if none is visible. */
export function findCpuLimit(root = '/'): CpuLimit | null {
  const memberships = readOptionalFile(join(root, 'proc/self/cgroup'));
  const v1Path = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(memberships)?.[1];
  const names = (v1Path ?? /^0::(.*)$/m.exec(memberships)?.[1])?.split('/') ?? [];
  const mount = join(root, 'sys/fs/cgroup', v1Path === undefined ? '' : 'cpu');
  // A container may be told its path on the host, but have its own cgroup at the mount point. The last step finds it.
  let lowest: CpuLimit | null = null;
  for (; names.length > 0; names.pop()) {
    const limit = readCpuLimit(join(mount, ...names));
    if (limit !== null && limit.cores < (lowest?.cores ?? Infinity)) lowest = limit;
  }
  return lowest;
}

/** Returns the total number of periods in which the cgroup reached its limit, or 0 if the kernel does not tell. */
export function countThrottledPeriods({ directory }: CpuLimit): number {
  return Number(
    /^nr_throttled (\d+)$/m.exec(readOptionalFile(join(directory, 'cpu.stat')))?.[1] ?? 0,
  );
}

function readCpuLimit(directory: string): CpuLimit | null {
  const read = (name: string): string => readOptionalFile(join(directory, name));
  const text = read('cpu.max') || `${read('cpu.cfs_quota_us')} ${read('cpu.cfs_period_us')}`;
  // Without a limit, the quota is `max` in version 2 and -1 in version 1.
  const [quotaUs = 0, periodUs = 0] = text.split(' ').map(Number);
  return quotaUs > 0 && periodUs > 0
    ? { cores: quotaUs / periodUs, periodMs: periodUs / 1000, directory }
    : null;
}

/** Returns the container's memory limit. */
export function readContainerBytes(root = '/'): number {
  // Without a container memory limit, Node returns 0 or an impossibly large number.
  const bytes = process.constrainedMemory() || Number.POSITIVE_INFINITY;
  const v1Path = /^\d+:memory:(.*)$/m.exec(readOptionalFile(join(root, 'proc/self/cgroup')))?.[1];
  if (v1Path === undefined) return bytes;
  const mount = join(root, 'sys/fs/cgroup/memory');
  const read = (name: string): number =>
    Number(readOptionalFile(join(mount, v1Path, name)) || readOptionalFile(join(mount, name)));
  // In version 1, Node returns the soft limit if that is lower. It is only a reservation, which the process may exceed.
  const isReservation = bytes === read('memory.soft_limit_in_bytes');
  return isReservation ? Math.max(bytes, read('memory.limit_in_bytes')) : bytes;
}
