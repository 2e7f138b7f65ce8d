/** Lockouts in a fleet that also has a replica of the previous release. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'lockouts', (main) => {
  test('of the old replica are listed and lifted by the new one', async () => {
    await using redis = await startRedis();
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({
      files: { 'shop.yaml': LIMITS },
      redisPort: redis.port,
      main,
      env,
    });
    const replica = await startReplica(LIMITS, { redisPort: redis.port });
    const sendToOld = (): Promise<number> => old.check('shop', { user: 'ann' });
    expect([await sendToOld(), await sendToOld()]).toEqual([200, 429]);
    expect((await runAdminCli(env, ['lockout', 'list', 'shop'])).join()).toMatch(/^0,.*user=ann/);
    expect(
      await replica.weir('lockout', 'lift', 'shop', '--all', '--reset', '--reason', 'test'),
    ).toEqual([0, 'user=ann: user: lockout lifted, counter reset (was 2)']);
    expect(await sendToOld()).toBe(200);
    expect((await runAdminCli(env, ['history', 'shop'])).join()).toContain('lockout-lifted');
    // The lift has left its announcement in the override set, which the old replica must still read and write.
    const override = ['override', 'set', 'shop', '--mode', 'open', '--reason', 'test'];
    expect((await runAdminCli(env, override))[0]).toBe(0);
  });
});
