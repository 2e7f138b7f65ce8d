import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - key: user
    rate_limit: { unit: day, requests_per_unit: 10, algorithm: token_bucket, burst: 20, plans: { pro: 30, max: unlimited } }
`;

test("a replica explains the burst that a customer's plan gives", async () => {
  const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
  for (const plan of ['pro', 'max'])
    await replica.weir('customer', 'set', 'shop', `user=${plan}`, '--plan', plan, '--reason', 'x');
  const readBurst = async (user: string) =>
    (await replica.explain(`user=${user}`)).match(/^burst: .*/gm);
  expect(await readBurst('free')).toEqual(['burst: 20']);
  expect(await readBurst('pro')).toEqual(['burst: 60']);
  expect(await readBurst('max')).toBeNull();
  expect((await replica.send('user=pro@60')).status).toBe(200);
});
