import { describe, expect, test } from 'vitest';
import { REPORT_ITEMS_MAX, SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { ReportQueue } from '../../../src/quota/ledger/report-queue.ts';

const item = (resource: string, used: number, window = 0) => ({
  resource,
  window,
  used,
  returned: 0,
});

describe('ReportQueue', () => {
  test('resends a report unchanged until it is acknowledged, and merges newer usage', () => {
    const queue = new ReportQueue();
    expect(queue.next()).toBeNull();
    queue.add(item('r', 1));
    const first = queue.next();
    expect(first).toEqual({ sequence: 1, items: [item('r', 1)] });
    queue.add(item('r', 2));
    queue.add(item('r', 3));
    queue.add(item('r', 5, 60_000));
    expect(queue.next()).toBe(first);
    queue.acknowledge(0);
    expect(queue.next()).toBe(first);
    queue.acknowledge(1);
    expect(queue.next()).toEqual({ sequence: 2, items: [item('r', 5), item('r', 5, 60_000)] });
    expect(queue.appliedSequence).toBe(1);
  });

  test('tracks whether a resource has pending usage', () => {
    const queue = new ReportQueue();
    queue.add(item('r', 1));
    expect(queue.isFullyReported('r')).toBe(false);
    expect(queue.isFullyReported('s')).toBe(true);
    queue.next();
    expect(queue.isFullyReported('r')).toBe(false);
    expect(queue.isFullyReported('s')).toBe(true);
    expect(queue.isEmpty).toBe(false);
    queue.acknowledge(1);
    expect(queue.isFullyReported('r')).toBe(true);
    expect(queue.isEmpty).toBe(true);
  });

  test('adds up returned hits, and has a backlog once a whole report is waiting', () => {
    const queue = new ReportQueue();
    for (const returned of [2, 3]) queue.add({ ...item('r', 0), returned });
    for (let index = 2; index < REPORT_ITEMS_MAX; index += 1) queue.add(item(`r${index}`, 1));
    expect([queue.isEmpty, queue.hasBacklog]).toEqual([false, false]);
    queue.add(item('last', 1));
    expect(queue.hasBacklog).toBe(true);
    expect(queue.next()?.items[0]).toMatchObject({ returned: 5 });
    expect(queue.isFullyReported('r')).toBe(false);
  });

  test('caps the items per report and drops the oldest when full', () => {
    const queue = new ReportQueue();
    const max = 2 * SHARES_PER_SESSION_MAX;
    for (let index = 0; index <= max; index += 1) queue.add(item(`r${index}`, 1));
    const { items } = queue.next()!;
    expect(items).toHaveLength(REPORT_ITEMS_MAX);
    expect(items[0]?.resource).toBe('r1');
    queue.reset();
    expect(queue.isEmpty).toBe(true);
    queue.add(item('r', 1));
    expect(queue.next()?.sequence).toBe(1);
  });
});
