/** The operations of the customer store, on two replicas and a real Redis. */
import { describe, expect, test } from 'vitest';
import type { ImportTarget } from '../../../src/customers/store/customer-store.ts';
import type { RedisCustomerStore } from '../../../src/customers/store/redis-customer-store.ts';
import type { RedisCaller } from '../../../src/customers/store/redis-layout.ts';
import { LOCK_MS, STREAM_RETENTION_MS } from '../../../src/customers/store/redis-scripts.ts';
import { IMPORT_IDLE_MS, IMPORTS_MAX } from '../../../src/customers/store/staged-imports.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connect, saveRecords } from './connect.ts';
import {
  createStore,
  createTable,
  importRecords,
  KEYS,
  listRecords,
  setRecords,
  stageImport,
} from './fixture.ts';

const BLOCKED = '{"plan":"pro","blocked":true}';
const ALL = { matches: () => true, countMax: 100, pageToken: '' };

async function start() {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const clock = { now: Date.now() };
  const stores: RedisCustomerStore[] = [];
  // While one replica waits, the others poll.
  const pause = async () => {
    await Promise.all(stores.map((store) => store.shareImports()));
  };
  const open = (through: RedisCaller = caller) => {
    const store = createStore(through, { wallNow: () => clock.now, pause });
    stores.push(store);
    return store;
  };
  /** Returns a store whose first call of a script with this text goes through `intercept`. */
  const openIntercepted = (
    text: string,
    intercept: (send: () => Promise<unknown>) => Promise<unknown>,
  ) => {
    let isPending = true;
    return open({
      call: (command, args) => {
        if (!isPending || !String(args[0]).includes(text)) return caller.call(command, args);
        isPending = false;
        return intercept(() => caller.call(command, args));
      },
    });
  };
  return { redis, clock, open, openIntercepted, a: open(), b: open() };
}

describe('updates', () => {
  test('any text round-trips, and 0.3.0 sees a text that it can parse', {
    tags: 'slow',
  }, async () => {
    const { redis, a, open } = await start();
    const table = { 'user=a\tb\r%0D\n': 'x%\t', 'user=ünï😀': BLOCKED, user: '5' };
    await setRecords(a, table);
    await setRecords(a, { 'user=other': '1' }, 'shop2');
    expect(await listRecords(open())).toEqual(table);
    expect(await redis.hget(KEYS.records, 'shop\nuser=ünï😀')).toBe('0');
    expect(await open().read('shop', ['user', 'user=none'])).toEqual(['5', '']);
    expect(await redis.hlen(KEYS.records)).toBe(4);
  });

  test('an update that loses a race is planned again from the new text', async () => {
    const { a, b } = await start();
    const changes = await a.update('shop', ['user=acme'], async ([text]) => {
      if (text === '') await setRecords(b, { 'user=acme': 'pro' });
      return {
        texts: [`${text} starts_on 15`],
        history: [{ domain: 'shop', descriptor: '', text: `was ${text}` }],
      };
    });
    expect(changes).toEqual([
      { descriptor: 'user=acme', before: 'pro', after: 'pro starts_on 15' },
    ]);
    expect((await b.readHistory(ALL)).entries).toMatchObject([{ text: 'was pro' }]);
  });

  test('the result of a failed call states whether the change was applied', async () => {
    const { redis, a, openIntercepted } = await start();
    const fail = () => Promise.reject(new Error('the connection has ended'));
    await setRecords(
      openIntercepted('XADD', (send) => send().then(fail)),
      { 'user=a': '1' },
    );
    await expect(setRecords(openIntercepted('XADD', fail), { 'user=b': '1' })).rejects.toThrow(
      'may or may not',
    );
    await expect(setRecords(openIntercepted('XREVRANGE', fail), { 'user=c': '1' })).rejects.toThrow(
      /^nothing was changed/,
    );
    await redis.config('SET', 'maxmemory', 1);
    await expect(setRecords(a, { 'user=d': '1' })).rejects.toThrow(/^nothing was changed.*OOM/);
    expect(await listRecords(a)).toEqual({ 'user=a': '1' });
  });

  test('invalid requests are rejected', async () => {
    const { a } = await start();
    const longNote = { domain: 'shop', descriptor: '', text: 'x'.repeat(20_000) };
    for (const attempt of [
      () => setRecords(a, createTable(1001, '1')),
      () => a.update('shop', ['user=a', 'user=a'], () => ({ texts: ['1', '2'], history: [] })),
      () => a.update('shop', ['user=a'], () => ({ texts: ['1'], history: [longNote] })),
      () => a.readPage('shop', '17'),
      () => a.readPage('shop', 'b4096'),
      () => a.readHistory({ ...ALL, pageToken: '+' }),
    ])
      await expect(attempt()).rejects.toMatchObject({ code: 'invalid' });
    expect(await listRecords(a)).toEqual({});
  });
});

describe('imports', () => {
  test('another replica can count and commit an import, which replaces only its domain', {
    tags: 'slow',
  }, async () => {
    const { a, b } = await start();
    await setRecords(a, {
      'user=same': '1',
      'user=changed': '1',
      'user=absent': '1',
      'user=cleared': '1',
    });
    await setRecords(a, { 'user=absent': '1' }, 'other');
    const commit = await stageImport(a, {
      'user=same': '1',
      'user=changed': '2',
      'user=new': '3',
      'user=cleared': '',
    });
    const counts = { added: 1, changed: 1, unchanged: 1, removed: 1 };
    expect(await commit({ isDryRun: true, on: b })).toEqual(counts);
    expect(await commit({ isReplace: true, on: b })).toEqual({ ...counts, removed: 2 });
    expect(await listRecords(a)).toEqual({
      'user=same': '1',
      'user=changed': '2',
      'user=new': '3',
    });
    expect(await listRecords(a, 'other')).toEqual({ 'user=absent': '1' });
    expect((await a.readHistory(ALL)).entries).toHaveLength(1);
    await expect(commit()).rejects.toMatchObject({ code: 'not-found' });
  });

  test('a large import is swapped in, and its pages list each record once on any replica', {
    tags: 'slow',
  }, async () => {
    const { redis, a, b } = await start();
    await setRecords(a, { 'user=acme': BLOCKED });
    await importRecords(a, createTable(1500, 'pro'));
    const first = await a.readPage('', '');
    const second = await b.readPage('', first.next);
    expect([first.records.length + second.records.length, second.next]).toEqual([1501, '']);
    expect(await listRecords(b)).toEqual({ ...createTable(1500, 'pro'), 'user=acme': BLOCKED });
    expect((await redis.keys('*')).sort()).toEqual([
      KEYS.details,
      KEYS.history,
      KEYS.intents[0],
      KEYS.stream,
      KEYS.records,
    ]);
    expect(await redis.hlen(KEYS.details)).toBe(1);
  });

  test('a large import whose rows are evicted midway changes nothing', {
    tags: 'slow',
  }, async () => {
    const { redis, a, openIntercepted } = await start();
    await setRecords(a, { 'user=acme': '1' });
    const evicting = openIntercepted("'HSET', KEYS[6]", (send) =>
      send().then((reply) => redis.del(KEYS.nextRecords).then(() => reply)),
    );
    await expect(importRecords(evicting, createTable(1100, 'pro'))).rejects.toThrow(
      'Redis evicted',
    );
    expect(await listRecords(a)).toEqual({ 'user=acme': '1' });
  });

  test('an import is rejected only if it would undo a write made after it began', async () => {
    const { a, b } = await start();
    const [merge, replace] = [
      await stageImport(a, { 'user=a': '1' }),
      await stageImport(a, { 'user=a': '1' }),
    ];
    await setRecords(b, { 'user=late': '2' });
    await expect(replace({ isReplace: true })).rejects.toThrow(
      "'user=late' was changed during the import",
    );
    await merge();
    expect(await listRecords(b)).toEqual({ 'user=a': '1', 'user=late': '2' });
  });

  test('duplicates, lost rows and the wrong domain are detected', async () => {
    const { a, b } = await start();
    const target = { domain: 'shop', id: await a.beginImport('shop') };
    const rows = (...descriptors: string[]) =>
      descriptors.map((descriptor) => ({ descriptor, text: '1' }));
    expect(await a.addImportRows(target, rows('id', 'b'))).toEqual([]);
    expect(await b.addImportRows(target, rows('c', 'b', 'c'))).toEqual([1, 2]);
    await expect(a.addImportRows({ ...target, domain: 'other' }, [])).rejects.toMatchObject({
      code: 'not-found',
    });
    const describeImport = () => ({ domain: 'shop', descriptor: '', text: '' });
    const options = { isReplace: true, isDryRun: false, rowCount: 3, describe: describeImport };
    await expect(a.commitImport(target, options)).rejects.toThrow(
      "Weir has 2 of the import's 3 rows",
    );
  });

  test('open imports are capped, and end when they are aborted or idle', async () => {
    const { redis, clock, a, b } = await start();
    const ids = await Promise.all(Array.from({ length: IMPORTS_MAX }, () => a.beginImport('shop')));
    const [aborted, shared, idle] = ids.map((id) => ({ domain: 'shop', id })) as ImportTarget[] &
      Record<0 | 1 | 2, ImportTarget>;
    await expect(a.beginImport('shop')).rejects.toThrow('too many open imports');
    await b.abortImport(aborted);
    await expect(a.addImportRows(aborted, [])).rejects.toThrow('not open');
    await a.beginImport('shop');
    await b.addImportRows(shared, []);
    clock.now += IMPORT_IDLE_MS;
    await a.cleanUp();
    expect(await redis.keys('*')).toEqual([]);
    for (const target of [shared, idle])
      await expect(a.addImportRows(target, [])).rejects.toThrow('not open');
  });

  test('an import ends if its replica stops before another has joined it', async () => {
    const { redis, b } = await start();
    const commit = await stageImport(
      createStore({ call: (name, args) => redis.call(name, ...args) }),
      { 'user=a': '1' },
    );
    await expect(commit({ on: b })).rejects.toThrow('not open');
    expect(await redis.keys('*')).toEqual([]);
  });

  test('the lock of a crashed replica delays writes only until it expires', async () => {
    const { redis, clock, a } = await start();
    await redis.set(KEYS.lock, `crashed ${clock.now + LOCK_MS}`);
    await redis.hset(KEYS.nextRecords, 'shop\nuser=half', '1');
    await expect(setRecords(a, { 'user=a': '1' })).rejects.toMatchObject({ code: 'conflict' });
    clock.now += LOCK_MS;
    await setRecords(a, { 'user=a': '1' });
    expect(await redis.exists(KEYS.lock, KEYS.nextRecords)).toBe(0);
  });
});

test('the history is paged newest first, with bounded work per page', {
  tags: 'slow',
}, async () => {
  const { a } = await start();
  const append = (descriptor: string, text: string) =>
    a.appendHistory({ domain: 'shop', descriptor, text });
  await append('user=acme', 'first');
  await Promise.all(Array.from({ length: 2000 }, () => append('user=other', '')));
  await append('user=acme', 'second');
  await append('user=acme', 'third');
  const pages: string[][] = [];
  let pageToken = '';
  do {
    const page = await a.readHistory({
      matches: ({ descriptor }) => descriptor === 'user=acme',
      countMax: 1,
      pageToken,
    });
    pages.push(page.entries.map(({ text }) => text));
    pageToken = page.next;
  } while (pageToken !== '');
  expect(pages).toEqual([['third'], ['second'], ['first']]);
});

describe('recovery', () => {
  test('a few lost writes are restored in place, without a second copy in Redis', {
    tags: 'slow',
  }, async () => {
    const { redis, a, open } = await start();
    await importRecords(a, createTable(1100, 'pro'));
    const revert = await saveRecords(redis);
    await setRecords(a, { 'user=u0': '', 'user=u1': BLOCKED });
    await revert();
    await redis.config('RESETSTAT');
    await a.sync();
    expect(await redis.info('commandstats')).not.toContain('cmdstat_rename');
    expect(await open().read('shop', ['user=u0', 'user=u1', 'user=u2'])).toEqual([
      '',
      BLOCKED,
      'pro',
    ]);

    const revertAgain = await saveRecords(redis);
    await setRecords(a, { 'user=u2': 'team' });
    await revertAgain();
    await a.sync();
    expect(await open().read('shop', ['user=u1', 'user=u2'])).toEqual([BLOCKED, 'team']);
  });

  test('a replica that is further behind than the stream reloads', async () => {
    const { redis, a, b } = await start();
    await setRecords(a, { 'user=a': '1', 'user=b': '1' });
    await b.sync();
    await setRecords(a, { 'user=a': '' });
    await setRecords(a, { 'user=b': '2' });
    await redis.xtrim(KEYS.stream, 'MAXLEN', 1);
    expect(await listRecords(b)).toEqual({ 'user=b': '2' });
    await setRecords(a, { 'user=b': '' });
    await setRecords(a, { 'user=c': '3' });
    await redis.xtrim(KEYS.stream, 'MAXLEN', 1);
    expect(await listRecords(b)).toEqual({ 'user=c': '3' });
  });

  test('a load completes although a burst of changes arrives during it', {
    tags: 'slow',
  }, async () => {
    const { redis, a, open } = await start();
    await setRecords(a, { 'user=u0': 'old' });
    const burst = createTable(500, 'new');
    let scans = 0;
    const loading = open({
      call: async (command, args) => {
        const reply = await redis.call(command, ...args);
        if (command !== 'HSCAN' || args[0] !== KEYS.records || ++scans > 1) return reply;
        for (const [descriptor, text] of Object.entries(burst))
          await setRecords(a, { [descriptor]: text });
        return reply;
      },
    });
    expect(await listRecords(loading)).toEqual(burst);
    expect(scans).toBe(1);
  });

  test('the stream drops old entries, but keeps the position of a replica that is up to date', async () => {
    const { redis, a } = await start();
    // Redis otherwise trims only whole nodes of up to 100 entries.
    await redis.config('SET', 'stream-node-max-entries', 1);
    const findLastId = async () => (await redis.xrevrange(KEYS.stream, '+', '-'))[0]?.[0] ?? '';
    await setRecords(a, { 'user=a': '1' });
    for (let write = 0; write < 10; write += 1) {
      const lastId = await findLastId();
      await redis.xsetid(KEYS.stream, `${Number.parseInt(lastId, 10) + STREAM_RETENTION_MS + 1}-0`);
      await setRecords(a, { 'user=a': lastId });
      expect(await redis.xrange(KEYS.stream, lastId, '+')).toHaveLength(2);
    }
    expect(await redis.xlen(KEYS.stream)).toBe(3);
  });

  test('the stream is freed when writes stop', async () => {
    const { redis, a, b } = await start();
    await redis.config('SET', 'stream-node-max-entries', 1);
    for (const text of ['1', '2', '3']) await setRecords(a, { 'user=a': text });
    await a.cleanUp();
    const entries = await redis.xrange(KEYS.stream, '-', '+');
    expect(entries).toHaveLength(3);
    await redis.del(KEYS.stream);
    for (const [index, [, fields]] of entries.entries())
      await redis.xadd(KEYS.stream, `1000-${index}`, ...fields);
    await a.cleanUp();
    expect([await redis.xlen(KEYS.stream), await listRecords(b)]).toEqual([1, { 'user=a': '3' }]);
  });

  test('a loss that no copy covers is reported until a complete copy turns up', async () => {
    const { redis, clock, a, b } = await start();
    await setRecords(a, { 'user=a': BLOCKED, 'user=b': '2' });
    await redis.hdel(KEYS.records, 'shop\nuser=b');
    await expect(b.sync()).rejects.toThrow('incomplete');
    clock.now += 5000;
    await setRecords(b, { 'user=c': '3' });
    expect(await listRecords(b)).toEqual({ 'user=a': BLOCKED, 'user=c': '3' });
    expect(b.replicator.copy.lost).not.toBeNull();
    await a.sync();
    expect(await listRecords(b)).toEqual({ 'user=a': BLOCKED, 'user=b': '2', 'user=c': '3' });
    expect(b.replicator.copy.lost).toBeNull();
  });

  test('a loss is reported until every domain is imported again, and then replaced by an unrestricted caller', {
    tags: 'slow',
  }, async () => {
    const { redis, clock, open, a, b } = await start();
    await setRecords(a, { 'user=a': '1', 'user=b': '2' });
    await setRecords(a, { 'user=a': '1' }, 'blog');
    await redis.hdel(KEYS.records, 'shop\nuser=b');
    await expect(b.sync()).rejects.toThrow('incomplete');
    clock.now += 5000;
    const isLostAfter = async (domain: string, options: object): Promise<boolean> => {
      await (await stageImport(b, { 'user=a': '1' }, domain))(options);
      const observer = open();
      await observer.sync();
      return observer.replicator.copy.lost !== null;
    };
    expect(await isLostAfter('blog', { isReplace: true })).toBe(true);
    expect(await isLostAfter('shop', { isReplace: false })).toBe(true);
    expect(await isLostAfter('shop', { isReplace: true, isRestricted: true })).toBe(true);
    expect(await isLostAfter('shop', { isReplace: true })).toBe(false);
  });

  test('a removed record stays removed on a replica where it had won against a concurrent write', async () => {
    const { redis, clock, open, a: stale, b: remover } = await start();
    const merger = open();
    await setRecords(stale, { 'user=a': 'earlier' });
    await merger.sync();
    await redis.flushall();
    clock.now += 1000;
    await setRecords(remover, { 'user=a': 'removed' });
    const revert = await saveRecords(redis);
    await setRecords(merger, { 'user=b': '1' });
    await revert();
    await setRecords(remover, { 'user=a': '' });
    await stale.sync();
    expect(await merger.read('shop', ['user=a'])).not.toEqual(['removed']);
  });

  test('writes of more processes than a version vector holds are all kept', {
    tags: 'slow',
  }, async () => {
    const { redis, clock, a, open } = await start();
    await setRecords(a, { 'user=old': '1' });
    const table = createTable(520, 'pro');
    const current = open();
    for (const descriptor of Object.keys(table)) {
      await setRecords(current, { [descriptor]: 'pro' });
      current.replicator.writer.rename();
    }
    await setRecords(current, { 'user=old': '' });
    await redis.flushall();
    clock.now += 1000;
    await setRecords(a, { 'user=new': '1' });
    expect(await listRecords(current)).toEqual({ ...table, 'user=new': '1' });
    expect(Object.keys(current.replicator.copy.vector).length).toBeLessThan(520);
  });
});
