/** The long forms of next-request.property.test.ts. */
import { expect, onTestFinished, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { startOwnCluster } from '../../support/redis/redis-access.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { ENV, generateDomains, runTrials } from './trials.ts';

const SECONDS_MAX = 900;
const CAUSES = ['limit', 'customer_limit', 'override', 'block', 'lockout'].map(
  (cause) => `rejected ${cause}`,
);

test.each([
  { name: 'one replica', trials: 2000, domainCount: 100 },
  { name: 'two replicas', trials: 200, domainCount: 40, replicas: 2 },
  { name: 'two workers', trials: 200, domainCount: 40, env: { WORKERS: '2' } },
  { name: 'a cluster', trials: 300, domainCount: 40, isCluster: true },
])(
  '$trials trials agree with the next request on $name',
  { timeout: 2000 * SECONDS_MAX },
  async (setup) => {
    const { trials, domainCount, replicas = 1, env = {}, isCluster = false } = setup;
    await ensureTimeInWindow(86_400, SECONDS_MAX);
    const { domains, files } = generateDomains(domainCount);
    const store = isCluster ? (await startOwnCluster()).env : {};
    const redisPort = isCluster ? 0 : (await startOwnRedis()).port;
    const start = async () => {
      const admin = String(await freePort());
      const service = await startService({
        files,
        redisPort,
        env: { ...ENV, ...env, ...store, ADMIN_PORT: admin },
      });
      onTestFinished(() => service[Symbol.asyncDispose]());
      return { admin, http: service.ports.http, hasWorkers: 'WORKERS' in env };
    };
    const { failures, causes } = await runTrials(
      domains,
      trials,
      await Promise.all(Array.from({ length: replicas }, start)),
    );
    expect(failures.slice(0, 2), failures.map((text) => text.split('\n')[0]).join('\n')).toEqual(
      [],
    );
    expect([...causes]).toEqual(expect.arrayContaining(['allowed', ...CAUSES]));
  },
);
