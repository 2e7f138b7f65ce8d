import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** The second collection frees what finalizers held during the first. */
const COLLECTIONS = 2;

type Collect = (options?: { type: 'minor' }) => void;

/** Returns the bytes of live objects and buffers after garbage collection. */
export async function measureMemoryBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as Collect;
  for (let remaining = COLLECTIONS; remaining > 0; remaining--) {
    collect();
    await new Promise(setImmediate);
  }
  // Buffers are freed on another thread, and only subtracted when the next collection starts.
  collect({ type: 'minor' });
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
