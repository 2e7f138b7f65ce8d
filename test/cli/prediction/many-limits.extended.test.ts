/** Repeats test/check/limits/prediction/many-limits.test.ts with real replicas, and a history that is only in Redis. */
import { expect, test } from 'vitest';
import { formatManyLimits } from '../../check/limits/prediction/many-limits.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/waiting.ts';

const ROUTES = 1100;

function buildFiles(perUser: number): Record<string, string> {
  return { 'shop.yaml': `domain: shop\n${formatManyLimits(perUser, ROUTES)}` };
}

test('a harmful cut fails although a new replica has no place for its limit', async () => {
  const options = { files: buildFiles(500), redisPort: (await startOwnRedis()).port };
  const diff = ['diff', createLimitsDirectory(buildFiles(5)), '--max-rejected', '20%'];
  const first = await startAdminReplica(options);
  for (let user = 0; user < 150; user += 1) await first.check('user', `${user}`);
  await until(
    () => first.weir(...diff, '--for', '0'),
    ([code]) => code === 0,
  );
  await first.stop();
  const second = await startAdminReplica(options);
  for (let route = 0; route < ROUTES; route += 1) await second.check('route', `r${route}`);
  await until(
    () => second.weir(...diff, '--for', '0'),
    (lines) => lines.join().includes('more active limits than it can record'),
  );

  const traffic = setInterval(() => void second.check('user', 'busy'), 20);
  const [code, ...lines] = await second.weir(...diff).finally(() => clearInterval(traffic));

  expect([code, lines.at(-1)]).toEqual([1, expect.stringContaining('user would newly reject')]);
});
