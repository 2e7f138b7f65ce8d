/** Reads the resource usage of any process from /proc. On systems other than Linux, values are NaN. */
import { readdirSync, readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/** Returns the user and system CPU time of all live threads. */
export function readCpuMs(pid: number | null): number {
  if (pid === null) return Number.NaN;
  try {
    const tasks = readdirSync(`/proc/${pid}/task`);
    return tasks.reduce((sum, task) => sum + taskCpuNs(pid, task), 0) / 1e6;
  } catch {
    return Number.NaN;
  }
}

export function readMainThreadCpuMs(pid: number): number {
  return taskCpuNs(pid, String(pid)) / 1e6;
}

/** Uses schedstat, because /proc/PID/stat has a resolution of only 10 ms. */
function taskCpuNs(pid: number, task: string): number {
  try {
    return Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8').split(' ')[0]);
  } catch (error) {
    // The thread may have exited since the directory was listed.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

export function readResidentBytes(pid: number | null): number {
  return pid === null ? Number.NaN : readStatusField(`${pid}`, 'VmRSS') * 1024;
}

export function readPeakResidentBytes(pid: number): number {
  return readStatusField(`${pid}`, 'VmHWM') * 1024;
}

/** Excludes shareable memory, such as the executable. */
export function readPrivateBytes(pid: number | null): number {
  return pid === null ? Number.NaN : readStatusField(`${pid}`, 'RssAnon') * 1024;
}

/** Returns the bytes read and written. For a server under load, nearly all of them are network traffic. */
export function readIoBytes(pid: number | null): number {
  if (pid === null) return Number.NaN;
  const text = readFileSync(`/proc/${pid}/io`, 'utf8');
  return Number(/^rchar: (\d+)/m.exec(text)?.[1]) + Number(/^wchar: (\d+)/m.exec(text)?.[1]);
}

/** Counts the voluntary context switches of all live threads. */
export function readWakeUps(pid: number): number {
  return readdirSync(`/proc/${pid}/task`).reduce(
    (sum, task) => sum + readStatusField(`${pid}/task/${task}`, 'voluntary_ctxt_switches'),
    0,
  );
}

function readStatusField(task: string, field: string): number {
  try {
    const text = readFileSync(`/proc/${task}/status`, 'utf8');
    return Number(new RegExp(`^${field}:\\s*(\\d+)`, 'm').exec(text)?.[1]);
  } catch {
    return Number.NaN;
  }
}

/** Returns the number of cores that other processes used during `ms`. */
export async function measureBackgroundLoad(ms: number): Promise<number> {
  const before = [busyMs(), ownMs(), performance.now()] as const;
  await new Promise((resolve) => setTimeout(resolve, ms));
  const spanMs = performance.now() - before[2];
  return Math.max(0, busyMs() - before[0] - (ownMs() - before[1])) / spanMs;
}

function busyMs(): number {
  return cpus().reduce(
    (sum, { times }) => sum + times.user + times.nice + times.sys + times.irq,
    0,
  );
}

function ownMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
