/**
 * Profiles the running process.
 *
 * Both kinds of profile are sampled, so they cost a few percent of CPU and their duration bounds their size. Heap
 * snapshots are not offered: one would block the process for seconds and could double its memory.
 */

import { startCpuProfile, startHeapProfile } from 'node:v8';
import { pause } from '../../runtime/waits.ts';
import type { ProfileKind } from '../replica/replica.ts';

export const PROFILE_SECONDS_MAX = 60;
export const PROFILE_SECONDS_DEFAULT = 30;
/** At one sample per millisecond, the longest profile has about 60,000 samples. */
const CPU_OPTIONS = { sampleInterval: 1 };
/** The interval is in bytes. DevTools records with these values. */
const HEAP_OPTIONS = { sampleInterval: 32_768, stackDepth: 128 };

/**
 * Returns a profile as JSON for DevTools. Aborting returns the partial profile. The caller must limit `seconds` to
 * PROFILE_SECONDS_MAX and record one profile at a time.
 */
export async function recordProfile(
  kind: ProfileKind,
  seconds: number,
  signal?: AbortSignal,
): Promise<string> {
  const profile = kind === 'cpu' ? startCpuProfile(CPU_OPTIONS) : startHeapProfile(HEAP_OPTIONS);
  await pause(seconds * 1000, signal);
  return profile.stop();
}
