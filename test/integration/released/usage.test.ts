/** Checks that the previous release and this version record usage side by side, and that each lists the other's. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startService } from '../../support/service.ts';
import { until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const files = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: customer, rate_limit: { name: kept, unit: year, requests_per_unit: 10, keep_periods: 1 } }
`,
};

describeWithReleased(PREVIOUS_RELEASE, 'usage', (main) => {
  test('both versions show the same bill, with workers in this one', async () => {
    await ensureTimeInWindow(86_400, 120);
    await using redis = await startRedis();
    const [oldEnv, newEnv] = [
      { ADMIN_PORT: String(await freePort()) },
      { ADMIN_PORT: String(await freePort()) },
    ];
    const options = { files, redisPort: redis.port };
    await using old = await startService({ ...options, main, env: oldEnv });
    const send = async ({ ports }: typeof old): Promise<void> => {
      const descriptors = [{ entries: [{ key: 'customer', value: 'ann' }] }];
      const body = JSON.stringify({ domain: 'shop', descriptors, hitsAddend: 3 });
      await (await fetch(`http://127.0.0.1:${ports.http}/json`, { method: 'POST', body })).text();
    };
    const list = ['usage', 'shop', '--limit', 'kept', '--format', 'csv'];
    await send(old);
    await until(
      () => runAdminCli(oldEnv, list),
      ([, , row = '']) => row.includes(',3,3,0,10,'),
    );
    await using current = await startService({ ...options, env: { ...newEnv, WORKERS: '2' } });
    for (const service of [current, old, current]) await send(service);
    await until(
      () => runAdminCli(newEnv, list),
      ([, , row = '']) => row.includes(',12,9,3,10,'),
    );
    await runAdminCli(newEnv, 'counter credit shop customer=ann --hits 2 --reason test'.split(' '));
    // The old replica notes that it began to record in the middle of the period.
    const strict = [...list, '--strict', '--accept', 'partial_period'];
    const bill = await runAdminCli(newEnv, strict);
    expect(bill.slice(0, 3)).toEqual([
      0,
      expect.any(String),
      expect.stringMatching(',10,7,3,10,,2,partial_period,ann$'),
    ]);
    expect(await runAdminCli(oldEnv, strict)).toEqual(bill);
  });
});
