/** Temporary directories for the data of real voters. */
import { existsSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const RAM_DISK = '/dev/shm';
/** The figures of the benchmarks and the long fault tests must include disk latency. */
const IS_MEASURING = process.env['VITEST'] === undefined || process.env['FAULTS'] === 'long';

/**
 * Prefers a RAM disk, because a leader steps down if one write takes an election timeout, as an fsync can on a busy
 * disk. The caller removes the directory.
 */
export function createDataDirectory(prefix: string): string {
  const root = !IS_MEASURING && existsSync(RAM_DISK) ? RAM_DISK : tmpdir();
  return mkdtempSync(join(root, prefix));
}
