/** One fixed case per algorithm. next-request.property.test.ts compares random dry runs with real requests. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { callMethod } from '../api/call-method.ts';

test.each(['fixed_window', 'sliding_window', 'token_bucket'])(
  'the dry run of a credit on a %s says what the client will get',
  async (algorithm) => {
    const limit = `{ unit: day, requests_per_unit: 5, algorithm: ${algorithm} }`;
    const { url, allowed } = await startReplica(
      `domain: shop\ndescriptors: [{ key: user, rate_limit: ${limit} }]`,
      { redisPort: (await startOwnRedis()).port },
    );
    const target = { domain: 'shop', entries: [{ key: 'user', value: 'ann' }] };
    const credit = (validateOnly: boolean) =>
      callMethod(url, 'CreditCounters', { target, hits: 3, by: 'bob', reason: 'r', validateOnly });
    expect(await allowed('user=ann', 5)).toBe(5);

    expect((await credit(true)).body).toMatchObject({
      nextRequests: [{ outcome: 'allowed', remaining: 3 }],
    });

    await credit(false);
    expect(await allowed('user=ann', 5)).toBe(3);
  },
);
