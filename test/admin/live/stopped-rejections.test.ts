/** What a stopping replica keeps in a real Redis, and what a search then finds. */
import { readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { buildRejectionQuery } from '../../../src/admin/live/rejection-table.ts';
import {
  StoppedRejections,
  type StoppedRejectionsOptions,
} from '../../../src/admin/live/stopped-rejections.ts';
import { type KeptRow, mergeKeptRejections } from '../../../src/admin/replica/kept-rejections.ts';
import type { RejectionQuery } from '../../../src/admin/replica/rejections.ts';
import { startRedis } from '../../support/redis/redis-server.ts';

const DAY_MS = 86_400_000;
const NOW = Date.now();
const ANN = { key: 'user', value: 'ann' };
const ACME = { key: 'customer', value: 'acme' };
const byValue = (value: string, domain = 'shop') =>
  buildRejectionQuery(domain, [{ key: '', value }]);
const buildRow = (more: Partial<KeptRow> = {}): KeptRow => ({
  domain: 'shop',
  entries: [ANN],
  rule: 'user',
  name: 'users',
  displayName: 'users',
  allows: '1/second',
  cause: 'limit',
  isShadow: false,
  requests: 2,
  firstMs: NOW - 9,
  lastMs: NOW,
  rank: NOW,
  ...more,
});

const resources = new AsyncDisposableStack();
let client: Redis;
let fleets = 0;
beforeAll(async () => {
  const { port } = resources.use(await startRedis());
  client = resources.adopt(new Redis(port, '127.0.0.1'), (redis) => redis.disconnect());
});
afterAll(() => resources.disposeAsync());

function createFleet() {
  const key = `${++fleets}:weir:overrides`;
  const call = (command: string, args: readonly (string | number)[]) =>
    client.call(command, ...args);
  const redis = { call };
  const start = (id: string, more: Partial<StoppedRejectionsOptions> = {}) => {
    const fleet = { signature: 'aa', includes: (signature = '') => signature === 'aa' };
    const options = { key, redis, id, fleet, isHashed: false, wallNow: () => NOW };
    return new StoppedRejections({ ...options, ...more });
  };
  const reader = start('reader');
  return {
    start,
    key: `${key}:rejections{${key}}`,
    /** The write may outlast the wait for it on a busy machine, and later calls queue behind it. */
    stop: (id: string, rows = [buildRow()], more: Partial<StoppedRejectionsOptions> = {}) =>
      start(id, more).save({ rows, droppedMs: 0 }, redis),
    async find(query: RejectionQuery = byValue('ann'), answered: string[] = [], by = reader) {
      await expect.poll(() => by.refresh()).toBeNull();
      const found = by.find(query, new Set(answered));
      const rows = [...found.rows.values()].flat();
      return { ...found, rows, requests: rows.reduce((sum, row) => sum + row.requests, 0) };
    },
  };
}

test('each stopped replica counts once, unless it has answered or is of another fleet', async () => {
  const { stop, find, key } = createFleet();
  await stop('a');
  expect((await find()).requests).toBe(2);
  await stop('b');
  await stop('idle', []);
  await stop('other', [buildRow()], { fleet: { signature: 'bb', includes: () => true } });
  expect(await find()).toMatchObject({ requests: 4, droppedMs: 0, sharedMs: 0 });
  expect((await find(byValue('ann'), ['a'])).requests).toBe(2);
  expect(await client.xlen(key)).toBe(3);
  expect(await client.ttl(key)).toBeGreaterThan(86_000);
  await client.del(key);
  expect((await find()).requests).toBe(0);
});

test("a search sees only its domains, and a customer's additional row counts once", async () => {
  const { stop, find } = createFleet();
  const blog = buildRow({ domain: 'blog', hasOthers: true });
  await stop('a', [buildRow(), buildRow({ customer: ACME }), blog]);
  expect(await find()).toMatchObject({ requests: 2, sharedMs: 0 });
  expect((await find(buildRejectionQuery('shop', [ANN]))).requests).toBe(2);
  expect((await find(buildRejectionQuery('shop', [ACME]))).requests).toBe(2);
  expect((await find(byValue('acme'))).rows).toMatchObject([{ entries: [ANN], client: [ACME] }]);
  expect(await find(byValue('ann', ''))).toMatchObject({ requests: 4, sharedMs: NOW });
  const restricted = await find({ ...byValue('ann', ''), domains: ['shop'] });
  expect(restricted).toMatchObject({ rows: [{ domain: 'shop' }], sharedMs: 0 });
});

test('a row expires a day after its last rejection, and so does its entry', async () => {
  const { stop, find, start, key } = createFleet();
  await client.xadd(key, `${NOW - 2 * DAY_MS}-0`, 'rejections', '{}');
  await stop('a');
  expect(await client.xlen(key)).toBe(1);
  const later = start('later', { wallNow: () => NOW + DAY_MS });
  expect(await find(byValue('ann'), [], later)).toMatchObject({ requests: 0, droppedMs: 0 });
});

test('beyond 32 stopped replicas, old and new readers admit the same gap', async () => {
  const { stop, find, start } = createFleet();
  for (let n = 0; n < 32; n++) await stop(`r${n}`);
  expect(await find()).toMatchObject({ requests: 64, droppedMs: 0 });
  await stop('last');
  const found = await find();
  expect([found.requests, found.droppedMs > 0]).toEqual([64, true]);
  expect(await find(byValue('ann'), [], start('new'))).toEqual(found);
});

test('a small Redis keeps fewer entries, and a full one none', async () => {
  const { stop, key } = createFleet();
  try {
    await client.config('SET', 'maxmemory', 6_000_000);
    for (const id of ['a', 'b', 'c']) await stop(id);
    expect(await client.xlen(key)).toBe(2);
    await client.del(key);
    await client.config('SET', 'maxmemory', 1);
    expect(await stop('d')).not.toBeNull();
    expect(await client.exists(key)).toBe(0);
  } finally {
    await client.config('SET', 'maxmemory', 0);
  }
});

test('long rows stay within 64 KB, and the rest are a gap', async () => {
  const { stop, find, key } = createFleet();
  await stop('a', Array(250).fill(buildRow({ rule: 'é'.repeat(500), requests: 1 })));
  const [[, [, text = '']] = ['', []]] = await client.xrange(key, '-', '+');
  expect(Buffer.byteLength(text)).toBeLessThanOrEqual(65_536);
  expect(await find()).toMatchObject({ requests: JSON.parse(text).rows.length, droppedMs: NOW });
});

const withRow = (more: object) =>
  JSON.stringify({
    id: 'x',
    signature: 'aa',
    isHashed: false,
    droppedMs: 0,
    rows: [{ ...buildRow(), ...more }],
  });

test.each([
  ['is no JSON', '{'],
  ['is null', 'null'],
  ['lacks its rows', '{"id":"x","signature":"aa","droppedMs":0}'],
  ['has no entries', withRow({ entries: null })],
  ['has a count that is text', withRow({ requests: '2' })],
  ['has a time beyond any date', withRow({ firstMs: 1e300 })],
  ['is too long', withRow({ rule: 'x'.repeat(200_000) })],
  ['has hashed values, unlike this replica', withRow({}).replace('false', 'true')],
])('an entry that %s is a gap, and hides no other', async (_, text) => {
  const { stop, find, key } = createFleet();
  await client.xadd(key, '*', 'rejections', text);
  await stop('a');
  const { requests, droppedMs } = await find();
  expect([requests, droppedMs > 0]).toEqual([2, true]);
});

test('the rows of workers add up, and the lowest ranks and shadow mode make room', () => {
  const others = Array.from({ length: 250 }, (_, n) =>
    buildRow({ name: `n${n}`, rank: n, lastMs: 1000 + n }),
  );
  const { rows, droppedMs } = mergeKeptRejections([
    { rows: [buildRow(), buildRow({ isShadow: true, lastMs: 9 })], droppedMs: 0 },
    { rows: [...others, buildRow({ firstMs: 5 })], droppedMs: 7 },
  ]);
  expect([rows.length, droppedMs]).toEqual([250, 1000]);
  expect(rows[0]).toMatchObject({ name: 'users', requests: 4, firstMs: 5 });
});

test('the entry that 0.18.0 stored still opens', async () => {
  const { find, start, key } = createFleet();
  const text = readFileSync(new URL('stored-rejections.json', import.meta.url), 'utf8');
  await client.xadd(key, '*', 'rejections', text, 'trimmed', '0');
  const fleet = { signature: '', includes: () => true };
  const reader = start('new', { fleet, wallNow: () => JSON.parse(text).rows[0].lastMs });
  expect((await find(byValue('ann'), [], reader)).rows).toMatchObject([
    { entries: [ANN], name: 'per-user', allows: '1/year', cause: 'limit', requests: 2 },
  ]);
  expect((await find(byValue('acme'), [], reader)).rows).toMatchObject([{ client: [ACME] }]);
});
