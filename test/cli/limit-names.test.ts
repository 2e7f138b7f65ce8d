/** Commands show a limit under one name, and accept that name. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - key: route
    value: login
    descriptors:
      - key: remote_address
        rate_limit: { name: failed-logins, unit: year, requests_per_unit: 1, block_for: 1h }
  - key: route
    value: checkout
    descriptors:
      - key: api_key
        rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h }
  - key: path
    value: /api/*
    rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h }
`;
const LOGIN = 'route=login,remote_address=192.0.2.66';

async function start() {
  const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
  const run = async (command: string): Promise<string> =>
    (await replica.weir(...command.split(' '))).join('\n');
  return { replica, run };
}

test('weir explain finds the descriptor of a bare address, but not of a mistyped key', async () => {
  const { replica, run } = await start();
  await replica.allowed(LOGIN, 3);
  const explanation = await run('explain shop 192.0.2.66');
  expect(explanation).toContain(`so this explains ${LOGIN}.`);
  expect(explanation).toContain('a lockout after exceeding failed-logins');
  expect(await run('explain shop ruote')).toContain("'ruote' is read as a key without a value");
});
