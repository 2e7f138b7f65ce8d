import { describe, expect, test } from 'vitest';
import { AcknowledgedCalls } from '../../../src/counters/redis/acknowledged-calls.ts';

const BIN = 7;

/** `appliedCalls` lists the calls that the server applied before this one, newest first. */
type Call = readonly [number: number, hits: number, ...appliedCalls: number[]];

/** Returns the result of three calls of which none is lost, followed by `calls`. */
function recordAfterThreeCalls(...calls: Call[]): AcknowledgedCalls {
  const acknowledged = new AcknowledgedCalls();
  return record(acknowledged, [1, 10, 0], [2, 20, 1, 0], [3, 30, 2, 1, 0], ...calls);
}

function record(acknowledged: AcknowledgedCalls, ...calls: Call[]): AcknowledgedCalls {
  for (const [number, hits, ...appliedCalls] of calls)
    acknowledged.record(BIN, { number, hits, appliedCalls }, 0);
  return acknowledged;
}

describe('AcknowledgedCalls', () => {
  test('reports no loss while the server lists every call', () => {
    expect(recordAfterThreeCalls()).toMatchObject({ lostHits: 0, historyLosses: 0 });
  });

  test('counts the hits of calls that the server no longer lists', () => {
    const acknowledged = recordAfterThreeCalls([4, 5, 1, 0]);
    expect(acknowledged).toMatchObject({ lostHits: 50, historyLosses: 0 });
  });

  test('counts each lost call once', () => {
    const acknowledged = recordAfterThreeCalls([4, 5, 1, 0], [5, 5, 4, 1, 0], [6, 5, 5, 4, 1, 0]);
    expect(acknowledged.lostHits).toBe(50);
    expect(record(acknowledged, [7, 1, 5, 4]).lostHits).toBe(55);
  });

  test('keeps a loss even if a second new primary has the call', () => {
    const acknowledged = recordAfterThreeCalls([4, 5, 1, 0], [5, 1, 2, 1]);
    expect(acknowledged.lostHits).toBe(20 + 30 + 5);
  });

  test('detects loss from the reply to a call that added no hits', () => {
    expect(recordAfterThreeCalls([4, 0, 3, 2]).lostHits).toBe(0);
    expect(recordAfterThreeCalls([4, 0, 2, 1]).lostHits).toBe(30);
  });

  test('tracks each bin separately', () => {
    const acknowledged = recordAfterThreeCalls();
    acknowledged.record(BIN + 1, { number: 4, hits: 40, appliedCalls: [0] }, 0);
    expect(record(acknowledged, [5, 5, 1, 0]).lostHits).toBe(50);
  });

  test('reports no loss for replies that arrive out of order', () => {
    const acknowledged = recordAfterThreeCalls([5, 50, 4, 3], [4, 40, 3, 2]);
    expect(record(acknowledged, [6, 1, 5, 4]).lostHits).toBe(0);
  });

  test('counts an empty history as one loss of unknown size', () => {
    expect(recordAfterThreeCalls([4, 5, 0, 0])).toMatchObject({ lostHits: 0, historyLosses: 1 });
  });

  test('ignores an empty history after the sequence key has expired', () => {
    const acknowledged = recordAfterThreeCalls();
    acknowledged.record(BIN, { number: 4, hits: 5, appliedCalls: [0, 0] }, 590_000);
    expect(acknowledged.historyLosses).toBe(0);
  });

  test('remembers at most 65,536 calls', () => {
    const acknowledged = new AcknowledgedCalls();
    const calls = 70_000;
    for (let number = 1; number <= calls; number += 1) {
      acknowledged.record(BIN, { number, hits: 1, appliedCalls: [number - 1] }, 0);
    }
    acknowledged.record(BIN, { number: calls + 1, hits: 1, appliedCalls: [1] }, 0);
    expect(acknowledged.lostHits).toBe(65_536);
  });
});
