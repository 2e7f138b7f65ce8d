/** Scanning and reading counters in memory and in Redis. topologies.test.ts lists usage through each kind of Redis. */
// @module-tag slow
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { BINS_DEFAULT, Bins } from '../../../src/counters/redis/cluster/bins.ts';
import { shortenKey } from '../../../src/counters/redis/counter-key.ts';
import { RedisCommandError, RedisCommands } from '../../../src/counters/redis/redis-commands.ts';
import {
  type CounterSource,
  type KeyFilter,
  toAddress,
} from '../../../src/customers/usage/counter-source.ts';
import { MemorySource } from '../../../src/customers/usage/memory-source.ts';
import { RedisSource } from '../../../src/customers/usage/redis-source.ts';
import { chargeSync } from '../../contract/charges.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { findSlotOwners } from '../../support/redis/cluster-slots.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';
import { startServerlessRedis } from '../../support/redis/serverless-redis.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { interceptReplies } from './replies.ts';

const PREFIX = 'p[*]:';
const listNames = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, index) => prefix + index).toSorted();
const locate = (key: string, isShortened = false) => toAddress({ key, isShortened });

async function scanPages(
  source: CounterSource,
  prefixes: string[],
  filter?: KeyFilter,
): Promise<string[][]> {
  const pages: string[][] = [];
  let cursor = '';
  do {
    const page = await source.scan(prefixes, cursor, filter);
    pages.push(page.keys.map(({ key }) => key));
    cursor = page.cursor;
    expect(pages.length, 'the scan must end').toBeLessThan(20);
  } while (cursor !== '');
  return pages;
}

describe('in memory', () => {
  function setUp(keysByScope: Record<string, number>) {
    const store = new MemoryCounterStore({ now: () => 0, repeat: () => () => {} });
    const add = (scope: string, suffix: string, hits = 1, unit: Unit = Unit.WEEK) =>
      chargeSync(store, { key: scope + suffix, scope, suffix, hits, unit });
    for (const [scope, count] of Object.entries(keysByScope))
      for (const suffix of listNames(count, '')) add(scope, suffix);
    return { add, source: new MemorySource(store, () => 0) };
  }

  test('a page has at most 200 keys, and ends after 2,000 unwanted ones', async () => {
    const { source } = setUp({ 'a,shop=': 201, 'b,shop=': 1, 'a,blog=': 1, 'c,shop=': 2000 });
    const measure = async (prefixes: string[], filter?: KeyFilter) =>
      (await scanPages(source, prefixes, filter)).map((keys) => keys.length);
    expect(await measure(['a', 'b'])).toEqual([200, 3]);
    expect(await measure(['a', 'b'], { infix: 'shop', accepts: () => true })).toEqual([200, 2]);
    expect(await measure(['c'], { infix: '', accepts: () => false })).toEqual([0, 0]);
  });

  test('the 17th unfinished scan ends the oldest, and closing ends all', async () => {
    const { source } = setUp({ a: 201 });
    const cursors: string[] = [];
    while (cursors.length < 17) cursors.push((await source.scan(['a'], '')).cursor);
    const resume = (at: number) => source.scan(['a'], cursors[at] as string);
    await expect(resume(0)).rejects.toMatchObject({ code: 'conflict' });
    expect((await resume(1)).keys).toHaveLength(1);
    source.close();
    await expect(resume(2)).rejects.toMatchObject({ code: 'conflict' });
  });

  test('adds up a total that is in several tables, and takes the latest of a value', async () => {
    const { add, source } = setUp({});
    for (const [hits, unit] of [
      [1, Unit.WEEK],
      [2, Unit.HOUR],
      [4, Unit.DAY],
      [8, Unit.MINUTE],
    ] as const)
      add('a', 'x', hits, unit);
    const total = { scope: 'a', suffix: 'x', isInWindow: (id: string) => id !== 'm' };
    const value = { ...total, holdsValue: true };
    expect(await source.read([total, value, { ...value, suffix: 'y' }])).toEqual([7, 4, 0]);
  });
});

function openSource(port: number, REDIS_TYPE = 'SINGLE'): RedisSource {
  const { redis } = parseTestSettings({ REDIS_TYPE, REDIS_URL: `127.0.0.1:${port}` });
  return closeAfterTest(new RedisSource(redis!, PREFIX));
}

describe('in Redis', () => {
  async function setUp(names: string[] = []) {
    const server = await startOwnRedis();
    const redis = connectRedis(server.port);
    if (names.length > 0) await redis.mset(names.flatMap((name) => [name, '1']));
    return { server, redis, source: openSource(server.port) };
  }

  test('a scan returns the wanted keys in pages, and fails after a restart', async () => {
    const wanted = listNames(600, `${PREFIX}a,s*p=`);
    const others = ['p*:a,s*p=1', `${PREFIX}b,s*p=1`, `${PREFIX}a,shop=1`, `${PREFIX}a,s*p=no`];
    const { server, redis, source } = await setUp([...wanted, ...others]);
    const prefixes = [`${PREFIX}a,`];
    const pages = await scanPages(source, prefixes, {
      infix: 's*p',
      accepts: (key) => !key.endsWith('no'),
    });
    // Each SCAN returns about 250 keys.
    expect([pages.length, pages.flat().toSorted()]).toEqual([3, wanted]);
    expect(await scanPages(source, [`${PREFIX}b,`])).toEqual([[others[1]]]);

    const { cursor } = await source.scan(prefixes, '');
    // Only the first page checks for a proxy.
    await redis.acl('SETUSER', 'default', '-eval');
    expect((await source.scan(prefixes, cursor)).keys).not.toEqual([]);
    for (const [changed, code] of [
      [`${cursor}x`, 'invalid'],
      [`0${cursor}`, 'conflict'],
      [cursor.replace(/(:\w)\w{39}:/, '$1:'), 'conflict'],
      [cursor.replace(':0:', ':1:'), 'conflict'],
    ] as const)
      await expect(source.scan(prefixes, changed), changed).rejects.toMatchObject({ code });
    redis.disconnect();
    await server.kill();
    await expect(source.scan(prefixes, cursor)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(source.now()).rejects.toMatchObject({ code: 'unavailable' });
    await startOwnRedis(server.port);
    await expect(source.scan(prefixes, cursor)).rejects.toThrow('Redis restarted or failed over');
  });

  test('a page ends after 25,000 unwanted keys', async () => {
    const { redis, source } = await setUp();
    await redis.eval("for n = 1, 27000 do redis.call('SET', n, 1) end", 0);
    let scans = 0;
    interceptReplies('SCAN', (count) => (scans = count));
    await source.scan([PREFIX], '');
    // Each SCAN examines 250 keys.
    expect(scans).toBe(100);
    expect(await scanPages(source, [PREFIX])).toEqual([[], []]);
  });

  test('a page ends as soon as it has 200 keys', async () => {
    const { source } = await setUp(listNames(600, PREFIX));
    let offered = 0;
    const pages = await scanPages(source, [PREFIX], { infix: '', accepts: () => ++offered <= 200 });
    expect(pages.map((keys) => keys.length)).toEqual([200, 0]);
  });

  test('reads counts, also behind keys that are too long to list', async () => {
    const { redis, source } = await setUp();
    const [longest = '', long = ''] = [1024, 1025].map((length) =>
      `${PREFIX}k`.padEnd(length, 'x'),
    );
    const [negative, missing] = [`${PREFIX}negative`, `${PREFIX}missing`];
    await redis.mset(longest, 12, shortenKey(long), 34, negative, -5);
    const { keys } = await source.scan([`${PREFIX}k`], '');
    const scanned = keys.toSorted((a, b) => a.key.length - b.key.length);
    expect(scanned.map(({ isShortened }) => isShortened)).toEqual([false, true]);
    const counters = [
      ...scanned.map(toAddress),
      ...[long, negative, missing].map((key) => locate(key)),
    ];
    expect(await source.read(counters)).toEqual([12, 34, 34, 0, 0]);
    for (const text of ['1x', 'x1']) {
      await redis.set(missing, text);
      await expect(source.read([locate(missing)])).rejects.toThrow(
        `'${missing}' does not hold a count`,
      );
    }
  });

  test("the time is that of Redis, or the replica's if Redis forbids TIME", async () => {
    const { redis, source } = await setUp();
    const clock = vi.spyOn(Date, 'now').mockReturnValue(1234);
    onTestFinished(() => clock.mockRestore());
    const readTime = async () => {
      const [seconds, micros] = await redis.time();
      return Number(seconds) * 1000 + Math.floor(Number(micros) / 1000);
    };
    const times = [await readTime(), await source.now(), await readTime()];
    expect(times).toEqual(times.toSorted((a, b) => a - b));
    await redis.acl('SETUSER', 'default', '-time');
    expect(await source.now()).toBe(1234);
  });

  test('names a missing permission, and takes no other refusal for a proxy', async () => {
    const { server, redis, source } = await setUp();
    await redis.acl('SETUSER', 'default', 'resetkeys', '~p*', '-get');
    expect(await source.scan([PREFIX], '')).toEqual({ keys: [], cursor: '' });
    for (const command of ['scan', 'info', 'eval']) {
      await redis.acl('SETUSER', 'default', '+@all', `-${command}`);
      await expect(source.scan([PREFIX], '')).rejects.toMatchObject({
        code: 'unsupported',
        message: expect.stringContaining('needs +scan +mget +eval +info'),
        cause: expect.any(Error),
      });
    }
    await redis.config('SET', 'requirepass', 'secret');
    await expect(openSource(server.port).prepare()).rejects.toMatchObject({ code: 'unavailable' });
  });

  test("shares the replica's connection, which closing ends", async () => {
    const { server, redis } = await setUp();
    const settings = parseTestSettings({ REDIS_URL: `127.0.0.1:${server.port}` }).redis!;
    const open = () => closeAfterTest(new RedisSource(settings, PREFIX));
    const [source, other] = [open(), open()];
    const countClients = async () =>
      String(await redis.client('LIST'))
        .trim()
        .split('\n').length;
    for (const user of [source, other]) await user.scan([PREFIX], '');
    expect(await countClients()).toBe(2);
    for (const user of [source, other]) user.close();
    await expect.poll(countClients).toBe(1);
    expect(await source.read([locate(PREFIX)])).toEqual([0]);
  });
});

describe('in a cluster', () => {
  const bins = new Bins(BINS_DEFAULT, PREFIX);
  const KEYS = listNames(40, `${PREFIX}a}`);

  /** Gives the keys the counts 1 to 40, and checks that a scan and a read find each. */
  async function expectCounters(
    source: RedisSource,
    set: (bin: number, key: string, count: number) => Promise<unknown>,
  ) {
    for (const [at, key] of KEYS.entries()) {
      const bin = bins.getBin({ key });
      await set(bin, PREFIX + bins.routes[bin]?.tag + key.slice(PREFIX.length), at + 1);
    }
    expect((await scanPages(source, [`${PREFIX}a`])).flat().toSorted()).toEqual(KEYS);
    expect(await source.read(KEYS.map((key) => locate(key)))).toEqual(KEYS.map((_, at) => at + 1));
  }

  test('a serverless endpoint is listed as a cluster, and otherwise reported as a proxy', async () => {
    await using endpoint = await startServerlessRedis();
    const redis = connectRedis(endpoint.port);
    const source = openSource(endpoint.port, 'CLUSTER');
    await expectCounters(source, (_, key, count) => redis.set(key, count));
    const single = openSource(endpoint.port);
    await expect(single.scan([PREFIX], '')).rejects.toThrow('the Redis address is a proxy');
    for (const client of [source, single]) client.close();
    redis.disconnect();
  });

  test('a scan covers both primaries, and fails if a slot moves or has no primary', async () => {
    await using cluster = await startClusterFixture({ primaries: 2, hasReplicas: false });
    const slotOwners = await findSlotOwners(cluster.nodes());
    const owners = bins.slots.map((slot) => slotOwners[slot]);
    const from = owners[0] as RedisNode;
    const to = owners.find((node) => node !== from) as RedisNode;
    const source = openSource(from.port, 'CLUSTER');
    await expectCounters(source, (bin, key, count) =>
      (owners[bin] as RedisNode).call('SET', key, count),
    );

    const { cursor } = await source.scan([PREFIX], '');
    const slot = bins.slots[owners.lastIndexOf(from)] as number;
    const expectConflict = (at: string) =>
      expect(source.scan([PREFIX], at)).rejects.toThrow('slots of the Redis Cluster moved');
    await cluster.reshard([slot], {
      from,
      to,
      onStep: ({ phase }) => (phase === 'marked' ? expectConflict('') : undefined),
    });
    await expectConflict(cursor);
    // A server that has answered needs no PING to show that it is up.
    await from.call('ACL', 'SETUSER', 'default', '-ping');
    await expect(openSource(from.port).prepare()).rejects.toThrow('the Redis address is a proxy');
    await from.call('ACL', 'SETUSER', 'default', '-scan', '-time');
    expect(await source.now()).toBeGreaterThan(0);
    await expect(source.scan([PREFIX], '')).rejects.toMatchObject({ code: 'unsupported' });
    await from.call('CLUSTER', 'DELSLOTS', bins.slots[0] as number);
    await expect(source.prepare()).rejects.toThrow(
      `slot ${bins.slots[0]} of the Redis Cluster has no primary`,
    );
  });
});

// The replies are those of other versions and proxies. Null is a closed connection.
test.each([
  [
    'SINGLE',
    "ERR Error running script: The user executing the script can't run this command",
    /needs \+scan/,
  ],
  ['SINGLE', 'ERR ACL failure in script: No permissions to access a key', /needs \+scan/],
  ['SINGLE', "ERR unknown command 'EVAL'", /is a proxy/],
  ['SINGLE', 'invalid request', /is a proxy/],
  ['SINGLE', null, /is a proxy/],
  ['SINGLE', 'MOVED 1 127.0.0.1:1', /^failed$/],
  ['SINGLE', 'LOADING Redis is loading the dataset in memory', /^failed$/],
  ['CLUSTER', 'TRYAGAIN Multiple keys request during rehashing of slot', /slots .* moved/],
  // Only the first word of a reply is its code.
  ['CLUSTER', 'ERR the TASK has failed', /^failed$/],
  ['SINGLE', 'BUSY with a script that got NOPERM earlier', /^failed$/],
  ['SINGLE', 'MISCONF saving got ERR from the ACL file', /^failed$/],
  ['CLUSTER', 'CLUSTERDOWN The cluster is down', /^failed$/],
])(
  'a %s Redis that answers PING, but otherwise %s, is reported as %s',
  async (type, reply, message) => {
    const call = vi.spyOn(RedisCommands.prototype, 'call').mockImplementation(async (command) => {
      if (command !== 'PING') throw new RedisCommandError('failed', reply, false, false);
    });
    onTestFinished(() => call.mockRestore());
    await expect(openSource(await freePort(), type).prepare()).rejects.toThrow(message);
  },
);

test('a connection that a failover closes is a conflict, and a Redis that is busy gives no time', async () => {
  const call = vi.spyOn(RedisCommands.prototype, 'call').mockImplementation(async (command) => {
    if (command === 'CLUSTER') throw new RedisCommandError('closed', null, false, true);
    throw new RedisCommandError('busy', 'BUSY Redis is busy running a script', false, false);
  });
  onTestFinished(() => call.mockRestore());
  const source = openSource(await freePort(), 'CLUSTER');
  await expect(source.prepare()).rejects.toMatchObject({ code: 'conflict' });
  await expect(source.now()).rejects.toMatchObject({ code: 'unavailable' });
});

test.each([
  ['a failover', new RedisCommandError('closed', null, false, true), 'conflict'],
  [
    'a refusal that quotes another',
    new RedisCommandError('busy', 'BUSY after ERR x', false, false),
    'unavailable',
  ],
])("after %s, the replica's clock does not stand in for Redis", async (_, error, code) => {
  const call = vi.spyOn(RedisCommands.prototype, 'call').mockRejectedValue(error);
  onTestFinished(() => call.mockRestore());
  await expect(openSource(await freePort(), 'CLUSTER').now()).rejects.toMatchObject({ code });
});

test('a Redis that hangs gets no second command, which would outlast the CLI', async () => {
  const server = await startOwnRedis();
  server.freeze();
  const call = vi.spyOn(RedisCommands.prototype, 'call');
  onTestFinished(() => call.mockRestore());
  const source = openSource(server.port);
  const timeout = { reason: { code: 'unavailable', cause: { isTimeout: true } } };
  expect(await Promise.allSettled([source.now(), source.prepare()])).toMatchObject([
    timeout,
    timeout,
  ]);
  expect(call.mock.calls.map(([command]) => command)).toEqual(['TIME', 'EVAL']);
});
