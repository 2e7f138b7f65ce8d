/** The previous release applies and preserves a record with `unlimited`. */
import { expect, test } from 'vitest';
import { runAdminCli, startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - key: customer
    rate_limits:
      - { name: yearly, unit: year, requests_per_unit: 3 }
      - { name: burst, unit: year, algorithm: token_bucket, requests_per_unit: 3 }
      - { name: monthly, unit: month, starts_on: 1, requests_per_unit: 3, plans: { pro: 50 } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'a record with unlimited values', (main) => {
  test('applies in the earlier release, and survives its writes', async () => {
    const options = { files: { 'shop.yaml': LIMITS }, redisPort: (await startOwnRedis()).port };
    const replica = await startAdminReplica(options);
    const customer = (line: string): string[] => `customer ${line} shop customer=ann`.split(' ');
    await replica.weir(
      ...customer('set --plan pro --limit yearly=unlimited --limit burst=unlimited --reason r'),
    );
    const env = { ADMIN_PORT: String(await freePort()) };
    await using _ = await startService({ ...options, main, env });
    expect(await runAdminCli(env, customer('get'))).toEqual(
      expect.arrayContaining(
        ['burst=unlimited, yearly=unlimited', ' 50/month'].map((text) =>
          expect.stringContaining(text),
        ),
      ),
    );
    await runAdminCli(env, customer('set --billing-day 15 --reason r'));
    expect(await replica.weir(...customer('get'))).toContain(
      'customer=ann: plan pro, burst=unlimited, yearly=unlimited, billing day 15',
    );
  });
});
