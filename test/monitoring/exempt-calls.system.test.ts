import { expect, test } from 'vitest';
import { startFleet } from './real-fleet.ts';

const limits = `domain: shop
descriptors:
  - { key: user, rate_limit: { name: users, unit: year, requests_per_unit: 100 } }
  - { key: partner, rate_limit: { unit: year, requests_per_unit: 100, replaces: [{ name: users }] } }
  - { key: office, exempt: true }
  - { key: staff, rate_limit: { unlimited: true, replaces: [{ name: users }] } }
  - { key: free, rate_limit: { unlimited: true } }`;

test('each exempt call counts once, also with workers, and its share is no problem', async () => {
  await using fleet = await startFleet({ limits, replicas: [{}, { env: { WORKERS: '2' } }] });
  expect(await fleet.a.run('weir status')).not.toContain('exempt');
  for (const replica of fleet.replicas) {
    for (const rest of [
      'office=a',
      'staff=a',
      'office=a + office=b + staff=a',
      'free=a + partner=a',
    ])
      await replica.send(`user=ann + ${rest}`);
    await replica.awaitMetric(/weir_exempt_calls_total\{domain="shop"\} 3$/);
  }
  expect(await fleet.a.awaitStatus(/2 replicas.*, 75% exempt\n/)).toMatch(/^0\n/);
});
