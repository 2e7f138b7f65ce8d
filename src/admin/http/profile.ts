/**
 * Profiles the running process through Node's in-process inspector, without opening a port.
 *
 * Both kinds of profile are sampled, so they cost a few percent of CPU and their duration bounds their size. Heap
 * snapshots are not offered: one would block the process for seconds and could double its memory.
 *
 * `v8.startCpuProfile` would be shorter, but it does not escape names, so a sampled regular expression breaks its JSON.
 */

import type { Session } from 'node:inspector/promises';
import { pause } from '../../runtime/waits.ts';
import type { ProfileKind } from '../replica/replica.ts';

export const PROFILE_SECONDS_MAX = 60;
export const PROFILE_SECONDS_DEFAULT = 30;
/** The sampling interval. At this interval, the longest profile has about 60,000 samples. */
const CPU_INTERVAL_US = 1000;
/** The inspector's default. */
const HEAP_INTERVAL_BYTES = 32_768;

/**
 * Returns a profile as JSON for DevTools. Aborting returns the partial profile. The caller must limit `seconds` to
 * PROFILE_SECONDS_MAX and record one profile at a time.
 */
export async function recordProfile(
  kind: ProfileKind,
  seconds: number,
  signal?: AbortSignal,
): Promise<string> {
  const inspector = await import('node:inspector/promises');
  const session = new inspector.Session();
  try {
    session.connect();
    const record = kind === 'cpu' ? recordCpu : recordHeap;
    return await record(session, () => pause(seconds * 1000, signal));
  } finally {
    session.disconnect();
  }
}

async function recordCpu(session: Session, wait: () => Promise<void>): Promise<string> {
  await session.post('Profiler.enable');
  await session.post('Profiler.setSamplingInterval', { interval: CPU_INTERVAL_US });
  await session.post('Profiler.start');
  await wait();
  const { profile } = await session.post('Profiler.stop');
  return JSON.stringify(profile);
}

async function recordHeap(session: Session, wait: () => Promise<void>): Promise<string> {
  const samplingInterval = HEAP_INTERVAL_BYTES;
  await session.post('HeapProfiler.startSampling', { samplingInterval });
  await wait();
  const { profile } = await session.post('HeapProfiler.stopSampling');
  return JSON.stringify(profile);
}
