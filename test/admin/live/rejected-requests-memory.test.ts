/** The log of rejected requests stays within the bytes that docs/reference/sizes.md states. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { buildRejectionQuery, RejectionTable } from '../../../src/admin/live/rejection-table.ts';
import { createWorld } from '../../limiter/world.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

function measureHeapBytes(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

test('full lanes take at most 14 MB', { tags: 'slow' }, async () => {
  const keys = Array.from({ length: 8 }, (_, lane) => `shared${lane}`);
  const rules = [
    ...keys.map((key) => ({ key, limit: '0/year' })),
    { key: 'user', limit: '9/year' },
  ];
  let now = Date.UTC(2027, 0, 1);
  const table = new RejectionTable(() => now, null);
  const world = createWorld(rules, { rejectionLog: table });
  // With 2 bytes per character, and about 256 characters per row, a lane reaches both of its maximums.
  const formatUser = (index: number): string => String(index).padEnd(32, '€');
  const before = measureHeapBytes();
  for (let index = 0; index < 2500; index += 1) {
    now += 100;
    for (const key of keys) world.ask(`${key}=a;user=${formatUser(index)}`);
  }
  const bytes = measureHeapBytes() - before;
  expect(bytes).toBeGreaterThan(8e6);
  expect(bytes).toBeLessThan(14e6);
  const { rows } = await table.find(
    buildRejectionQuery('d', [{ key: 'user', value: formatUser(2499) }]),
  );
  expect(rows).toHaveLength(keys.length);
});
