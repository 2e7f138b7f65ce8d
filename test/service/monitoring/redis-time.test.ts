/** On a host with a wrong clock, failure modes keep using the Redis clock. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startRedisStore } from '../stores/test-stores.ts';

const HOUR_SECONDS = 3600;
const DAY_SECONDS = 24 * HOUR_SECONDS;

test.each(['exact', 'reference'])(
  'a daily window resets at the same time during an outage, with %s keys',
  async (format) => {
    await ensureTimeInWindow(DAY_SECONDS, 10);
    await using server = await startRedis();
    const trueNow = Date.now;
    vi.spyOn(Date, 'now').mockImplementation(() => trueNow() - HOUR_SECONDS * 1000);
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    onTestFinished(() => {
      vi.useRealTimers();
      vi.restoreAllMocks();
    });
    const { guard } = await startRedisStore({
      REDIS_URL: `127.0.0.1:${server.port}`,
      REDIS_TIMEOUT: '5s',
      KEY_FORMAT: format,
    });
    const readResetMs = async (): Promise<number> => {
      const [result] = await sendGroups(guard, [
        group({ key: 'k', unit: Unit.DAY, failureMode: 'open' }),
      ]);
      return result?.charges[0]?.resetMs ?? Number.NaN;
    };
    const byRedis = await readResetMs();
    // Trigger the clock comparison.
    vi.advanceTimersByTime(5000);
    await server.kill();
    expect(Math.abs((await readResetMs()) - byRedis)).toBeLessThan(60_000);
  },
);
