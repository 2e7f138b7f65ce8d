/** Every verdict, dry run and result agrees with the next real request. next-request.extended.test.ts has the long forms. */
import { expect } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { ENV, generateDomains, runTrials } from './trials.ts';

testRounds(
  'the admin API says what the next request gets',
  { short: 12, long: 120, timeout: 300_000 },
  async (trials) => {
    const { domains, files } = generateDomains(Math.min(trials, 24));
    const replica = await startAdminReplica({
      files,
      redisPort: (await startOwnRedis()).port,
      env: { ...ENV, LOG_LEVEL: 'warn' },
    });
    const { failures, causes } = await runTrials(domains, trials, [
      { admin: new URL(replica.url).port, http: replica.httpPort },
    ]);
    expect(failures.slice(0, 2)).toEqual([]);
    expect(causes).toContain('allowed');
  },
);
