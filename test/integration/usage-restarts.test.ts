/** The usage notes after restarts, with one Redis. usage/completeness.extended.test.ts adds clusters and evictions. */
import { expect, test } from 'vitest';
import { JOURNAL_KEY } from '../customers/usage/faulty-redis.ts';
import { defineRestartTests, setUp, startWeir } from '../customers/usage/tally.ts';

defineRestartTests(false, 0);

test('a replica that fails to start does not count as crashed', async () => {
  const { servers, target, weir } = await setUp(false);
  await weir.service.stop();
  await expect(startWeir(servers, { env: { GRPC_PORT: String(target.port) } })).rejects.toThrow(
    /in use/,
  );
  expect(await target.call(`HKEYS ${JOURNAL_KEY}`)).not.toContain('process');
});
