import { expect, test } from 'vitest';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import { RedisPings } from '../../../src/service/monitoring/redis-pings.ts';

/** A store whose charges succeed or time out, depending on `isHealthy`. */
class FakeStore {
  isHealthy = true;
  readonly received: ChargeGroup[] = [];

  charge(groups: readonly ChargeGroup[], listener: ChargeListener): void {
    for (const group of groups) {
      this.received.push(group);
      group.failure = this.isHealthy ? null : { code: 'timeout', text: 'no reply' };
    }
    listener.onComplete(groups);
  }
}

function createPings(failuresMax: number, ...stores: FakeStore[]) {
  const lines: string[] = [];
  const record = (text: string): void => void lines.push(text);
  const named = stores.map((store, index) => ({ name: `r${index}`, store }));
  const pings = new RedisPings(named, {
    everyMs: 1000,
    failuresMax,
    keyPrefix: 'p:',
    monotonic: () => 5,
    logger: { warn: record, info: record },
  });
  return { pings, lines };
}

test('a Redis is unresponsive after consecutive failures, and recovers after one reply', () => {
  const [first, second] = [new FakeStore(), new FakeStore()];
  const { pings, lines } = createPings(2, first, second);
  const ping = (isHealthy: boolean): boolean => {
    second.isHealthy = isHealthy;
    pings.ping();
    return pings.isAnyUnresponsive;
  };
  const seen = [true, false, true, false, false, true].map(ping);
  expect(seen).toEqual([false, false, false, false, true, false]);
  expect(lines).toEqual([
    'redis is not responding to pings, so /ready fails',
    'redis is responding to pings again',
  ]);
  expect([false, false, false, true].map(ping)).toEqual([false, true, true, false]);
  expect(lines.slice(2)).toEqual(lines.slice(0, 2));
});

test('a ping is a zero-hit check that expires before the next ping', () => {
  const store = new FakeStore();
  createPings(1, store).pings.ping();
  const [group] = store.received;
  expect(group?.charges[0]).toMatchObject({ key: 'p:weir:ping', hits: 0 });
  expect(group?.deadlineMs).toBe(1005);
});
