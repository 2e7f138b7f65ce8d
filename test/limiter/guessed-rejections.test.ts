/** The retry delay of a rejection by one of three replicas during an outage. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { createReplica, MINUTE, SharedStore } from './lockouts/lockout-replica.ts';

beforeEach(() => {
  vi.useFakeTimers({ now: Date.UTC(2030, 0) });
});
afterEach(() => {
  vi.useRealTimers();
});

function createOneOfThree(limit: string) {
  const shared = new SharedStore();
  const replica = createReplica(
    shared,
    `requests_per_unit: 6, ${limit}`,
    'on_store_failure: local',
  );
  replica.local.replicas = 3;
  return { shared, ...replica };
}

describe.each(['fixed_window', 'sliding_window', 'token_bucket'])('a %s', (algorithm) => {
  test('names seconds for a spent share, and the real reset once Redis confirms the count', () => {
    const { shared, send, sendMany } = createOneOfThree(`unit: day, algorithm: ${algorithm}`);
    shared.isDown = true;
    expect(sendMany(4)).toEqual(['OK', 'OK', '5', '5']);
    shared.isDown = false;
    vi.advanceTimersByTime(1000);
    expect(send(4)).toBe('OK');
    shared.isDown = true;
    expect(Math.min(...sendMany(2).map(Number))).toBeGreaterThan(3600);
  });
});

test('a lockout that a spent share started names seconds, also after its window', () => {
  const { shared, send, sendMany } = createOneOfThree('unit: minute, block_for: 1h');
  shared.isDown = true;
  expect(sendMany(3)).toEqual(['OK', 'OK', '5']);
  vi.advanceTimersByTime(2 * MINUTE);
  expect(send()).toBe('5');
});

test('the response that spends the share names seconds too', () => {
  const { shared, world, send } = createOneOfThree('unit: day');
  shared.isDown = true;
  send();
  expect(world.ask('user=ann')).toMatchObject({ statuses: [{ remaining: 0, resetMs: 5000 }] });
});
