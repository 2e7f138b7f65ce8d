import { describe, expect, it } from 'vitest';
import {
  ABUSE_MONITOR_DEFAULTS,
  AbuseMonitor,
  type AbuseMonitorOptions,
} from '../../../src/core/events/abuse-monitor.ts';
import type { Details, NewEvent } from '../../../src/core/events/event.ts';

const OPTIONS: AbuseMonitorOptions = {
  intervalMs: 60_000,
  keysMax: 3,
  charactersMax: 1000,
  perSecondMax: 2,
};

const COUNTER = { key: 'k', hits: 1, requests: 1, limit: { capacity: 10 }, rule: { path: 'user' } };

function createMonitor(options: Partial<AbuseMonitorOptions> = {}) {
  const events: NewEvent[] = [];
  const monitor = new AbuseMonitor((event) => events.push(event), { ...OPTIONS, ...options });
  return {
    monitor,
    over: (key: string, now: number, hits = 1): void =>
      monitor.recordOverLimit('shop', { ...COUNTER, key, hits }, now),
    takeEvents: (): Details[] => events.splice(0).map(({ details }) => details),
  };
}

const totals = (details: readonly Details[]): unknown[] =>
  details.map(({ key, hits, requests, ms }) => [key, hits, requests, ms]);

describe('a counter over its limit', () => {
  it('emits an event with its details immediately', () => {
    const events: NewEvent[] = [];
    const monitor = new AbuseMonitor((event) => events.push(event));
    monitor.recordOverLimit('shop', { ...COUNTER, hits: 3 }, 5);
    const details = { domain: 'shop', rule: 'user', key: 'k', limit: 10, hits: 3, requests: 1 };
    expect(events).toEqual([
      { kind: 'abuse', name: 'over-limit', details: { ...details, ms: 0, leftOut: 0 } },
    ]);
  });

  it('emits a summary for each interval with rejections', () => {
    const { monitor, over, takeEvents } = createMonitor();
    over('k', 0);
    takeEvents();
    for (let ms = 100; ms <= 59_900; ms += 100) over('k', ms, 2);
    monitor.sweep(59_999);
    expect(takeEvents()).toEqual([]);
    monitor.sweep(60_000);
    expect(totals(takeEvents())).toEqual([['k', 1198, 599, 60_000]]);
    over('k', 61_000);
    monitor.sweep(119_999);
    expect(takeEvents()).toEqual([]);
    monitor.sweep(120_000);
    expect(totals(takeEvents())).toEqual([['k', 1, 1, 60_000]]);
  });

  it('is forgotten after a quiet interval, and then starts over', () => {
    const { monitor, over, takeEvents } = createMonitor();
    over('k', 0);
    monitor.sweep(60_000);
    expect([takeEvents().length, monitor.trackedCount]).toEqual([1, 0]);
    over('k', 61_000);
    expect(totals(takeEvents())).toEqual([['k', 1, 1, 0]]);
  });

  it('has its key truncated, and an empty rule if none matched', () => {
    const { monitor, takeEvents } = createMonitor();
    monitor.recordOverLimit('shop', { ...COUNTER, key: `k${'x'.repeat(500)}`, rule: null }, 0);
    expect(takeEvents()).toMatchObject([{ key: `k${'x'.repeat(198)}…`, rule: '' }]);
  });

  it('is reported with its current limit', () => {
    const { monitor, over, takeEvents } = createMonitor();
    over('k', 0);
    monitor.recordOverLimit('shop', { ...COUNTER, limit: { capacity: 99 } }, 1);
    monitor.sweep(60_000);
    expect(takeEvents()).toMatchObject([{ limit: 10 }, { limit: 99 }]);
  });
});

describe('many counters over their limits', () => {
  it('are capped per second, and the next event reports how many were dropped', () => {
    const { over, takeEvents, monitor } = createMonitor();
    for (const key of ['a', 'b', 'c']) over(key, 0);
    expect(totals(takeEvents())).toEqual([
      ['a', 1, 1, 0],
      ['b', 1, 1, 0],
    ]);
    expect(monitor.suppressed).toEqual({ rate: 1, keys: 0 });
    over('c', 500, 4);
    monitor.sweep(60_000);
    // The totals include those of the dropped event.
    expect(takeEvents()).toMatchObject([
      { key: 'c', hits: 5, requests: 2, ms: 60_000, leftOut: 1 },
    ]);
    monitor.sweep(60_001);
    over('a', 61_500);
    over('b', 61_500);
    expect(takeEvents()).toMatchObject([{ leftOut: 0 }, { leftOut: 0 }]);
  });

  it('keep their totals when their summary is dropped', () => {
    const { over, takeEvents, monitor } = createMonitor({ perSecondMax: 1 });
    over('a', 0);
    over('b', 0, 7);
    over('b', 1, 7);
    over('a', 1);
    takeEvents();
    monitor.sweep(60_000);
    expect(takeEvents()).toMatchObject([{ key: 'a', hits: 1, leftOut: 1 }]);
    monitor.sweep(120_000);
    expect(takeEvents()).toMatchObject([
      { key: 'b', hits: 14, requests: 2, ms: 120_000, leftOut: 1 },
    ]);
  });

  it('are tracked up to keysMax', () => {
    const { over, monitor } = createMonitor({ perSecondMax: 100 });
    for (const key of ['a', 'b', 'c', 'd', 'd']) over(key, 0);
    expect([monitor.trackedCount, monitor.suppressed.keys]).toEqual([3, 2]);
    monitor.sweep(60_000);
    over('d', 60_000);
    expect(monitor.trackedCount).toBe(1);
  });

  it('are tracked up to charactersMax, which a forgotten key frees', () => {
    const { over, monitor } = createMonitor({ perSecondMax: 100 });
    over('a'.repeat(600), 0);
    over('b'.repeat(600), 0);
    expect([monitor.trackedCount, monitor.suppressed.keys]).toEqual([1, 1]);
    over('a'.repeat(600), 1);
    monitor.sweep(60_000);
    expect(monitor.trackedCount).toBe(1);
    monitor.sweep(120_000);
    expect(monitor.trackedCount).toBe(0);
    over('b'.repeat(600), 120_001);
    expect([monitor.trackedCount, monitor.suppressed.keys]).toEqual([1, 1]);
  });

  it('emit at most 60 × perSecondMax events per minute', () => {
    const { monitor, over, takeEvents } = createMonitor({ ...ABUSE_MONITOR_DEFAULTS });
    let emitted = 0;
    for (let second = 0; second < 60; second++) {
      for (let key = 0; key < 200; key++) over(`k${key}`, second * 1000 + key);
      monitor.sweep(second * 1000 + 999);
      emitted += takeEvents().length;
    }
    expect(emitted).toBeLessThanOrEqual(60 * ABUSE_MONITOR_DEFAULTS.perSecondMax);
    expect(emitted).toBeGreaterThan(0);
  });
});
