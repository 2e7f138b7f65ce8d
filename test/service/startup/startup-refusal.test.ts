/** A Redis setting that has never worked fails the health checks. An outage does not. readiness.extended.test.ts covers every topology. */
// @module-tag slow
import { Redis } from 'ioredis';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BINS_DEFAULT, Bins } from '../../../src/counters/redis/cluster/bins.ts';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings } from '../../../src/settings/settings.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { resolvePem as pem } from '../../protocol/tls/pems.ts';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { COUNTING_RULES, DOCUMENTED_RULES } from '../../support/docs/redis-user.ts';
import { freePort } from '../../support/free-ports.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { StallWatch } from '../../support/runner/stall-watch.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { expectUnlessStalled } from '../../support/timing.ts';

const FILES = {
  'shop.yaml': `domain: shop
customer_key: user
descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 5, plans: { pro: 1000 } } }]`,
};
const HEALTHY = ['200 OK', '200 OK', '200 OK'];
const IN_OUTAGE = [expect.stringMatching(/^500 the customer records have not/), '200 OK', '200 OK'];

async function startServer(password: string, args: readonly string[] = []) {
  const server = await startRedis({
    args: ['--requirepass', password, ...args],
    ...(password !== '' && { password }),
  });
  const admin = new Redis(server.port, '127.0.0.1', { password });
  onTestFinished(async () => {
    admin.disconnect();
    await server.kill();
  });
  return { port: server.port, admin };
}

async function startReplica(redisPort: number, env: Record<string, string> = {}) {
  const stalls = new StallWatch();
  onTestFinished(() => stalls[Symbol.asyncDispose]());
  const startedAt = Date.now();
  const replica = await startAdminReplica({ files: FILES, redisPort, env });
  const servedAt = Date.now();
  const wasStalled = stalls.wasStalled && servedAt - startedAt > 1000;
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${replica.httpPort}${path}`);
    return `${response.status} ${await response.text()}`.trim();
  };
  return {
    ...replica,
    startedAt,
    servedAt,
    wasStalled,
    probe: () => Promise.all(['/ready', '/healthcheck', '/livez'].map(get)),
  };
}

type Replica = Awaited<ReturnType<typeof startReplica>>;

/** The health checks must reach `expected`. The first probe must already show it, unless the first write was late. */
async function expectStartupHealth(
  { probe }: Replica,
  expected: unknown[],
  wasLate: boolean,
): Promise<void> {
  const first = await probe();
  await expect.poll(probe).toEqual(expected);
  expectUnlessStalled(wasLate, () => expect(first).toEqual(expected));
}

/** Startup waits only 2 s for Redis, so after a stall the refusal can come later than the first probe. */
function expectRefusal(replica: Replica, cause: string): Promise<void> {
  const reason = expect.stringMatching(`^500 Redis has refused this replica .*${cause}`);
  return expectStartupHealth(replica, [reason, reason, '200 OK'], replica.wasStalled);
}

/** Counting needs PTTL in a window's first milliseconds. If the first write arrives then, only its retry succeeds. */
function expectReadyWithoutPttl(replica: Replica): Promise<void> {
  const windowStart = replica.servedAt - (replica.servedAt % 1000);
  return expectStartupHealth(replica, HEALTHY, replica.startedAt < windowStart + 10);
}

test('a replica without the password answers calls, and is ready from its first success', async () => {
  const { port, admin } = await startServer('secret');
  const replica = await startReplica(port);
  await expectRefusal(replica, 'Redis requires a password: set REDIS_AUTH');
  expect(await replica.check('user', 'ann')).toBe(200);

  await admin.config('SET', 'requirepass', '');
  await expect.poll(replica.probe).toEqual(HEALTHY);

  await admin.config('SET', 'requirepass', 'secret');
  const countRefusals = async () => (await replica.metrics()).match(/^.*class="noauth".*$/gm);
  const before = await countRefusals();
  await admin.call('CLIENT', 'KILL', 'TYPE', 'normal');
  await expect.poll(countRefusals).not.toEqual(before);
  expect(await replica.probe()).toEqual(HEALTHY);
});

test.each([
  ['a wrong password', { REDIS_AUTH: 'wrong' }, 'The user name or password is wrong'],
  ['a cluster that is none', { REDIS_AUTH: 'secret', REDIS_TYPE: 'cluster' }, 'REDIS_TYPE=SINGLE'],
] as const)('%s fails the health checks', async (_, env, cause) => {
  const { port } = await startServer('secret');
  await expectRefusal(await startReplica(port, env), cause);
});

test.each([
  ['~other:* +@all', 'Grant ~\\*'],
  ['~weir:* +@all', 'Grant ~\\*'],
  ['~* +@all -@scripting', 'Grant \\+eval'],
  ['~* +@read', 'Grant \\+eval'],
])('a user with %s fails the health checks until Redis accepts a write', async (rules, cause) => {
  const { port, admin } = await startServer('');
  await admin.acl('SETUSER', 'weir', 'on', '>secret', ...rules.split(' '));
  const replica = await startReplica(port, { REDIS_AUTH: 'weir:secret' });
  await expectRefusal(replica, cause);
  await admin.acl('SETUSER', 'weir', '~*', '+@all');
  await expect.poll(replica.probe).toEqual(HEALTHY);
});

test('a read replica fails the health checks until it is promoted', async () => {
  const primary = await startServer('');
  const { port, admin } = await startServer('');
  await admin.replicaof('127.0.0.1', primary.port);
  const replica = await startReplica(port);
  await expectRefusal(replica, 'point REDIS_URL at the primary');
  await admin.replicaof('NO', 'ONE');
  await expect.poll(replica.probe).toEqual(HEALTHY);
});

test('a full Redis ends a refusal, although it accepts no write', async () => {
  const { port, admin } = await startServer('', ['--maxmemory', '1']);
  await admin.acl('SETUSER', 'weir', 'on', '>secret', '+@all');
  const replica = await startReplica(port, { REDIS_AUTH: 'weir:secret' });
  await expectRefusal(replica, 'noperm');
  await admin.acl('SETUSER', 'weir', '~*');
  await expect.poll(replica.probe).toEqual(HEALTHY);
});

test('a failover that replaces a full Redis leaves the replica ready', async () => {
  const { port, admin } = await startServer('', ['--maxmemory', '1']);
  const replica = await startReplica(port);
  await expect.poll(replica.metrics).toMatch(/class="oom".* [1-9]\d*$/m);
  await admin.replicaof('127.0.0.1', await freePort());
  await expect.poll(replica.metrics).toMatch(/class="readonly".* [1-9]\d*$/m);
  expect(await replica.probe()).toEqual(HEALTHY);
});

test('a cluster at its connection limit is an outage', async () => {
  await using cluster = await startClusterFixture({ primaries: 2, hasReplicas: false });
  for (const node of cluster.nodes())
    await node.call('CONFIG', 'SET', 'requirepass', 'secret', 'maxclients', 1);
  const env = { REDIS_TYPE: 'CLUSTER', REDIS_AUTH: 'secret' };
  const replica = await startReplica(cluster.nodes()[0]?.port as number, env);
  await expect.poll(replica.metrics).toContain('class="max_clients"');
  expect(await replica.probe()).toEqual(IN_OUTAGE);
  await replica.stop();
});

test('two replicas share their limit once their user has the permission', async () => {
  const { port, admin } = await startServer('');
  await admin.acl('SETUSER', 'weir', 'on', '>secret', '~other:*', '+@all');
  const env = { REDIS_AUTH: 'weir:secret' };
  const replicas = [await startReplica(port, env), await startReplica(port, env)];
  for (const replica of replicas) await expectRefusal(replica, 'noperm');
  await admin.acl('SETUSER', 'weir', '~*');
  for (const { probe } of replicas) await expect.poll(probe).toEqual(HEALTHY);
  const statuses = [];
  for (let round = 0; round < 20; round += 1)
    for (const { check } of replicas) statuses.push(await check('user', 'ann'));
  expect(statuses.filter((status) => status === 200)).toHaveLength(5);
});

test('an untrusted certificate fails the health checks', async () => {
  const port = await freePort();
  const files = ['--tls-cert-file', pem('stranger'), '--tls-key-file', pem('stranger.key')];
  await startServer('', ['--tls-port', String(port), '--tls-auth-clients', 'no', ...files]);
  const replica = await startReplica(port, { REDIS_TLS: 'true', REDIS_TLS_CACERT: pem('ca') });
  await expectRefusal(replica, 'The TLS handshake failed');
});

test('a cluster node fails the health checks, although it accepts the connection', async () => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const replica = await startReplica(cluster.nodes()[0]?.port as number);
  await expectRefusal(replica, 'set REDIS_TYPE=CLUSTER');
  await replica.stop();
});

test('a cluster node fails the health checks unless it has the slot of a tagged key prefix', async () => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const owner = await cluster.findOwner(computeSlot('{shop}'));
  for (const { port } of cluster.nodes()) {
    const replica = await startReplica(port, { CACHE_KEY_PREFIX: '{shop}' });
    if (port === owner.port) expect(await replica.probe()).toEqual(HEALTHY);
    else await expectRefusal(replica, 'set REDIS_TYPE=CLUSTER');
    await replica.stop();
  }
});

test.each([
  ['lacks the user', null, 'wrongpass'],
  ['denies the keys', ['on', '>password', '~other:*', '+@all'], 'noperm'],
])('a replica is not ready while one primary of a cluster %s', async (_, rules, cause) => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const [first, second, last] = cluster.nodes() as [RedisNode, RedisNode, RedisNode];
  const grant = (node: RedisNode) => node.call('ACL', 'SETUSER', 'weir', ...DOCUMENTED_RULES);
  await Promise.all([first, second].map(grant));
  if (rules !== null) await last.call('ACL', 'SETUSER', 'weir', ...rules);
  const env = { REDIS_TYPE: 'CLUSTER', REDIS_AUTH: 'weir:password' };
  const replica = await startReplica(first.port, env);
  await expectRefusal(replica, cause);
  await grant(last);
  await expect.poll(replica.probe).toEqual(HEALTHY);
  await replica.stop();
});

test('a cluster node with REDIS_TYPE=PROXY fails the health checks', async () => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const replica = await startReplica(cluster.nodes()[0]?.port as number, { REDIS_TYPE: 'PROXY' });
  await expectRefusal(replica, 'moved');
  await replica.stop();
});

test('a replica is ready with migrating slots or a dead shard', async () => {
  await using cluster = await startClusterFixture({ hasReplicas: false });
  const [from, to, dead] = cluster.nodes() as [RedisNode, RedisNode, RedisNode];
  const [fromId = '', toId = ''] = await Promise.all(
    [from, to].map((node) => node.text('CLUSTER', 'MYID')),
  );
  for (const slot of new Bins(BINS_DEFAULT, '').slots.filter((number) => number < 5000)) {
    await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId);
    await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId);
  }
  for (const isShardDead of [false, true]) {
    if (isShardDead) await dead.kill();
    const replica = await startReplica(from.port, { REDIS_TYPE: 'CLUSTER' });
    expect(await replica.probe()).toEqual(HEALTHY);
    await replica.stop();
  }
});

test('a user that can only count fails the health checks of replicas that start after a plan is set', async () => {
  const { port, admin } = await startServer('');
  await admin.acl('SETUSER', 'weir', ...COUNTING_RULES);
  const startLimited = (env: Record<string, string>) =>
    startReplica(port, { REDIS_AUTH: 'weir:password', CACHE_KEY_PREFIX: 'weir:', ...env });
  const startBoth = async () => [await startLimited({ ADMIN_PORT: '' }), await startLimited({})];
  const earlier = await startBoth();
  const { weir } = await startReplica(port, { CACHE_KEY_PREFIX: 'weir:' });
  await weir('customer', 'set', 'shop', 'user=acme', '--plan', 'pro', '--reason', 'upgrade');
  const later = await startBoth();
  for (const replica of later) await expectRefusal(replica, 'may not read the customer records');
  for (const { probe, metrics } of earlier) {
    await expect.poll(metrics).toContain('{problem="customers_out_of_sync"} 1');
    expect(await probe()).toEqual(HEALTHY);
  }

  await admin.acl('SETUSER', 'weir', ...DOCUMENTED_RULES);
  for (const { probe, check } of later) {
    await expect.poll(probe).toEqual(HEALTHY);
    expect(await check('user', 'acme', 20)).toBe(200);
  }
});

test('a replica without an admin port is ready, and warns once, if its user may not look for records', async () => {
  const { port, admin } = await startServer('');
  await admin.acl('SETUSER', 'weir', ...COUNTING_RULES, '-pttl');
  const warn = vi.spyOn(Logger.prototype, 'warn');
  onTestFinished(() => warn.mockRestore());
  const prefix = { CACHE_KEY_PREFIX: 'weir:' };
  const replica = await startReplica(port, {
    ...prefix,
    REDIS_AUTH: 'weir:password',
    ADMIN_PORT: '',
  });
  await expectReadyWithoutPttl(replica);

  // Seeing the records later must not take a serving replica out of service.
  const { weir } = await startReplica(port, prefix);
  await weir('customer', 'set', 'shop', 'user=acme', '--plan', 'pro', '--reason', 'upgrade');
  await admin.acl('SETUSER', 'weir', '+pttl');
  await expect.poll(replica.metrics).toContain('{problem="customers_out_of_sync"} 1');
  expect(await replica.probe()).toEqual(HEALTHY);
  expect(warn.mock.calls.filter(([message]) => message.startsWith('cannot look for'))).toHaveLength(
    1,
  );
});

test('a user that lacks only PTTL applies the customer records', async () => {
  const { port, admin } = await startServer('');
  await admin.acl('SETUSER', 'weir', ...DOCUMENTED_RULES, '-pttl');
  const prefix = { CACHE_KEY_PREFIX: 'weir:' };
  const operator = await startReplica(port, prefix);
  await operator.weir('customer', 'block', 'shop', 'user=eve', '--reason', 'abuse');
  await operator.stop();
  const env = { ...prefix, REDIS_AUTH: 'weir:password', ADMIN_PORT: '' };
  const replica = await startReplica(port, env);
  await expect.poll(replica.metrics).toMatch(/^weir_standing_limits 1$/m);
  expect(await replica.check('user', 'eve')).toBe(429);
  await expectReadyWithoutPttl(replica);
});

test('a working main Redis does not hide a refusal by the per-second Redis', async () => {
  const [main, perSecond] = await Promise.all([startServer(''), startServer('secret')]);
  const env = {
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_SOCKET_TYPE: 'tcp',
    REDIS_PERSECOND_URL: `127.0.0.1:${perSecond.port}`,
  };
  const replica = await startReplica(main.port, env);
  await expectRefusal(replica, 'set REDIS_PERSECOND_AUTH');
});

test('an outage is no refusal, and only keeps the plans from loading', async () => {
  expect(await (await startReplica(await freePort())).probe()).toEqual(IN_OUTAGE);
});

test('a long command without a password gets the advice to set one', async () => {
  const { port } = await startServer('secret');
  const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${port}` });
  const { redis } = openSharedRedis(settings.redis as RedisSettings, settings);
  onTestFinished(() => redis.close());
  await expect(redis.call('MGET', Array<string>(20).fill('key'))).rejects.toThrow(
    'unauthenticated multibulk length. Redis requires a password: set REDIS_AUTH.',
  );
});
