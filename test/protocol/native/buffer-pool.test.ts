import { expect, test } from 'vitest';
import { BufferPool } from '../../../src/protocol/native/buffer-pool.ts';

test.each([
  ['one response', 1000, 100],
  ['hundreds of responses', 60, 10_000],
])('reuses the buffers of connections that send %s at a time', (_, count, bytes) => {
  const pool = new BufferPool();
  const take = (): Uint8Array[] => Array.from({ length: count }, () => pool.acquire(bytes));
  const first = take();
  expect(new Set(first).size).toBe(count);
  for (const buffer of first) pool.release(buffer);
  expect(new Set([...first, ...take()]).size).toBe(count);
});

test('does not keep buffers of other sizes', () => {
  const pool = new BufferPool();
  const large = pool.acquire(100_000);
  expect(large.length).toBeGreaterThanOrEqual(100_000);
  pool.release(large);
  expect(pool.acquire(100_000)).not.toBe(large);
});
