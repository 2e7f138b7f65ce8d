import { expect, onTestFinished, test, vi } from 'vitest';
import { KNOWN_LOCKOUTS_MAX } from '../../../src/limiter/lockouts/known-lockouts.ts';
import { createReplica, MINUTE, SharedStore } from './lockout-replica.ts';

test('a long lockout applies in an outage, although 50,000 short ones have come and gone', () => {
  vi.useFakeTimers({ now: Date.UTC(2030, 0) });
  onTestFinished(() => void vi.useRealTimers());
  const shared = new SharedStore();
  const { world, send, sendMany } = createReplica(
    shared,
    'unit: minute, requests_per_unit: 1, block_for: 24h',
    'on_store_failure: local',
  );
  expect(sendMany(2)).toEqual(['OK', '86400']);

  for (let second = 0; second < KNOWN_LOCKOUTS_MAX; second += 1) {
    const seenAt = Date.now() + second * 1000;
    const endsAt = seenAt + MINUTE;
    world.limiter.lockouts.remember(`bot-${second}`, { seenAt, endsAt, retryAt: endsAt });
  }
  vi.advanceTimersByTime(KNOWN_LOCKOUTS_MAX * 1000);

  shared.isDown = true;
  expect(send()).toBe('36400');
});
