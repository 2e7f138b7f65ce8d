/** Tests `weir override` against running replicas. */
import { expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../config/support.ts';
import { runAdminCli, startOwnRedis } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { type ServiceOptions, startService } from '../support/service.ts';
import { ensureTimeInWindow } from '../support/window.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }
`,
};
const AUDIT_ARGS = ['--by', 'ann', '--reason', 'ticket 4711'];
const EVERYWHERE = 'every replica applies it within a second';
const ENDS = expect.stringMatching(/^until 20.+Z$/);

async function start(options: ServiceOptions) {
  const admin = { ADMIN_PORT: String(await freePort()) };
  const service = await startService({
    files: FILES,
    ...options,
    env: { ...admin, ...options.env },
  });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return {
    service,
    weir: (...args: string[]) => runAdminCli(admin, args),
    override: (...args: string[]) => runAdminCli(admin, ['override', ...args]),
    check: (user: string) => service.check('shop', { user }),
  };
}

test('applies an override on all replicas, including new ones and during a Redis outage', async () => {
  await ensureTimeInWindow(86_400, 60);
  const redis = await startOwnRedis();
  const options = { redisPort: redis.port };
  const [first, second] = await Promise.all([start(options), start(options)]);
  expect([await first.check('eve'), await second.check('eve')]).toEqual([200, 429]);
  expect(
    await first.override('set', 'shop', 'user=eve', '--limit', '3/day', ...AUDIT_ARGS),
  ).toEqual([
    0,
    'user: 3/day instead of 1/day',
    expect.stringMatching(/^user: 2 of 3 already used, .* --down-to 1 --quota-only /),
    EVERYWHERE,
    ENDS,
  ]);
  const listed = () => second.override('list', 'shop');
  const isThere = ([, line = '']: readonly unknown[]): boolean => String(line).includes('eve');
  expect(await until(listed, isThere)).toEqual([
    0,
    expect.stringMatching(/^shop user=eve: 3\/day, until 20.+Z \(ann: ticket 4711\)$/),
  ]);
  // The rejected request was also counted.
  expect([await second.check('eve'), await second.check('eve')]).toEqual([200, 429]);
  expect([await second.check('bob'), await second.check('bob')]).toEqual([200, 429]);
  expect(await second.service.get('debug', '/explain?domain=shop&descriptor=user=eve')).toContain(
    'override: 3/day',
  );

  expect((await first.override('set', 'shop', '--mode', 'closed', ...AUDIT_ARGS))[0]).toBe(0);
  const third = await start(options);
  expect(await third.check('new')).toBe(429);
  await expect.poll(async () => (await listed()).join()).toContain('closed');
  await redis.kill();
  expect(await second.check('another')).toBe(429);
  const [code, message] = await second.override('clear', 'shop', ...AUDIT_ARGS);
  expect([code, message]).toEqual([
    1,
    expect.stringContaining('weir: nothing was changed: redis '),
  ]);

  await startOwnRedis(redis.port);
  // The new Redis has lost the overrides, but the replicas still have them.
  await until(
    () => second.override('clear', 'shop', '--all', ...AUDIT_ARGS),
    ([exitCode]) => exitCode === 0,
  );
  await expect.poll(() => third.check('newer')).toBe(200);
  expect(await third.override('list')).toEqual([0, 'no overrides: the limits files apply']);
});

test('applies overrides in all workers and on a single in-memory replica', async () => {
  const redis = await startOwnRedis();
  const [workers, alone] = await Promise.all([
    start({ redisPort: redis.port, env: { WORKERS: '2' } }),
    start({}),
  ]);
  for (const replica of [workers, alone]) {
    const set = await replica.override('set', 'shop', 'user', '--scale', '0', ...AUDIT_ARGS);
    const followers =
      replica === alone
        ? 'the override applies only to this replica, because Redis is not configured'
        : EVERYWHERE;
    expect(set).toEqual([0, 'user: 0/day instead of 1/day', followers, ENDS]);
    await expect.poll(() => replica.check(`${Math.random()}`)).toBe(429);
    const text = 'shop user: 0 times the limit';
    expect(await replica.override('clear', 'shop', 'user', ...AUDIT_ARGS)).toEqual([
      0,
      expect.stringContaining(`cleared: ${text}`),
    ]);
    await expect.poll(() => replica.check(`${Math.random()}`)).toBe(200);
    const diff = await replica.weir('diff', createLimitsDirectory(FILES));
    expect(diff).toEqual([0, 'No changes: 1 unchanged']);
  }
});
