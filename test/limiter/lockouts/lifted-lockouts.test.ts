/** How a process learns that the lockouts which it remembers have been lifted. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { liftLockout } from '../../../src/admin/inspect/read-lockout.ts';
import type { Check } from '../../../src/core/verdict/check.ts';
import { Rereader, type RereaderOptions } from '../../../src/limiter/cache/rereader.ts';
import { testDescriptor } from '../../support/rules.ts';
import type { World } from '../world.ts';
import { createReplica, describeResult, LOGIN, MINUTE, SharedStore } from './lockout-replica.ts';

beforeEach(() => {
  vi.useFakeTimers({ now: Date.UTC(2030, 0) });
});
afterEach(() => {
  vi.useRealTimers();
});

function createReread(store: SharedStore, { limiter }: World, pause: RereaderOptions['pause']) {
  const rereader = new Rereader([limiter.lockouts], { store, pause });
  return () => rereader.run([], [limiter.lockouts]);
}

describe('a reread', () => {
  const USERS = Array.from({ length: 25 }, (_, index) => `user=${index}`);
  const noPause = (): Promise<boolean> => Promise.resolve(true);

  /** Locks all users out, and waits until their counters are empty again. */
  function lockOutUsers() {
    const shared = new SharedStore();
    const { world } = createReplica(shared, LOGIN, 'on_store_failure: open');
    for (const user of [...USERS, ...USERS, ...USERS]) world.ask(user);
    vi.advanceTimersByTime(MINUTE);
    const lift = (user: string) => {
      const [check] = world.rules.domains.get('d')?.matchEach(testDescriptor(user)) ?? [];
      return liftLockout(check as Check, { store: shared, isGlobalShadowMode: false });
    };
    const listAllowedInOutage = (): string[] => {
      shared.isDown = true;
      return USERS.filter((user) => describeResult(world.ask(user)) === 'OK');
    };
    return { shared, world, lift, listAllowedInOutage };
  }

  test('forgets only the lifted lockouts, even if an outage interrupts it', async () => {
    const { shared, world, lift, listAllowedInOutage } = lockOutUsers();
    await Promise.all(['user=0', 'user=24'].map(lift));
    shared.isDown = true;
    let waitedMs = 0;
    await createReread(shared, world, async (ms) => {
      waitedMs += ms;
      shared.isDown = waitedMs < 10 * MINUTE;
      return true;
    })();
    expect(listAllowedInOutage()).toEqual(['user=0', 'user=24']);
  });

  test.each([
    ['after an hour', true, 3601],
    ['at shutdown', false, 1],
  ])(
    'gives up on an outage %s, and keeps every lockout',
    { tags: 'slow' },
    async (_, isRunning, calls) => {
      const { shared, world, listAllowedInOutage } = lockOutUsers();
      [shared.isDown, shared.calls] = [true, 0];
      await createReread(shared, world, () => Promise.resolve(isRunning))();
      expect([shared.calls, listAllowedInOutage()]).toEqual([calls, []]);
    },
  );

  test('forgets a lockout that started during the last outage', async () => {
    const shared = new SharedStore();
    const { world, send, sendMany } = createReplica(shared, LOGIN, 'on_store_failure: local');
    shared.isDown = true;
    expect(sendMany(3)).toEqual(['OK', 'OK', '900']);
    vi.advanceTimersByTime(MINUTE);
    shared.isDown = false;
    await createReread(shared, world, noPause)();
    shared.isDown = true;
    expect(send()).toBe('OK');
  });

  test('runs one more pass for all lifts that arrive during a pass', async () => {
    const { shared, world, lift, listAllowedInOutage } = lockOutUsers();
    let batches = 0;
    const reread = createReread(shared, world, async () => {
      batches += 1;
      if (batches !== 3) return true;
      for (const user of ['user=1', 'user=2']) {
        await lift(user);
        await reread();
      }
      return true;
    });
    await reread();
    // Each pass has 3 batches, and one more has the counters of the lifted lockouts.
    expect([batches, listAllowedInOutage()]).toEqual([7, ['user=1', 'user=2']]);
  });

  test('keeps a lockout that starts again during its reads', async () => {
    const { shared, world, lift, listAllowedInOutage } = lockOutUsers();
    await lift('user=24');
    const rereading = createReread(shared, world, noPause)();
    world.ask('user=24', { hitsAddend: 3 });
    await rereading;
    vi.advanceTimersByTime(MINUTE);
    expect(listAllowedInOutage()).toEqual([]);
  });
});
