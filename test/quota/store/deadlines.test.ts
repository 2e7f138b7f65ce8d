/** Covers how long a charge waits for a leader that does not respond. */
import { expect, test } from 'vitest';
import { buildGroup, charge } from '../../contract/charges.ts';
import { perMinute } from './leased-charges.ts';
import { DECIDE_MS, LeasedFleet } from './leased-fleet.ts';

test.each([
  { remainingMs: null, isAutoTimeout: false, waitMs: DECIDE_MS },
  { remainingMs: 100, isAutoTimeout: false, waitMs: DECIDE_MS },
  { remainingMs: 10, isAutoTimeout: false, waitMs: 9 },
  { remainingMs: null, isAutoTimeout: true, waitMs: 250 },
  { remainingMs: 100, isAutoTimeout: true, waitMs: 80 },
  { remainingMs: 10, isAutoTimeout: true, waitMs: 9 },
])(
  'a charge with $remainingMs ms left waits $waitMs ms (automatic timeout: $isAutoTimeout)',
  async ({ remainingMs, isAutoTimeout, waitMs }) => {
    const fleet = new LeasedFleet('lead', 'b');
    fleet.now = 1000;
    fleet.decideOverride = () => new Promise(() => {});
    const b = fleet.replica('b', { isAutoTimeout });
    const deadlineMs = remainingMs === null ? 0 : fleet.now + remainingMs;
    const result = b.charge(
      buildGroup([charge(perMinute({ failureMode: 'open' }))], { deadlineMs }),
    );
    fleet.now += waitMs - 1;
    expect(b.store.waitingCount).toBe(1);
    fleet.now += 1;
    expect(b.store.waitingCount).toBe(0);
    expect((await result)[0]?.charges[0]?.degraded).toBe('lease');
  },
);
