/** Across repeated short Redis outages, each algorithm allows exactly its limit. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ALGORITHMS, createMeteredWindow } from '../../../src/core/rules/window.ts';
import { group, sendGroups, type TestCharge } from '../../contract/charges.ts';
import { createGuard } from '../guarded/create-guard.ts';
import { startFixture } from './fixture.ts';

const LIMIT = 100;
const OUTAGES = 5;

const limits: [string, TestCharge][] = [
  ['fixed window', { key: 'k', unit: Unit.YEAR }],
  ...ALGORITHMS.map((algorithm): [string, TestCharge] => {
    const meter = { algorithm, requests: LIMIT, capacity: LIMIT };
    return [algorithm, { key: 'k', window: createMeteredWindow(Unit.YEAR, 1, meter) }];
  }),
];

test.each(limits)(
  'allows exactly the limit across short outages: %s',
  { tags: 'slow' },
  async (_, counter) => {
    await using fixture = await startFixture();
    const guard = createGuard(fixture.store, Date.now, { monotonic: () => performance.now() });
    const allowed = { byRedis: 0, without: 0 };
    const hit = async (times: number): Promise<void> => {
      for (let sent = 0; sent < times; sent += 1) {
        const request = group({ ...counter, limit: LIMIT, failureMode: 'local' });
        await sendGroups(guard, [request]);
        const [{ after, degraded }] = request.charges as [(typeof request.charges)[number]];
        if (after <= LIMIT) allowed[degraded === null ? 'byRedis' : 'without'] += 1;
      }
    };
    for (let outage = 0; outage < OUTAGES; outage += 1) {
      await hit(10);
      await fixture.redis.config('SET', 'maxmemory', '1');
      await hit(15);
      await fixture.redis.config('SET', 'maxmemory', '0');
      await expect.poll(() => guard.replay.entries).toBe(0);
    }
    await hit(10);
    expect(allowed).toEqual({ byRedis: 40, without: 60 });
  },
);
