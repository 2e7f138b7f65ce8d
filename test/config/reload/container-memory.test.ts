/** Reloads under a container's memory limit. memory-guard.system.test.ts covers the heap limit with a real process. */
import type { Worker } from 'node:worker_threads';
import { expect, onTestFinished, test, vi } from 'vitest';
import { measureContainerRoom } from '../../../src/config/reload/memory-guard.ts';
import { startThread } from '../../../src/config/reload/parse-worker.ts';

const MIB = 2 ** 20;

test.each([
  { limit: 512, used: 200, room: 280 },
  { limit: 512, used: 500, room: -20 },
  { limit: 0, used: 500, room: Number.POSITIVE_INFINITY },
])('a limit of $limit MiB with $used MiB in use leaves $room MiB', ({ limit, used, room }) => {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(limit * MIB);
  vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(used * MIB);
  onTestFinished(() => void vi.restoreAllMocks());
  expect(measureContainerRoom() / MIB).toBe(room);
});

test.each([
  { room: 280, heap: 240 },
  { room: -20, heap: 64 },
  { room: Number.POSITIVE_INFINITY, heap: 2048 },
])('with $room MiB left, the parser thread gets a heap of $heap MiB', ({ room, heap }) => {
  const script = new URL('data:text/javascript,');
  const thread = startThread({ script, memoryBytesMax: room * MIB }) as Worker;
  onTestFinished(async () => {
    await thread.terminate();
  });
  expect(thread.resourceLimits?.maxOldGenerationSizeMb).toBe(heap);
});
