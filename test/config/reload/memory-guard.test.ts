/**
 * Reloads with little memory. Every figure is simulated, so this file can share a process. memory-guard.system.test.ts
 * fills the heap of a real process.
 */
import { memoryUsage } from 'node:process';
import v8 from 'node:v8';
import type { Worker } from 'node:worker_threads';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { MemoryGuard, measureContainerRoom } from '../../../src/config/reload/memory-guard.ts';
import { startThread } from '../../../src/config/reload/parse-worker.ts';
import { DEFAULT_DESCRIPTOR } from '../../../src/core/rules/limits-file.ts';
import * as garbage from '../../../src/runtime/garbage.ts';
import { findOldSpaceBytesMax } from '../../../src/runtime/v8-flags.ts';
import { forbidLeftovers } from '../leftovers.ts';
import { replaceBuiltin } from '../replace-builtin.ts';
import { findLimit } from '../start-registry.ts';
import { withLimit } from '../support.ts';
import { startAnnouncedRegistry } from './announced-registry.ts';

const MIB = 2 ** 20;

function simulateContainer(limitMib: number, usedMib: number): void {
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(limitMib * MIB);
  vi.spyOn(memoryUsage, 'rss').mockReturnValue(usedMib * MIB);
  onTestFinished(() => void vi.restoreAllMocks());
}

/** `used` and `live` are the ratios of the old space in use before and after a collection. */
function simulateHeap(used: number, live: number) {
  const [statistics, bytesMax] = [v8.getHeapStatistics(), findOldSpaceBytesMax()];
  const collect = vi.spyOn(garbage, 'runMajorGc').mockImplementation(() => void (used = live));
  onTestFinished(() => collect.mockRestore());
  replaceBuiltin(v8, {
    getHeapStatistics: () => ({ ...statistics, used_heap_size: used * bytesMax }),
  });
  return collect;
}

test.each([
  { limit: 512, used: 200, room: 280 },
  { limit: 512, used: 500, room: -20 },
  { limit: 0, used: 500, room: Number.POSITIVE_INFINITY },
])('a limit of $limit MiB with $used MiB in use leaves $room MiB', ({ limit, used, room }) => {
  simulateContainer(limit, used);
  expect(measureContainerRoom() / MIB).toBe(room);
});

test.each([
  { room: 280, heap: 240 },
  { room: -20, heap: 64 },
  { room: Number.POSITIVE_INFINITY, heap: 2048 },
])('with $room MiB left, the parser thread gets a heap of $heap MiB', ({ room, heap }) => {
  forbidLeftovers();
  const script = new URL('data:text/javascript,');
  const thread = startThread({ script, memoryBytesMax: room * MIB }) as Worker;
  onTestFinished(async () => {
    await thread.terminate();
  });
  expect(thread.resourceLimits?.maxOldGenerationSizeMb).toBe(heap);
});

describe('the guard', () => {
  const descriptor = { ...DEFAULT_DESCRIPTOR, key: 'k' };

  /** Passes slices of these sizes through a guard. Returns whether all of them arrived. */
  async function fits(...sizes: number[]): Promise<boolean> {
    const slices = sizes.map((length) => encodeSlice(Array.from({ length }, () => descriptor)));
    async function* stream() {
      yield* slices;
    }
    const received: unknown[] = [];
    try {
      for await (const slice of new MemoryGuard().watch(stream())) received.push(slice);
    } catch (error) {
      expect(String(error)).toContain('memory');
      return false;
    }
    expect(received.map((slice) => slices.indexOf(slice as never))).toEqual([...sizes.keys()]);
    return true;
  }

  test.each([
    { used: 0.784, live: 0.784, isAllowed: true, collections: 0 },
    { used: 0.785, live: 0.76, isAllowed: true, collections: 1 },
    { used: 0.99, live: 0.1, isAllowed: true, collections: 1 },
    { used: 0.785, live: 0.761, isAllowed: false, collections: 1 },
  ])(
    'with $used of the heap used and $live alive allows a large reload: $isAllowed',
    async (row) => {
      simulateContainer(0, 100);
      const collect = simulateHeap(row.used, row.live);
      expect(await fits(2000, 1)).toBe(row.isAllowed);
      expect(collect).toHaveBeenCalledTimes(row.collections);
    },
  );

  test.each([
    { used: 480, isAllowed: true },
    { used: 481, isAllowed: false },
  ])(
    'with $used of 512 MiB used allows a large reload: $isAllowed',
    async ({ used, isAllowed }) => {
      simulateContainer(512, used);
      simulateHeap(0.1, 0.1);
      expect(await fits(2000, 1)).toBe(isAllowed);
    },
  );

  test('never refuses a small reload, which may be the fix for an incident', async () => {
    simulateContainer(512, 512);
    const collect = simulateHeap(0.99, 0.99);
    expect(await fits(1500, 500)).toBe(true);
    expect(collect).not.toHaveBeenCalled();
  });

  test('keeps checking while a reload grows', async () => {
    simulateContainer(512, 100);
    simulateHeap(0.1, 0.1);
    const slices = new MemoryGuard().watch(
      (async function* () {
        yield* [2001, 1].map((length) => encodeSlice(Array.from({ length }, () => descriptor)));
      })(),
    );
    await slices.next();
    await slices.next();
    simulateContainer(512, 512);
    await expect(slices.next()).rejects.toThrow('memory');
  });
});

describe('a registry in a full container', () => {
  /** Builds 1,056 descriptors without rules, from little text. */
  function buildLargeFile(domain: string): string {
    const values = Array.from({ length: 32 }, (_, n) => `{key: k, value: v${n}`);
    const inner = `&inner [${values.join('},')}}]`;
    const outer = values.map((start, n) => `${start}, descriptors: ${n === 0 ? inner : '*inner'}}`);
    return `domain: ${domain}\ndescriptors: [${outer.join()}]`;
  }

  test('starts with large limits, refuses a large edit, and loads smaller ones', async () => {
    simulateContainer(512, 512);
    simulateHeap(0.1, 0.1);
    const files = { a: withLimit('x', 1), b: buildLargeFile('b'), c: buildLargeFile('c') };
    const { first, reload, registry } = await startAnnouncedRegistry(files, {
      tap: (_domain, slices) => slices,
    });
    expect(first.stats).toMatchObject({ domains: 3, errors: 0 });
    const edits = { a: withLimit('x', 2), b: `${files.b} `, c: `${files.c} ` };
    expect((await reload(edits)).errors).toEqual([expect.stringContaining('memory')]);
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
    expect((await reload({ c: files.c })).errors).toEqual([]);
    expect(findLimit(registry.current, 'x', 'k')).toBe(2);
  });

  test("limits the parser thread's heap only once rules are active", async () => {
    simulateContainer(512, 200);
    // The thread ends after each load of this much text.
    const large = `${withLimit('x', 1)}#`.padEnd(300_000);
    const { threads, reload } = await startAnnouncedRegistry({ a: large });
    await reload();
    const heaps = threads.started.map(
      ({ options }) => options.resourceLimits?.maxOldGenerationSizeMb,
    );
    expect(heaps).toEqual([2048, 240]);
  });
});
