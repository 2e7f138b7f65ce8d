/** All Redis connections of a replica follow a failover behind one address, and a rotation of the credentials. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { startForwarder } from '../../support/servers/forwarder.ts';

const LIMITS = `domain: shop
customer_key: customer
costs: upfront
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 100000, keep_periods: 3 }
`;

type Replica = Awaited<ReturnType<typeof startReplica>>;

async function startServer(...args: string[]) {
  const directory = createLimitsDirectory();
  const server = await startRedis({
    args: ['--dir', directory, '--repl-diskless-sync-delay', '0', ...args],
  });
  const admin = new Redis(server.port, '127.0.0.1');
  onTestFinished(async () => {
    admin.disconnect();
    await server.kill();
  });
  /** The lines of CLIENT LIST, without the test's own connection. */
  const listClients = async (): Promise<string[]> =>
    String(await admin.call('CLIENT', 'LIST', 'TYPE', 'normal'))
      .split('\n')
      .filter((line) => line !== '' && !line.includes('cmd=client'));
  return { port: server.port, directory, admin, listClients };
}

async function demote(primary: Redis): Promise<void> {
  await expect.poll(() => primary.info('replication')).toContain('state=online');
  await primary.call('FAILOVER');
  await expect.poll(() => primary.info('replication')).toMatch(/role:slave.*no-failover/s);
}

/** Returns two replicas whose connections still lead to the demoted primary. */
async function failOver(env: Record<string, string> = {}) {
  const old = await startServer();
  const next = await startServer('--replicaof', '127.0.0.1', String(old.port));
  const address = await startForwarder(old.port);
  onTestFinished(() => address[Symbol.asyncDispose]());
  const a = await startReplica(LIMITS, { redisPort: address.port, env });
  const b = await startReplica(LIMITS, { redisPort: address.port, env });
  await demote(old.admin);
  address.target = next.port;
  return { a, b, old, next, address };
}

async function block(replica: Replica, customer: string): Promise<void> {
  const command = `customer block shop customer=${customer} --reason unpaid`;
  const [code, ...lines] = await replica.weir(...command.split(' '));
  expect(code, lines.join('\n')).toBe(0);
}

test('the first write after a failover succeeds on every replica', async () => {
  const { a, b, old, next, address } = await failOver();
  await Promise.all([block(a, 'eve'), block(b, 'mallory')]);
  await expect.poll(() => b.check('customer', 'eve')).toBe(429);
  await expect.poll(() => a.check('customer', 'mallory')).toBe(429);

  await demote(next.admin);
  address.target = old.port;
  await Promise.all([block(a, 'trudy'), block(b, 'oscar')]);
  await expect.poll(() => b.check('customer', 'trudy')).toBe(429);
  await expect.poll(() => a.check('customer', 'oscar')).toBe(429);
});

test('idle replicas leave a demoted primary that no longer replicates', async () => {
  const { a, b, old, next } = await failOver({ EVENTS_STREAM: 'events' });
  await next.admin.acl('SETUSER', 'default', '-psync', '-sync');
  await next.admin.call('CLIENT', 'KILL', 'TYPE', 'replica');
  await expect.poll(old.listClients).toEqual([]);
  await block(a, 'eve');
  await expect.poll(() => b.check('customer', 'eve')).toBe(429);
});

test('a replica has as many connections as weir plan says', async () => {
  const redis = await startServer();
  const replica = await startReplica(LIMITS, { redisPort: redis.port });
  await replica.send('customer=acme + customer=bob~5/HOUR');
  await block(replica, 'eve');
  expect((await replica.weir('usage', 'shop', '--limit', 'monthly'))[0]).toBe(0);
  const command = 'plan --requests 10/s --descriptors 1 --keys 10 --replicas 1';
  const plan = await runAdminCli({}, command.split(' '));
  const planned = Number(/connections per server +(\d+)/.exec(plan.join('\n'))?.[1]);
  expect(await redis.listClients()).toHaveLength(planned);
});

test.each([
  ['is deleted', (user: string) => ['DELUSER', user]],
  ['loses its permissions', (user: string) => ['SETUSER', user, '-@all']],
])('every connection follows REDIS_AUTH_FILE when the previous user %s', async (_name, revoke) => {
  const users = ['old', 'new', 'newest'].flatMap((user) => [
    '--user',
    user,
    'on',
    '>pw',
    '~*',
    '+@all',
  ]);
  const redis = await startServer(...users);
  const REDIS_AUTH_FILE = join(redis.directory, 'auth');
  writeFileSync(REDIS_AUTH_FILE, 'old:pw');
  const replica = await startReplica(LIMITS, { redisPort: redis.port, env: { REDIS_AUTH_FILE } });
  const listUsers = async () =>
    (await redis.listClients()).map((line) => /user=(\w+)/.exec(line)?.[1]);
  for (const [previous, next, customer] of [
    ['old', 'new', 'eve'],
    ['new', 'newest', 'mallory'],
  ] as const) {
    writeFileSync(REDIS_AUTH_FILE, `${next}:pw`);
    await redis.admin.call('ACL', revoke(previous));
    expect(await replica.allowed('customer=acme', 1)).toBe(1);
    await expect.poll(listUsers).toEqual([next, next]);
    await block(replica, customer);
  }
});
