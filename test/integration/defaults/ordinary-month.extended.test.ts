/**
 * The routine events of a month, one after another. None of them may change a bill or fail `weir usage --strict`.
 * Cheaper tests are test/integration/defaults/billing.test.ts and test/integration/defaults/slow-redis.test.ts.
 */

import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { createLimitsDirectory } from '../../config/support.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { combineRecipes } from '../../support/docs/combine-recipes.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { buildLoadAssignment } from '../../support/servers/adapt-bootstrap.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig, getHttpFilters } from '../../support/servers/envoy-listeners.ts';
import { pause, until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startHttpServer } from '../http-server.ts';
import { startDeployment } from './deployment.ts';
import { hangUp } from './hang-up.ts';

const LIMITS = `domain: shop
charge: all_or_nothing
costs: upfront
descriptors:
  - { key: customer, rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 100000, keep_periods: 3 } }
`;
const FAILURE_DELAY_MS = 300;
const REQUEST_INTERVAL_MS = 25;

/** Fails the requests for /fail, and tallies the others by customer. */
async function startApplication() {
  const tally: Record<string, number> = {};
  const { port } = await startHttpServer(({ url, headers }, response) => {
    const customer = String(headers['x-customer']);
    tally[customer] = (tally[customer] ?? 0) + (url === '/fail' ? 0 : 1);
    if (url === '/fail') setTimeout(() => response.writeHead(503).end(), FAILURE_DELAY_MS);
    else response.end();
  });
  return { tally, port };
}

/** Routes to the application with the recipe "Refund server errors". */
function applyRecipe({ static_resources: resources }: Bootstrap, port: number): void {
  const recipe = combineRecipes('Refund server errors').envoy;
  const { virtual_hosts, http_filters } = parse(
    recipe.replaceAll('x-user-id', 'x-customer').replaceAll('key: user', 'key: customer'),
  );
  for (const listener of resources.listeners) {
    getConnectionConfig(listener).route_config.virtual_hosts = virtual_hosts;
    getHttpFilters(listener).unshift(...http_filters);
  }
  const load_assignment = buildLoadAssignment('application', [port]);
  for (const cluster of resources.clusters)
    if (cluster.name === 'application') cluster.load_assignment = load_assignment;
}

/** Each failed request is a new customer's first, so its refund finds no other hits. */
function createTraffic(envoy: Envoy) {
  let sent = 0;
  return async (event: () => Promise<unknown>): Promise<void> => {
    const requests: Promise<unknown>[] = [];
    const timer = setInterval(() => {
      sent += 1;
      const [path, customer] = sent % 2 ? ['/', `regular${sent % 3}`] : ['/fail', `new${sent}`];
      requests.push(envoy.get(path, { 'x-customer': customer }));
    }, REQUEST_INTERVAL_MS);
    await event().finally(() => clearInterval(timer));
    await Promise.all(requests);
  };
}

describeWithEnvoy('an ordinary month', (envoyPath) => {
  test('has exact bills, and no notes but those of the first period and the hang-ups', async () => {
    await ensureTimeInWindow(86_400, 180);
    const directory = createLimitsDirectory();
    const redisOptions = {
      port: await freePort(),
      args: ['--dir', directory, '--appendonly', 'yes'],
    };
    let redis = await startRedis(redisOptions);
    onTestFinished(() => redis[Symbol.asyncDispose]());
    const { tally, port } = await startApplication();
    const admin = { ADMIN_PORT: String(await freePort()) };
    // Until the first deploy, a frozen Redis keeps Envoy waiting, so that clients can hang up meanwhile.
    let env: object = { REDIS_TIMEOUT: '1m' };
    await using deployment = await startDeployment({
      envoyPath,
      limits: LIMITS,
      redisUrl: `127.0.0.1:${redis.port}`,
      replicas: 2,
      env: (index) => ({ ...env, ...(index === 0 && admin) }),
      cluster: { lb_policy: 'RANDOM' },
      adapt: (bootstrap) => applyRecipe(bootstrap, port),
    });
    const { envoy, replicas } = deployment;
    const withTraffic = createTraffic(envoy);

    await withTraffic(() => pause(500));
    await envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls === 0);
    redis.freeze();
    for (let client = 0; client < 5; client++) await hangUp(envoy, 'regular0');
    redis.thaw();

    env = {};
    await withTraffic(async () => {
      for (const index of [0, 1]) await deployment.restart(index);
    });

    // The drained node has Redis and a replica that has no pending hits.
    await envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls === 0);
    await redis.stop();
    const drained = replicas[1];
    const restarted = deployment.restart(1);
    await until(() => drained?.child.output.includes('draining connections'), Boolean);
    await withTraffic(async () => {
      await pause(2500);
      redis = await startRedis(redisOptions);
      await restarted;
    });

    await withTraffic(async () => {
      for (const stallMs of [600, 2500]) {
        redis.freeze();
        await pause(stallMs);
        redis.thaw();
        await pause(1000);
      }
      replicas[1]?.child.signal('SIGSTOP');
      await pause(300);
      replicas[1]?.child.signal('SIGCONT');
    });

    // A replica writes what is pending before it stops.
    await envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls === 0);
    await replicas[1]?.stop();
    await deployment.restart(0);
    const [code, ...lines] = await runAdminCli(
      admin,
      'usage shop --limit monthly --json --strict --accept partial_period'.split(' '),
    );
    const messages = lines.filter((line) => line.startsWith('weir:'));
    const { usages } = JSON.parse(lines.filter((line) => !messages.includes(line)).join('')) as {
      usages: { entries: { customer: string }; allowed: number }[];
    };
    const bills = new Map(usages.map(({ entries, allowed }) => [entries.customer, allowed]));
    const wrongBills = [...new Set([...bills.keys(), ...Object.keys(tally)])]
      .filter((customer) => bills.get(customer) !== tally[customer])
      .map((customer) => `${customer}: billed ${bills.get(customer)}, served ${tally[customer]}`);
    expect(await deployment.countFailedOpen(), 'requests that failed open').toBe(0);
    expect(wrongBills).toEqual([]);
    expect([code, ...messages]).toEqual([
      0,
      expect.stringContaining('note partial_period'),
      expect.stringContaining('note canceled_hits (5 hits in 1 row)'),
    ]);
  }, 180_000);
});
