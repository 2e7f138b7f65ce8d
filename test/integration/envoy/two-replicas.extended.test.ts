/**
 * Features in combination, through a real Envoy that balances its calls over two replicas with one Redis.
 * Cheaper tests are test/combinations/combinations.test.ts and test/integration/envoy/recipes-page.test.ts.
 */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { getHttpFilters } from '../../support/servers/envoy-listeners.ts';
import { buildUsageBody, GENERATION_PATH, Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { buildRecipeFiles, CALLS, startEnvoy, waitForReport } from './fixture.ts';

const KEY_DESCRIPTOR = `
          - actions:
              - request_headers: { header_name: x-api-key, descriptor_key: api_key }`;
const REQUIRED = 'required_keys: [api_key]\non_missing_key: closed\n';

/** A recipe whose requests also need a key that Envoy's end-of-stream call lacks. */
function recipeWithKey(title: string, limits?: string) {
  const recipe = findRecipe(title);
  return {
    envoy: recipe.envoy.replace('        rate_limits:', `        rate_limits:${KEY_DESCRIPTOR}`),
    limits: REQUIRED + (limits ?? recipe.limits),
  };
}

const file = (rule: string): string => `domain: shop\ndescriptors:\n  - ${rule}\n`;

const SCENARIOS = {
  payments: findRecipe('Charge after the response'),
  tokens: recipeWithKey(
    'Charge after the response',
    file('{ key: user, rate_limit: { unit: day, requests_per_unit: 2500 } }'),
  ),
  logins: recipeWithKey('Limit failed logins'),
  uploads: recipeWithKey(
    'Concurrency limit',
    file('{ key: tenant, concurrent: { requests: 2, expires: 5m } }'),
  ),
  reservations: recipeWithKey('Reserve and refund'),
  supplied: {
    envoy: `
routes:
  - match: { prefix: / }
    route:
      cluster: application
      rate_limits:
        - actions: [{ request_headers: { header_name: x-tenant-id, descriptor_key: tenant } }]
          limit: { dynamic_metadata: { metadata_key: { key: plans, path: [{ key: limit }] } } }`,
    limits: file('{ key: tenant, rate_limit: { unit: hour, requests_per_unit: 3 } }'),
  },
};

/**
 * The most requests that docs/guides/high-availability.md promises for two replicas during a Redis outage. Random
 * balancing exceeds this about once in a million runs.
 */
const outageBound = (quota: number, cost: number): number => (2 * quota) / cost + 10 * 2;

const SET_LIMIT = {
  name: 'envoy.filters.http.set_metadata',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.set_metadata.v3.Config',
    metadata: [
      { metadata_namespace: 'plans', value: { limit: { requests_per_unit: 5, unit: 'DAY' } } },
    ],
  },
};

const RECIPES = Object.entries(SCENARIOS).map(([domain, { envoy, limits }]) => ({
  domain,
  limits,
  envoy: envoy.replace('response.code == 401', 'response.code == 200'),
}));

function adapt(bootstrap: Bootstrap): void {
  for (const listener of useRecipes(bootstrap, RECIPES))
    getHttpFilters(listener).unshift(SET_LIMIT);
}

describeWithEnvoy('two replicas behind Envoy', (envoyPath) => {
  test('payments, required keys, request-supplied limits, blocks and a Redis outage', async () => {
    await using redis = await startRedis();
    await using application = await Upstream.start({ body: buildUsageBody(1000) });
    const admins = [String(await freePort()), String(await freePort())] as const;
    const start = (ADMIN_PORT: string) =>
      startService({
        files: buildRecipeFiles(RECIPES),
        redisPort: redis.port,
        env: { ADMIN_PORT, LIMIT_RETRY_AFTER: 'true', LOCAL_LIMITER_REPLICAS: '2' },
      });
    await using first = await start(admins[0]);
    await using second = await start(admins[1]);
    await using envoy = await startEnvoy([first, second], { application }, { envoyPath, adapt });
    // The shortest window is that of the failed logins.
    await ensureTimeInWindow(600, 40);

    const HEADERS = { 'x-api-key': 'k', 'x-user-id': 'ann', 'x-tenant-id': 'acme' };
    const countAllowed = async (
      domain: keyof typeof SCENARIOS,
      times: number,
      headers: object = HEADERS,
    ) => {
      let count = 0;
      for (let sent = 0; sent < times; sent += 1) {
        const calls = await envoy.stat(CALLS);
        const path = domain === 'logins' ? '/login' : GENERATION_PATH;
        const response = await fetch(`${envoy.urls.get(domain)}${path}`, {
          method: 'POST',
          headers: { ...headers },
        });
        await response.arrayBuffer();
        if (response.status !== 200) continue;
        count += 1;
        if (domain !== 'supplied') await waitForReport(envoy, calls);
      }
      return count;
    };

    expect(await countAllowed('payments', 40)).toBe(6);
    expect(await countAllowed('tokens', 2, { 'x-user-id': 'ann' })).toBe(0);
    expect(await countAllowed('tokens', 10)).toBe(3);
    expect(await countAllowed('logins', 30)).toBe(5);
    expect(await countAllowed('uploads', 10)).toBe(10);
    expect(await countAllowed('reservations', 10)).toBe(7);
    const missing = (service: typeof first) =>
      service.metricSum('weir_unmatched_descriptors_total', 'cause="key"');
    expect((await missing(first)) + (await missing(second))).toBe(2);

    const weir = async (replica: 0 | 1, ...args: string[]) =>
      (await runAdminCli({ ADMIN_PORT: admins[replica] }, args)).join('\n');
    // With its failures credited, only the block keeps the client out.
    const address = [
      'logins',
      'limit=failed-logins,masked_remote_address=127.0.0.1/32',
      '--reason',
      'test',
    ];
    expect(await weir(0, 'counter', 'credit', ...address, '--hits', '5')).toContain(
      'still locked out',
    );
    for (const _ of admins) {
      const response = await fetch(`${envoy.urls.get('logins')}/login`, { headers: HEADERS });
      await response.arrayBuffer();
      expect(response.status).toBe(429);
      // The window alone would end within 630 s.
      expect(Number(response.headers.get('retry-after'))).toBeGreaterThan(630);
    }
    expect(await weir(1, 'counter', 'reset', ...address)).toContain('lockout lifted');
    expect(await countAllowed('logins', 7)).toBe(5);

    const explain = (replica: 0 | 1) => weir(replica, 'counter', 'get', 'supplied', 'tenant=acme');
    expect(await countAllowed('supplied', 7)).toBe(5);
    await expect.poll(() => explain(0)).toMatch(/5\/day, from the request +7/);
    await weir(0, 'counter', 'reset', 'supplied', 'tenant=acme', '--reason', 'test');
    expect(await countAllowed('supplied', 2)).toBe(2);
    await weir(0, 'override', 'set', 'supplied', 'tenant=acme', '--limit', '0', '--reason', 'test');
    await expect.poll(() => explain(1)).toContain(', blocked');
    expect(await countAllowed('supplied', 4)).toBe(0);

    // Round robin would allow all of these, by sending the checks to one replica and the costs to the other.
    await weir(0, 'counter', 'reset', ...address);
    await redis.kill();
    const bob = { ...HEADERS, 'x-user-id': 'bob' };
    const budgetMax = outageBound(5500, 1000);
    expect(await countAllowed('payments', budgetMax + 1, bob)).toBeLessThanOrEqual(budgetMax);
    const loginsMax = outageBound(5, 1);
    expect(await countAllowed('logins', loginsMax + 1, bob)).toBeLessThanOrEqual(loginsMax);
  });
});
