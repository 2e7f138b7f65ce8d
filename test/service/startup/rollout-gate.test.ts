/** A new replica is not ready while it lacks limits that running replicas have. rollout-gate.system.test.ts has workers and proxies. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { COUNTING_RULES } from '../../support/docs/redis-user.ts';
import { freePort } from '../../support/free-ports.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';

type Texts = Record<string, string>;

const formatFile = (domain: string, limit: string): string =>
  `domain: ${domain}\ndescriptors: [{ key: customer, rate_limit: { requests_per_unit: 10, ${limit} } }]`;
const EXAMPLE = formatFile('example', 'unit: year');
const VALID = formatFile('shop', 'unit: year');
const INVALID = formatFile('shop', 'unit: yaer');
const PLANS = formatFile('shop', 'unit: year, plans: { pro: 1000 }');
const READY = '200 OK';
const NO_RECORDS = /^500 the customer records have not loaded .* LIMITS_FAILURE_MODE=open/;
const ADMIN_PORTS: [string, Texts][] = [
  ['with an admin port', {}],
  ['without an admin port', { ADMIN_PORT: '' }],
];

async function start(shop: string, env: Texts = {}, redisPort?: number) {
  const files = { 'example.yaml': EXAMPLE, 'shop.yaml': shop };
  const replica = await startAdminReplica({ files, env, redisPort });
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${replica.httpPort}${path}`);
    return `${response.status} ${await response.text()}`.trim();
  };
  const write = (name: string, text: string) => writeFileSync(join(replica.directory, name), text);
  return { ...replica, get, write, ready: () => get('/ready') };
}

describe('an invalid limits file', () => {
  test.each([
    ['has a typo', INVALID, {}],
    ['is empty', '', {}],
    ['repeats a domain', EXAMPLE, {}],
    [
      'is one of two for its domain',
      INVALID.replace('shop', 'example'),
      { MERGE_DOMAIN_CONFIG: 'true' },
    ],
  ])('that %s keeps a new replica unready until it is valid', async (_, text, env) => {
    const replica = await start(text, env);
    expect(await replica.ready()).toMatch(/^500 the limits file \S+\.yaml is invalid: run `weir/);
    expect([await replica.get('/healthcheck'), await replica.get('/livez')]).toEqual([
      READY,
      READY,
    ]);
    expect(await replica.check('customer', 'acme', 11, 'example')).toBe(429);

    replica.write('shop.yaml', VALID);

    await expect.poll(replica.ready).toBe(READY);
  });

  test('is named by /ready and by weir status, and /ready quotes nothing from it', async () => {
    const replica = await start(INVALID);
    const reason = `the limits file ${join(replica.directory, 'shop.yaml')} is invalid`;
    expect(await replica.ready()).toContain(reason);
    expect(await replica.ready()).not.toContain('yaer');
    expect((await replica.weir('status')).join('\n')).toContain(`is not ready: ${reason}`);
  });

  test.each(['shop.yaml', 'new.yaml'])(
    'written to %s leaves a running replica ready, even before its first probe',
    async (name) => {
      const replica = await start(VALID);
      replica.write(name, INVALID.replace('shop', name));
      await expect.poll(replica.metrics).toMatch(/^weir_limits_problems 1/m);
      expect(await replica.ready()).toBe(READY);
    },
  );

  test.each<Texts>([
    { LIMITS_FAILURE_MODE: 'open' },
    { LIMITS_FAILURE_MODE: 'closed' },
    { SHADOW_MODE: 'true' },
  ])('does not stop a replica with %o', async (env) => {
    expect(await (await start(INVALID, env)).ready()).toBe(READY);
  });
});

describe('a Redis outage', () => {
  test.each(ADMIN_PORTS)(
    'keeps a new replica %s unready until it has the plans',
    async (_, env) => {
      const redis = await startOwnRedis();
      const running = await start(PLANS, {}, redis.port);
      await running.weir(
        'customer',
        'set',
        'shop',
        'customer=acme',
        '--plan',
        'pro',
        '--reason',
        'x',
      );
      await redis.kill();

      const added = await start(
        PLANS,
        { ...env, SNAPSHOT_DIR: createLimitsDirectory() },
        redis.port,
      );

      expect(await added.ready()).toMatch(NO_RECORDS);
      expect([await added.get('/healthcheck'), await running.ready()]).toEqual([READY, READY]);
      expect(await added.check('customer', 'bits')).toBe(200);
      await startOwnRedis(redis.port);
      await expect.poll(added.ready).toBe(READY);
      await expect.poll(() => added.explain('customer=acme')).toContain('1000');
    },
  );

  test.each<[string, string, Texts, RegExp]>([
    ['without plans', VALID, {}, /^200/],
    ['in shadow mode', PLANS, { SHADOW_MODE: 'true' }, /^200/],
    ['that fails open', PLANS, { LIMITS_FAILURE_MODE: 'open' }, /^200/],
    ['that fails closed', PLANS, { LIMITS_FAILURE_MODE: 'closed' }, NO_RECORDS],
    ['behind a declared proxy, which has no records', PLANS, { REDIS_TYPE: 'PROXY' }, /^200/],
  ])('and a new replica %s', async (_, text, env, expected) => {
    expect(await (await start(text, env, await freePort())).ready()).toMatch(expected);
  });

  test('leaves a replica ready whose first plans arrive in an edit', async () => {
    const replica = await start(VALID, {}, await freePort());
    replica.write('shop.yaml', PLANS);
    await expect.poll(replica.metrics).toMatch(/^weir_rule_set_version 2/m);
    expect(await replica.ready()).toBe(READY);
  });

  test('keeps a replica unready whose plans were in an invalid file', async () => {
    const replica = await start(INVALID, {}, await freePort());
    expect(await replica.ready()).toContain('is invalid');
    replica.write('shop.yaml', PLANS);
    await expect.poll(replica.ready).toMatch(NO_RECORDS);
  });

  test.each([
    ['a record', ['customer=acme']],
    ['no records', []],
  ])('does not stop a replica that restarts with a snapshot of %s', async (_, customers) => {
    const redis = await startOwnRedis();
    const env = { SNAPSHOT_DIR: createLimitsDirectory() };
    const first = await start(PLANS, env, redis.port);
    for (const customer of customers)
      await first.weir('customer', 'set', 'shop', customer, '--plan', 'pro', '--reason', 'x');
    await first.stop();
    await redis.kill();

    expect(await (await start(PLANS, env, redis.port)).ready()).toBe(READY);
  });

  test('writes no snapshot that would let the next start pass', async () => {
    const env = { SNAPSHOT_DIR: createLimitsDirectory() };
    const port = await freePort();
    await (await start(PLANS, env, port)).stop();
    expect(await (await start(PLANS, env, port)).ready()).toMatch(NO_RECORDS);
  });
});

describe.each(ADMIN_PORTS)('a replica with plans, %s, is ready', (_, env) => {
  test('in a first installation', async () => {
    await expect.poll((await start(PLANS, env, (await startOwnRedis()).port)).ready).toBe(READY);
  });

  test('with a user that may only count', async () => {
    const { port } = await startOwnRedis();
    await connectRedis(port).acl('SETUSER', 'weir', ...COUNTING_RULES);
    const login = { REDIS_AUTH: 'weir:password', CACHE_KEY_PREFIX: 'weir:' };
    await expect.poll((await start(PLANS, { ...env, ...login }, port)).ready).toBe(READY);
  });
});
