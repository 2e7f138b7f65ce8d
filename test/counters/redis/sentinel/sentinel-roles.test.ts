/** Tests servers whose role changes between discovery and connection. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RedisCommands } from '../../../../src/counters/redis/redis-commands.ts';
import { resolveRedisOptions } from '../../../../src/counters/redis/redis-options.ts';
import { SentinelSource } from '../../../../src/counters/redis/sentinel/sentinel-source.ts';
import { encodeRespArray, startFakeRedis } from '../fake-redis.ts';
import { createStore, expireStartAfterError, openStore } from '../fixture.ts';

const FAILING_OVER = 'master,failover_in_progress';

/** Starts a fake Sentinel that reports the primary at `port` and the given replicas. */
function startFakeSentinel(port: () => number, replicas: readonly number[] = [], flags = 'master') {
  const fields = (serverPort: number) => ['ip', '127.0.0.1', 'port', String(serverPort)];
  return startFakeRedis('', ([name, subcommand]) => {
    if (name !== 'sentinel') return undefined;
    if (subcommand === 'master') return encodeRespArray([...fields(port()), 'flags', flags]);
    return `*${replicas.length}\r\n${replicas.map((serverPort) => encodeRespArray(fields(serverPort))).join('')}`;
  });
}

/** Starts a fake Redis that reports each of `roles` in turn, then repeats the last. */
function startServerWithRoles(roles: string[]) {
  return startFakeRedis('', ([name]) => {
    if (name !== 'role') return undefined;
    return encodeRespArray([(roles.length > 1 ? roles.shift() : roles[0]) as string]);
  });
}

const toAddress = (...ports: number[]) => ({
  primary: 'rl',
  sentinels: ports.map((port) => ({ host: '127.0.0.1', port })),
});
const server = { username: undefined, password: undefined, tls: null };
const createSource = (...ports: number[]) =>
  new SentinelSource({ address: toAddress(...ports), server, monotonic: () => 0 });
const open = (port: number) => openStore({ address: toAddress(port) });

test('searches again if the server has become a replica by the time it is connected', async () => {
  await using redis = await startServerWithRoles(['master', 'slave', 'slave', 'master']);
  await using sentinel = await startFakeSentinel(() => redis.port);
  await using opened = await open(sentinel.port);
  expect(opened.events.map(({ kind, row, text }) => [kind, row?.name, text])).toEqual([
    ['error', 'no_primary', 'the server is not a primary: its role is slave'],
    ['ready', undefined, 'connected'],
  ]);
});

test('reports the error of a server that denies ROLE', async () => {
  await using redis = await startFakeRedis('', ([name]) =>
    name === 'role' ? '-NOPERM no right to role\r\n' : undefined,
  );
  await using sentinel = await startFakeSentinel(() => redis.port);
  const { store, events } = createStore(0, { address: toAddress(sentinel.port), startMaxMs: 2000 });
  await expect(expireStartAfterError(store, 2000, events)).rejects.toThrow(
    `127.0.0.1:${redis.port} is the reported primary; 127.0.0.1:${redis.port}: NOPERM no right to role`,
  );
});

test('disconnects from servers that are no longer candidates', async () => {
  await using former = await startServerWithRoles(['slave']);
  await using redis = await startServerWithRoles(['master']);
  let port = former.port;
  await using sentinel = await startFakeSentinel(() => port);
  const opening = open(sentinel.port);
  await expect.poll(() => former.connections).toBeGreaterThan(0);
  port = redis.port;
  await using opened = await opening;
  expect(opened.events.at(-1)?.address).toBe(`127.0.0.1:${redis.port}`);
  await expect.poll(() => former.connections).toBe(0);
});

test('stays with a promoted replica while a Sentinel still reports the old primary', async () => {
  const roles = ['slave'];
  await using old = await startServerWithRoles(['master']);
  await using replica = await startServerWithRoles(roles);
  await using unaware = await startFakeSentinel(() => old.port, [replica.port]);
  await using leader = await startFakeSentinel(() => old.port, [replica.port], FAILING_OVER);
  const source = createSource(unaware.port, leader.port);
  onTestFinished(() => source.close());
  const moves: string[] = [];
  source.start({ onMoved: (to) => moves.push(to), onError: () => {} });
  expect((await source.find())?.port).toBe(old.port);
  roles.push('master', 'master', 'master', 'master');
  await expect.poll(() => roles).toEqual(['master']);
  expect(moves).toEqual([`127.0.0.1:${replica.port}`]);
  expect((await source.find())?.port).toBe(replica.port);
});

test('abandons a connection attempt to the old primary when a replica is promoted', async () => {
  const roles = ['slave'];
  // Only the connection for commands selects a database.
  await using old = await startFakeRedis('', ([name]) => {
    if (name === 'select') roles.push('master');
    return name === 'select' ? '' : encodeRespArray(['master']);
  });
  await using replica = await startServerWithRoles(roles);
  await using leader = await startFakeSentinel(() => old.port, [replica.port], FAILING_OVER);
  const address = toAddress(leader.port);
  const commands = new RedisCommands(resolveRedisOptions({ address, keyFormat: 'exact', db: 1 }));
  onTestFinished(() => commands.close());
  await expect(commands.call('del', ['a'])).rejects.toMatchObject({ isTimeout: false });
  expect(await commands.call('del', ['a'])).toBe('OK');
});

test('leaves no timer running for a search that another has replaced', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const source = createSource();
  const searches = [source.find(), source.find()];
  source.close();
  const running = vi.getTimerCount();
  vi.useRealTimers();
  expect(running).toBe(0);
  expect(await Promise.all(searches)).toEqual([null, null]);
});
