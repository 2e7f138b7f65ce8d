import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { buildLimits, startRecorder } from './recorders.ts';

async function startStore() {
  const { port } = await startOwnRedis();
  const { redis } = connect(port);
  const countCalls = async (work: () => Promise<unknown>): Promise<number> => {
    await redis.config('RESETSTAT');
    await work();
    return Number(/cmdstat_eval:calls=(\d+)/.exec(await redis.info('commandstats'))?.[1]);
  };
  return { port, redis, countCalls };
}

const buildListeners = (count: number, requests: number): string[] =>
  Array.from({ length: count }, (_, n) => buildLimits(`listener-${n}`, requests));

test('an edit of 60 domains is recorded once for each, and a new pod knows all of them', async () => {
  const { port } = await startStore();
  const pair = await Promise.all([1, 2].map(() => startRecorder(port, buildListeners(60, 9000))));
  await Promise.all(pair.map(({ load }) => load(buildListeners(60, 1))));
  const pod = await startRecorder(port, buildListeners(60, 1));
  const expected = Array.from(
    { length: 60 },
    (_, n) => `listener-${n} went from 9000/day to 1/day`,
  );
  for (const { listChanges } of [...pair, pod])
    expect(listChanges().sort()).toEqual(expected.toSorted());
  expect([...pair, pod].flatMap(({ recorded }) => recorded)).toHaveLength(60);
});

test('deployments with one domain in common invent no edit when they restart', async () => {
  const { port } = await startStore();
  for (const own of ['shop', 'search', 'shop', 'search']) {
    const pod = await startRecorder(port, [buildLimits(own, 1), buildLimits('common', 1)]);
    expect([pod.recorded, pod.lines, pod.listChanges()]).toEqual([[], [], []]);
  }
});

test('a domain that one deployment removes is no edit of another', async () => {
  const { port } = await startStore();
  const files = [buildLimits('common', 1)];
  const [leaving, staying] = [await startRecorder(port, files), await startRecorder(port, files)];
  await leaving.load([]);
  await staying.recorder.sync();
  expect(leaving.listChanges()).toEqual(['common went from 1/day to no limit']);
  for (const { recorded, listChanges } of [staying, await startRecorder(port, files)])
    expect([recorded, listChanges()]).toEqual([[], []]);
});

test('an old pod neither undoes a rollout nor takes its edit for its own', async () => {
  const { port } = await startStore();
  const old = await startRecorder(port, [buildLimits('shop', 9)]);
  const first = await startRecorder(port, [buildLimits('shop', 3)]);
  await old.recorder.sync();
  const next = await startRecorder(port, [buildLimits('shop', 2)]);
  expect(old.listChanges()).toEqual([]);
  expect(first.listChanges()).toEqual(['shop went from 9/day to 3/day']);
  expect(next.recorded[0]?.diff).toEqual([expect.stringContaining('2/day (was 3/day)')]);
});

test('edits of a large file leave one copy, and evict no counter from a small Redis', async () => {
  const { port, redis } = await startStore();
  await redis.config('SET', 'maxmemory', '8mb', 'maxmemory-policy', 'volatile-ttl');
  await redis.set('counter', 10, 'EX', 86_400);
  const keys = Array.from({ length: 20_012 }, (_, n) =>
    createHash('md5').update(`${n}`).digest('hex'),
  );
  const build = (edits: number) => [
    buildLimits(
      'shop',
      5,
      `, { key: api_key, values: [k${keys.slice(0, 20_000 + edits).join(', k')}] }`,
    ),
  ];
  const { load } = await startRecorder(port, build(0));
  for (let edits = 1; edits <= 12; edits += 1) await load(build(edits));
  expect(await redis.get('counter')).toBe('10');
  expect(await redis.keys('weir:limits*')).toHaveLength(2);
});

test('an idle replica sends as many commands for 200 domains as for one, and restores lost records', async () => {
  const { port, redis, countCalls } = await startStore();
  const one = await startRecorder(port, [buildLimits('shop', 5)]);
  const many = await startRecorder(port, buildListeners(200, 5));
  await many.load(buildListeners(200, 4));
  expect(await countCalls(() => many.recorder.sync())).toBe(
    await countCalls(() => one.recorder.sync()),
  );
  await redis.flushall();
  await many.recorder.sync();
  const pod = await startRecorder(port, buildListeners(200, 4));
  expect(pod.listChanges()).toHaveLength(200);
  expect(await redis.keys('weir:limits:copy:*')).toHaveLength(200);
});

test('each sync renews the next domain', async () => {
  const { port, redis } = await startStore();
  const { recorder } = await startRecorder(port, buildListeners(3, 5));
  const keys = await redis.keys('weir:limits*');
  for (const key of keys) await redis.expire(key, 600);
  for (let syncs = 0; syncs < 3; syncs += 1) await recorder.sync();
  const ttls = await Promise.all(keys.map((key) => redis.ttl(key)));
  expect(ttls.filter((ttl) => ttl > 600)).toHaveLength(6);
});

test('a pod that hashes values replaces the readable copy, and records a rollout without a diff', async () => {
  const { port, redis } = await startStore();
  await startRecorder(port, [buildLimits('shop', 5)]);
  await startRecorder(port, [buildLimits('shop', 5)], false);
  const [copy = ''] = await redis.keys('weir:limits:copy:*');
  expect(await redis.get(copy)).toMatch(/^[\da-f]{24}$/);
  const { recorded } = await startRecorder(port, [buildLimits('shop', 4)], false);
  expect(recorded).toMatchObject([{ after: expect.stringContaining('not available'), diff: [] }]);
});

test('a damaged record is replaced', async () => {
  const { port, redis } = await startStore();
  const { load, listChanges } = await startRecorder(port, [buildLimits('shop', 5)]);
  for (const key of await redis.keys('weir:limits*')) await redis.set(key, '{"edits":');
  await load([buildLimits('shop', 4)]);
  const pod = await startRecorder(port, [buildLimits('shop', 4)]);
  for (const changes of [listChanges(), pod.listChanges()])
    expect(changes).toEqual(['shop went from 5/day to 4/day']);
});

test('an edit that a failover has lost is restored, so the next pod invents none', async () => {
  const { port, redis } = await startStore();
  const { recorder, load, listChanges } = await startRecorder(port, [buildLimits('shop', 5)]);
  const keys = await redis.keys('weir:limits*');
  const earlier = await redis.mget(keys);
  await load([buildLimits('shop', 4)]);
  await redis.mset(keys.flatMap((key, n) => [key, earlier[n] as string]));
  await recorder.sync();
  const pod = await startRecorder(port, [buildLimits('shop', 4)]);
  for (const changes of [listChanges(), pod.listChanges()])
    expect(changes).toEqual(['shop went from 5/day to 4/day']);
  expect(pod.recorded).toEqual([]);
});

test('an edit reaches the history although the reply to its write was lost', async () => {
  const { port } = await startStore();
  const { recorder, load, recorded, connection } = await startRecorder(port, [
    buildLimits('shop', 5),
  ]);
  const call = connection.call.bind(connection);
  connection.call = async (command, args) => {
    const reply = await call(command, args);
    if (!String(args[0]).includes('sha1hex')) return reply;
    connection.call = call;
    throw new Error('the connection was closed');
  };
  await load([buildLimits('shop', 4)]);
  await recorder.sync();
  expect(recorded).toHaveLength(1);
});
