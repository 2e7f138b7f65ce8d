import type { WriteContext } from '../../../src/admin/changes/write-context.ts';

/** Returns as much of a context as a single step needs that writes with the given writers. */
export function createWriteContext(given: Partial<WriteContext['writers']>): WriteContext {
  const writers = { logger: { announce: () => {} }, audit: () => {}, ...given };
  return { writers, wallNow: Date.now } as WriteContext;
}
