import { expect, onTestFinished, vi } from 'vitest';
import { Rereader } from '../../../src/limiter/cache/rereader.ts';

/** Runs a command that makes one announcement, and waits until both in-process replicas have reread their counts. */
export async function awaitRereads<T>(command: () => Promise<T>): Promise<T> {
  const run = vi.spyOn(Rereader.prototype, 'run').mockClear();
  onTestFinished(() => run.mockRestore());
  const result = await command();
  await expect.poll(() => run).toHaveResolvedTimes(2);
  return result;
}
