/** Tests a calendar limit with a time zone: its reset time and its /rlconfig entry. */
import { expect, test } from 'vitest';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';
import { ensureTimeInWindow } from '../support/window.ts';

const DAY_SECONDS = 86_400;
/** India has no daylight saving time. */
const OFFSET_SECONDS = 5.5 * 3600;
const LIMITS = `domain: shop
timezone: Asia/Kolkata
descriptors: [{ key: user, rate_limit: { unit: day, calendar: true, requests_per_unit: 2 } }]
`;
const REQUEST = { domain: 'shop', descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }] };

/** Returns the seconds until midnight in India. */
const secondsLeft = (): number =>
  DAY_SECONDS - ((Date.now() / 1000 + OFFSET_SECONDS) % DAY_SECONDS);

test.each([
  ['in memory', false, 'exact'],
  ['in Redis', true, 'exact'],
  ['in Redis with KEY_FORMAT=reference', true, 'reference'],
])('resets at local midnight %s', async (_name, isOnRedis, KEY_FORMAT) => {
  await using redis = isOnRedis ? await startRedis() : null;
  await using service = await startService({
    files: { 'shop.yaml': LIMITS },
    redisPort: redis?.port,
    env: { KEY_FORMAT },
  });
  using client = new RlsClient(service.ports.grpc);
  // Midnight in India falls on a UTC half hour.
  await ensureTimeInWindow(1800, 10);
  const codes: unknown[] = [];
  for (let sent = 0; sent < 3; sent += 1) {
    const earliest = secondsLeft();
    const response = await client.decide(REQUEST);
    codes.push(response.overallCode);
    const left = Number.parseFloat(response.statuses[0]?.durationUntilReset ?? '');
    expect(left).toBeLessThanOrEqual(earliest + 1);
    expect(left).toBeGreaterThanOrEqual(secondsLeft() - 1);
  }
  expect(codes).toEqual(['OK', 'OK', 'OVER_LIMIT']);
  expect(await service.get('debug', '/rlconfig')).toContain(
    'shop.user: unit=DAY requests_per_unit=2, shadow_mode: false, quota_mode: false, ' +
      'calendar: true, timezone: Asia/Kolkata',
  );
});
