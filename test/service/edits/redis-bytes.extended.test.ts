/**
 * Nothing that operators do repeatedly may accumulate in Redis, where it would evict counters.
 * A cheaper test is test/service/edits/edit-recorder.test.ts.
 */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { buildLimits, startRecorder } from './recorders.ts';

/** What a stopped process leaves behind expires within this time. */
const TRANSIENT_SECONDS = 600;
/** A key that has expired since it was listed has the TTL -2. */
const NO_TTL = -1;

test('Redis holds as much after 1,000 edits, 100 restarts and 100 ended overrides as after 10 of each', async () => {
  const { port } = await startOwnRedis();
  const { redis } = connect(port);
  let requests = 1000;
  const build = () => buildLimits('shop', requests);
  const start = () => startAdminReplica({ files: { 'shop.yaml': build() }, redisPort: port });
  const operate = async (edits: number, restarts: number) => {
    const editor = await startRecorder(port, [build()]);
    for (let edit = 0; edit < edits; edit += 1) {
      requests += 1;
      await editor.load([build()]);
    }
    editor.stop();
    for (let restart = 0; restart < restarts; restart += 1) {
      const { weir, check, stop } = await start();
      expect(await check('user', 'ann')).toBe(200);
      const target =
        restart % 2 ? ['shop', `user=u${requests}-${restart}`] : ['*', `*=u${requests}-${restart}`];
      expect(
        (await weir('override', 'set', ...target, '--limit', '0', '--reason', 'test'))[0],
      ).toBe(0);
      expect((await weir('override', 'clear', ...target, '--reason', 'test'))[0]).toBe(0);
      await stop();
    }
  };
  const measure = async (): Promise<Record<string, number>> => {
    const sizes: Record<string, number> = {};
    for (const key of await redis.keys('*')) {
      const ttl = await redis.ttl(key);
      if ((ttl !== NO_TTL && ttl <= TRANSIENT_SECONDS) || key.includes('-history')) continue;
      sizes[key] = (await redis.memory('USAGE', key, 'SAMPLES', 0)) ?? 0;
    }
    return sizes;
  };
  const sum = (sizes: Record<string, number>) => Object.values(sizes).reduce((a, b) => a + b);
  await operate(10, 10);
  const early = await measure();
  await operate(990, 90);
  const late = await measure();
  expect(Object.keys(late).sort()).toEqual(Object.keys(early).sort());
  // The overrides' version vector grows until it lists 32 processes.
  expect(sum(late) - sum(early), JSON.stringify({ early, late })).toBeLessThan(1500);
});

test('edits of a large file leave one copy, and evict no counter from a small Redis', async () => {
  const { port } = await startOwnRedis();
  const { redis } = connect(port);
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
