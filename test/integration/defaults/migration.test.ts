/** Follows the migration guide. Weir with KEY_FORMAT=reference, or SERVICE_COMMAND, is the old service. */
import { exec } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { createLimitsDirectory } from '../../config/support.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { configureFilter } from '../../support/servers/adapt-bootstrap.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { startStatsd } from '../../support/servers/statsd-server.ts';
import { type Service, startService } from '../../support/service.ts';
import { buildCluster, LONG_REDIS_TIMEOUT, startDeployment } from './deployment.ts';

const PAGE = 'getting-started/migrating.md';
const limits = `domain: shop
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 5 } }]
`;

/** Returns a copy in which the original filter calls `old`, and the guide's filter calls `shadow`. */
function reroute(original: Bootstrap, old: Service, shadow?: Service): Bootstrap {
  const bootstrap = structuredClone(original);
  const { clusters, listeners } = bootstrap.static_resources;
  clusters[clusters.findIndex(({ name }) => name === 'weir')] = buildCluster({}, [old]);
  if (shadow === undefined) return bootstrap;
  clusters.push({ ...buildCluster({}, [shadow]), name: 'weir_shadow' });
  const filter = parse(readCodeBlock(PAGE, 'name: weir.shadow'));
  listeners[0]?.filter_chains[0]?.filters[0]?.typed_config.http_filters.unshift(filter);
  return bootstrap;
}

/** Returns the status and both kinds of remaining header. A repeated header would read `0, 3`. */
async function send(envoy: Envoy, user: string): Promise<unknown[]> {
  const { status, headers } = await envoy.get('/', { 'x-user': user });
  return [status, headers.get('x-ratelimit-remaining'), headers.get('ratelimit-remaining')];
}

test("the Compose example loads the mounted files, and doesn't continue the old counts", async () => {
  const { volumes, environment } = parse(readCodeBlock(PAGE, 'services:')).services.ratelimit;
  const [, mountPoint] = volumes[0].split(':');
  const root = createLimitsDirectory({ [join('.', mountPoint, 'shop.yaml')]: limits });
  await using redis = await startRedis();
  const env = {
    ...environment,
    RUNTIME_ROOT: join(root, environment.RUNTIME_ROOT),
    REDIS_URL: `127.0.0.1:${redis.port}`,
  };
  await using old = await startService({ env: { ...env, KEY_FORMAT: 'reference' } });
  expect(await old.check('shop', { user: 'ann' }, 5)).toBe(200);
  await using weir = await startService({ env });
  expect(await weir.check('shop', { user: 'ann' }, 5)).toBe(200);
  expect(await weir.check('shop', { user: 'ann' })).toBe(429);
});

test.each([
  { swap: 'a directory', files: { 'config/shop.yaml': limits }, isLimiting: true },
  { swap: 'a file named config', files: { config: limits }, isLimiting: true },
  { swap: 'no limits', files: { 'other/shop.yaml': limits }, isLimiting: false },
])("the guide's check of a swap with $swap passes: $isLimiting", async ({ files, isLimiting }) => {
  const env = { RUNTIME_ROOT: createLimitsDirectory(files), RUNTIME_SUBDIRECTORY: '.' };
  await using weir = await startService({ env });
  const steps = Array.from(readCodeBlock(PAGE, 'swap-test').matchAll(/^\$ (.*)\n(.*\n)/gm));
  const results: boolean[] = [];
  for (const [, command = '', expected] of steps) {
    const { stdout } = await promisify(exec)(
      command.replace('localhost:8080', `127.0.0.1:${weir.ports.http}`),
    );
    results.push(stdout === expected);
  }
  expect(results).toEqual([isLimiting, isLimiting]);
});

describeWithEnvoy('the shadow cut-over', (envoyPath) => {
  test('repeats no header and no statistic, and keeps the counts', async () => {
    await using redis = await startRedis();
    await using statsd = await startStatsd();
    const env = {
      ...LONG_REDIS_TIMEOUT,
      LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
      USE_PROMETHEUS: 'false',
      USE_STATSD: 'true',
      STATSD_HOST: '127.0.0.1',
      STATSD_PORT: String(statsd.port),
      STATS_FLUSH_INTERVAL: '100ms',
    };
    const shadowEnv = { ...env, ...parseAssignments(readCodeBlock(PAGE, 'SHADOW_MODE')) };
    await using old = await startService({
      files: { 'shop.yaml': limits },
      redisPort: redis.port,
      env: { ...env, KEY_FORMAT: 'reference' },
    });
    await using after = await startDeployment({
      envoyPath,
      limits,
      redisUrl: `127.0.0.1:${redis.port}`,
      replicas: 2,
      calledReplicas: 1,
      env: (index) => (index === 0 ? env : shadowEnv),
      adapt: (bootstrap) =>
        configureFilter(bootstrap, { enable_x_ratelimit_headers: 'DRAFT_VERSION_03' }),
    });
    const shadow = after.replicas[1] as Service;

    await using before = await Envoy.start(envoyPath, reroute(after.bootstrap, old));
    await before.statuses(4, '/', { 'x-user': 'ann' });

    await using during = await Envoy.start(envoyPath, reroute(after.bootstrap, old, shadow));
    expect(await send(during, 'ann')).toEqual([200, '0', '0']);
    expect(await send(during, 'ann')).toEqual([429, '0', '0']);
    expect(await send(during, 'bob')).toEqual([200, '4', '4']);
    expect(await during.stat('cluster.application.ratelimit.ok')).toBe(2);
    await during.statuses(6, '/', { 'x-user': 'eve' });
    expect(await shadow.get('debug', '/metrics')).toMatch(
      /^weir_answers_total\{.*"shadowed".* 1$/m,
    );
    // Stopping flushes any StatsD counts that the shadow deployment has.
    await shadow.stop();

    expect(await send(after.envoy, 'bob')).toEqual([200, '3', '3']);
    expect(await send(after.envoy, 'eve')).toEqual([429, '0', '0']);
    const countHits = (): number =>
      statsd.lines.reduce(
        (sum, line) => sum + Number(/\.user\.total_hits:(\d+)/.exec(line)?.[1] ?? 0),
        0,
      );
    await expect.poll(countHits).toBeGreaterThanOrEqual(15);
    expect(countHits()).toBe(15);
  });
});
