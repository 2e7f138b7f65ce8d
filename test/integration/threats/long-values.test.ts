import { expect, test } from 'vitest';
import { startRedis } from '../../support/redis/redis-server.ts';
import {
  buildRequest,
  LIMIT_KINDS,
  listExpectedCodes,
  listUncoveredFields,
} from './limit-kinds.ts';
import { SETUPS, startSetup } from './setups.ts';

test('every key of a limits file is exercised, or listed as irrelevant', () => {
  expect(listUncoveredFields()).toEqual([]);
});

test.for(SETUPS)('every kind of limit counts a long value with $name', async (setup) => {
  await using redis = await startRedis();
  const { client, service } = await startSetup(setup, { redisPort: redis.port });
  for (const kind of LIMIT_KINDS) {
    const codes = await client.collectCodes(buildRequest(kind, 'x'.repeat(60_000)), 2);
    expect.soft(codes, kind.domain).toEqual(listExpectedCodes(kind));
  }
  expect(service.child.output).not.toContain('level=error');
});
