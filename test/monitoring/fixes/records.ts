/** Incidents in which the replicas lose the customer records. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startRedis } from '../../support/redis/redis-server.ts';
import { findRunbookCommand } from './advice.ts';
import { WITH_PLANS } from './limits.ts';
import type { RealFix } from './run-fix.ts';

export const RECORD_FIXES: readonly RealFix[] = [
  {
    name: 'a rollout changes the key prefix',
    pages: ['WeirRecordsGone'],
    follows: ['lost-records: If the last rollout changed'],
    ...WITH_PLANS,
    cause: ({ fleet }) => fleet.restart(0, { env: { CACHE_KEY_PREFIX: 'other:' } }),
    repair: ({ fleet }) => fleet.restart(0),
  },
  {
    name: 'Redis and the replicas are replaced together',
    pages: ['WeirRecordsGone'],
    follows: ['lost-records: If Redis is empty'],
    ...WITH_PLANS,
    cause: async ({ fleet, resources }) => {
      const { port: redisPort } = resources.use(await startRedis());
      await fleet.restart(0, { redisPort });
    },
    repair: async (scene) => {
      // The old Redis stands in for the last export.
      const exported = await (await scene.fleet.start()).run('weir customer export shop');
      const folder = scene.resources.adopt(mkdtempSync(join(tmpdir(), 'weir-')), (path) =>
        rmSync(path, { recursive: true }),
      );
      const backup = join(folder, 'backup.csv');
      writeFileSync(backup, exported.replace(/^0\n/, ''));
      await scene.run(findRunbookCommand('lost-records', 'import').replace('backup.csv', backup));
    },
  },
  {
    name: 'the replicas are replaced during a Redis outage',
    pages: ['WeirRecordsGone', 'WeirAnswersDegraded'],
    follows: ['lost-records: If the replica has not loaded'],
    ...WITH_PLANS,
    fleet: { ...WITH_PLANS.fleet, env: { REDIS_TIMEOUT: '1s' } },
    cause: async ({ fleet }) => {
      await fleet.a.child?.stop('SIGTERM');
      fleet.server.freeze();
      await fleet.restart(0);
      await fleet.a.awaitStatus(/has not loaded any customer records, so no plan or block applies/);
      await fleet.a.awaitMetric(/weir_store_healthy.* 0$/);
    },
    repair: async ({ fleet }) => fleet.server.thaw(),
  },
];
