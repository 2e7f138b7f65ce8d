/** Replicas on a simulated clock, which share their histories through Redis. */
import { readFileSync } from 'node:fs';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { judgeLimit } from '../../../src/admin/judge/judge.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { addCount, countAbove } from '../../../src/core/counting/count-histogram.ts';
import {
  createCounts,
  DAY_MS,
  HOUR_MS,
  type LimitHistory,
  MINUTE_MS,
  sumMinutes,
} from '../../../src/core/counting/limit-history.ts';
import type { RedisCaller } from '../../../src/customers/store/redis-layout.ts';
import { TrafficRecorder } from '../../../src/limiter/traffic-recorder.ts';
import { openSharedRedis } from '../../../src/service/stores/shared-redis.ts';
import { readSettings } from '../../../src/settings/read-settings.ts';
import type { RedisSettings, Settings } from '../../../src/settings/settings.ts';
import { createWorld } from '../../limiter/world.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { MemoryRedis, NOW, refuse, times, toCounts } from '../problems/fixtures.ts';

const USER = { domain: 'd', rule: 'user' };
const SIZE = { requests: 6, capacity: 6, windowMs: MINUTE_MS };

async function startFleet() {
  const env = { REDIS_URL: `127.0.0.1:${(await startOwnRedis()).port}` };
  const { settings } = readSettings(env) as { settings: Settings };
  const { key, redis } = openSharedRedis(settings.redis as RedisSettings, settings);
  onTestFinished(() => redis.close());
  return createFleet(redis, key);
}

function createFleet<Redis extends RedisCaller>(redis: Redis, key = 'k') {
  const fleet = { now: Date.UTC(2026, 2, 10), calls: 0 };
  const call: RedisCaller['call'] = (command, args) => {
    fleet.calls += 1;
    return redis.call(command, args);
  };
  const start = () => {
    const traffic = new TrafficHistory({ wallNow: () => fleet.now });
    traffic.share(new HistoryStore({ key, redis: { call }, keyPrefix: '', hashValue: null }));
    const add = (allowed: number, rejected = 0, rule = 'user') => {
      const counts = { ...createCounts(), allowed, rejected };
      const recorded = { domain: 'd', rule, window: 'm', counts, histogram: [0, allowed] };
      traffic.add([recorded], fleet.now);
    };
    const read = async () => (await traffic.read([USER])).limits[0]?.history as LimitHistory;
    const countAllowed = async () => sumMinutes(await read(), 0).allowed;
    return { traffic, add, read, countAllowed };
  };
  return { fleet, redis, start };
}

test.each([0, 1, 7, 8, 9, 10, 16, 100, 4096, 2 ** 31, 2 ** 33, 1e15])(
  'a histogram predicts a limit of %i',
  (limit) => {
    const histogram: number[] = [];
    const step = Math.max(1, Math.floor(limit / 1000));
    for (let n = 1; n <= 3000; n++) addCount(histogram, n * step, 1);
    const expected = Math.max(0, 3000 - limit / step);
    expect(Math.abs(countAbove(histogram, limit) - expected)).toBeLessThan(1.5);
    expect(countAbove(histogram, -1)).toBeCloseTo(3000);
  },
);

test('concurrent replicas lose no count, and a new replica reads their sum', {
  tags: 'slow',
}, async () => {
  const { start } = await startFleet();
  const replicas = Array.from({ length: 8 }, start);
  for (const { add } of replicas) add(10, 3);
  for (let round = 0; round < 3; round++)
    await Promise.all(replicas.map(({ traffic }) => traffic.sync()));
  expect(await start().countAllowed()).toBe(80);
  expect(await replicas[0]?.countAllowed()).toBe(80);
});

test('a calm limit is written once a minute whatever its traffic, and an idle one never', async () => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  const countCalls = async (requests: number): Promise<number> => {
    fleet.calls = 0;
    for (let poll = 0; poll < 12; poll++, fleet.now += 5000) {
      if (requests > 0) add(requests);
      await traffic.sync();
    }
    return fleet.calls;
  };
  await countCalls(1);
  const calls = [await countCalls(1), await countCalls(1e6), await countCalls(0)];
  expect([...calls, await countCalls(0)]).toEqual([2, 2, 2, 0]);
});

test.each([
  ['1% of its requests', { allowed: 990, rejected: 10 }, 1],
  ['a tenth', { allowed: 90, rejected: 10 }, 1],
  ['a fifth', { allowed: 80, rejected: 20 }, 12],
  ['a fifth of few requests', { allowed: 4, rejected: 1 }, 12],
])('a limit that rejects %s is exchanged as often as it may harm', async (_, each, writes) => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  for (let poll = 0; poll < 24; poll++, fleet.now += 5000) {
    if (poll === 12) fleet.calls = 0;
    add(each.allowed, each.rejected);
    await traffic.sync();
  }
  expect(fleet.calls).toBe(2 * writes);
});

test.each([
  [{ rejected: 2 }, false],
  [{ rejected: 3 }, true],
  [{ rejected: 1, newlyRejected: 1 }, true],
  [{ rejected: 1, blocked: 1 }, true],
  [{ rejected: 1, newlyRejected: 1, allowed: 9 }, false],
])('whether %j is written before the minute ends', async (rejections, isWritten) => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  add(1);
  await traffic.sync();
  const counts = { ...createCounts(), ...rejections };
  traffic.add([{ ...USER, window: 'm', counts, histogram: [] }], fleet.now);
  await traffic.sync();
  expect(sumMinutes(await start().read(), 0).rejected > 0).toBe(isWritten);
});

test("a replica that rejects nothing follows the fleet's rejections until they are old", async () => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const [rejecting, calm] = [start(), start()];
  rejecting.add(0, 10);
  await rejecting.traffic.sync();
  calm.add(1);
  const countCalls = async (laterMs: number): Promise<number> => {
    [fleet.now, fleet.calls] = [fleet.now + laterMs, 0];
    await calm.traffic.sync();
    return fleet.calls;
  };
  const calls = [await countCalls(0), await countCalls(5000), await countCalls(15 * MINUTE_MS)];
  expect([...calls, await countCalls(MINUTE_MS)]).toEqual([2, 1, 1, 0]);
});

test('the history keeps 24 hours and the busiest hour of 7 earlier days', {
  tags: 'slow',
}, async () => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const { traffic, add, read } = start();
  for (let hour = 0; hour < 240; hour++, fleet.now += HOUR_MS) {
    add(hour % 24 === 14 ? 900 : 5);
    await traffic.sync();
  }
  const { hours, minutes } = await read();
  const earlier = hours.filter(({ startMs }) => startMs < fleet.now - DAY_MS);
  expect(earlier.map(({ requests }) => requests)).toEqual(Array.from({ length: 7 }, () => 900));
  expect([hours.length, minutes.length]).toEqual([31, 1]);
});

test('counts wait while Redis rejects writes, and a replica restores what Redis has lost', async () => {
  const { redis, start } = await startFleet();
  const { traffic, add } = start();
  add(5, 10);
  await traffic.sync();
  await redis.call('CONFIG', ['SET', 'min-replicas-to-write', '1']);
  add(7, 1);
  await traffic.sync();
  expect(traffic.error).toContain('NOREPLICAS');
  await redis.call('CONFIG', ['SET', 'min-replicas-to-write', '0']);
  await redis.call('FLUSHALL', []);
  await traffic.sync();
  expect([traffic.error, await start().countAllowed()]).toEqual([null, 12]);
  add(3, 1);
  await redis.call('FLUSHALL', []);
  await traffic.sync();
  expect([traffic.error, await start().countAllowed()]).toEqual([null, 15]);
});

test('a history can be read after Redis has evicted the index', async () => {
  const { redis, start } = await startFleet();
  const { traffic, add } = start();
  add(5);
  await traffic.sync();
  await redis.call('DEL', (await redis.call('KEYS', ['weir:traffic:index*'])) as string[]);
  expect(await start().countAllowed()).toBe(5);
});

test.each([{ limits: 5 }, { minutes: [{ startMs: 0 }, null], hours: [] }, { minutes: [] }])(
  'keys that contain %j start over',
  async (value) => {
    const { redis, start } = createFleet(new MemoryRedis());
    const [first, second] = [start(), start()];
    first.add(5);
    await first.traffic.sync();
    const text = `1 ${deflateRawSync(JSON.stringify(value)).toString('base64')}`;
    for (const key of redis.values.keys()) redis.values.set(key, text);
    expect((await second.traffic.read([USER])).limits).toEqual([]);
    second.add(7);
    await second.traffic.sync();
    expect([second.traffic.error, await start().countAllowed()]).toEqual([null, 7]);
  },
);

test.each([
  { sinceMs: 0, seenMs: Date.UTC(2026, 2, 10), text: '' },
  { sinceMs: 0, seenMs: Date.UTC(2026, 2, 10), text: '', size: SIZE, before: {} },
  { sinceMs: 0, seenMs: Date.UTC(2027, 2, 10), text: '', size: SIZE },
])('a stored largest size of %j is replaced', async (damaged) => {
  const { fleet, redis, start } = createFleet(new MemoryRedis());
  const [first, second] = [start(), start()];
  first.add(5);
  await first.traffic.sync();
  const value = { ...(await first.read()), largest: damaged };
  const text = `1 ${deflateRawSync(JSON.stringify(value)).toString('base64')}`;
  for (const key of redis.values.keys())
    if (!`${key}`.includes('index')) redis.values.set(key, text);
  const largest = { size: SIZE, text: '6/minute', sinceMs: fleet.now, seenMs: fleet.now };
  const counts = { ...createCounts(), allowed: 7 };
  second.traffic.add([{ ...USER, window: 'm', counts, histogram: [], largest }], fleet.now);
  await second.traffic.sync();
  expect([second.traffic.error, await second.countAllowed()]).toEqual([null, 12]);
  expect((await second.read()).largest).toEqual(largest);
});

test('a small Redis holds few histories, and the others stay in memory', {
  tags: 'slow',
}, async () => {
  const { redis, start } = await startFleet();
  await redis.call('CONFIG', ['SET', 'maxmemory', '8000000']);
  // On a busy machine, a sync would otherwise stop waiting before its last exchange.
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const { traffic, add } = start();
  for (let n = 0; n < 45; n++) add(1, 0, `calm${n}`);
  await traffic.sync();
  for (let n = 0; n < 45; n++) add(1, 3, `rejecting${n}`);
  for (let round = 0; round < 3; round++) await traffic.sync();
  const { limits, isFull } = await traffic.read(traffic.listLimits().values());
  const shared = limits.filter(({ isShared }) => isShared);
  expect([limits.length, shared.length, isFull]).toEqual([90, 40, true]);
  expect(shared.filter(({ rule }) => rule.startsWith('rejecting'))).toHaveLength(8);
  expect(await redis.call('DBSIZE', [])).toBe(41);
});

test.each([
  ['a calm limit', 0, DAY_MS, false],
  ['a limit that rejects', 1, DAY_MS, true],
  ['a calm limit, once the others have expired', 0, 9 * DAY_MS, true],
  ['a calm limit, just before that', 0, 9 * DAY_MS - 1, false],
])('whether %s gets a place after 4 of 5 are taken', async (_, rejected, laterMs, isShared) => {
  const { fleet, redis, start } = createFleet(Object.assign(new MemoryRedis(), { maxmemory: 1e6 }));
  const [first, second, sinceMs] = [start(), start(), fleet.now];
  for (const rule of 'abcd') first.add(1, 0, rule);
  await first.traffic.sync();
  fleet.now += laterMs - MINUTE_MS;
  second.add(1);
  fleet.now += MINUTE_MS;
  second.add(1, rejected);
  await second.traffic.sync();
  const read = () => start().traffic.read([USER]);
  expect(await read()).toMatchObject({
    limits: { length: Number(isShared) },
    isFull: !isShared,
    sinceMs,
  });
  second.add(1, 1);
  fleet.now += MINUTE_MS;
  await second.traffic.sync();
  expect(redis.values.size, 'a limit without a place waits for an hour').toBe(isShared ? 6 : 5);
  fleet.now += DAY_MS - MINUTE_MS;
  expect((await read()).isFull).toBe(false);
});

test('a sync exchanges the 100 limits that have waited longest, and then keeps few copies', {
  tags: 'slow',
}, async () => {
  const { fleet, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  const names = times(101, (n) => ({ domain: 'd', rule: `r${n}` }));
  const sync = async () => {
    for (const { rule } of names) add(1, rule === 'r1' ? 1 : 0, rule);
    await traffic.sync();
    fleet.now += MINUTE_MS;
    return (await start().traffic.read(names)).limits.length;
  };
  expect([await sync(), await sync()]).toEqual([100, 101]);
  expect(['r0', 'r1'].filter((rule) => traffic.find('d', rule))).toEqual(['r1']);
});

test('a replica tracks 1,000 calm limits and as many that reject, and then forgets idle ones sooner', async () => {
  const clock = { now: NOW };
  const traffic = new TrafficHistory({ wallNow: () => clock.now });
  const counts = (rejected: number) => toCounts({ allowed: 1, rejected, clients: 0 });
  const track = async (limits: number, rejected: number, laterMs = 0) => {
    const common = { domain: `d${rejected}`, window: 'm', counts: counts(rejected), histogram: [] };
    traffic.add(
      times(limits, (n) => ({ ...common, rule: `r${n}` })),
      clock.now,
    );
    clock.now += laterMs;
    await traffic.sync();
    return traffic.listLimits().size;
  };
  expect([await track(1, 0, 8 * DAY_MS), await track(0, 0, 1)]).toEqual([1, 0]);
  expect([await track(1001, 0, HOUR_MS), await track(0, 0, 1)]).toEqual([1000, 0]);
  expect(await track(2001, 1)).toBe(2000);
  const reading = { limits: [], sinceMs: NOW, error: null, isFull: true };
  expect([await traffic.read([USER]), traffic.error]).toEqual([reading, null]);
});

test("a minute has the chance of a rejection, without an operator's", () => {
  const traffic = new TrafficHistory({ wallNow: () => NOW });
  const counts = toCounts({ allowed: 6, rejected: 4, deliberate: 1 });
  traffic.add(times(2, { ...USER, window: 'm', counts, histogram: [] }), NOW);
  expect(traffic.find('d', 'user')?.minutes).toMatchObject([{ readings: 2, rejectedPercents: 60 }]);
});

test('a shutdown writes the current minute of every limit, even during a sync and after conflicts', {
  tags: 'slow',
}, async () => {
  const { fleet, redis, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  const names = times(250, (n) => ({ domain: 'd', rule: `r${n}` }));
  for (const { rule } of names) add(1, 0, rule);
  await traffic.sync();
  for (const { rule } of names) add(1, 0, rule);
  const [key, text] = [...redis.values].at(-1) as [string, string];
  let conflicts = 0;
  const syncing = traffic.sync();
  const flushing = traffic.flush();
  const call = redis.call.bind(redis);
  redis.call = (command, args) => {
    const isWriteOfKey = args[2] === key && args[3] !== undefined;
    if (isWriteOfKey && conflicts < 7) redis.values.set(key, `${++conflicts}0${text}`);
    return call(command, args);
  };
  await Promise.all([syncing, flushing]);
  const { limits } = await start().traffic.read(names);
  const saved = limits.map(({ history }) => sumMinutes(history, 0).allowed);
  expect([saved, conflicts]).toEqual([times(250, 2), 7]);
  [redis.onCall, fleet.calls] = [refuse, 0];
  for (const { rule } of names) add(1, 0, rule);
  await traffic.flush();
  expect(fleet.calls, 'in an outage, each of 16 writers gives up after 3 attempts').toBe(16 * 3);
});

test.each([
  { roundTripMs: 10, saved: 700 },
  { roundTripMs: 400, saved: 48 },
])(
  'a shutdown saves $saved of 700 histories in time if a round trip takes $roundTripMs ms',
  { tags: 'slow' },
  async ({ roundTripMs, saved }) => {
    const { redis, start } = createFleet(new MemoryRedis());
    const { traffic, add } = start();
    const names = times(700, (n) => ({ domain: 'd', rule: `r${n}` }));
    for (const { rule } of names) add(1, 0, rule);
    while (redis.values.size <= names.length) await traffic.sync();
    for (const { rule } of names) add(1, Number(rule === 'r699'), rule);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    redis.onCall = () => new Promise((resolve) => setTimeout(resolve, roundTripMs));
    const onFlushed = vi.fn();
    void traffic.flush().then(onFlushed);
    await vi.advanceTimersByTimeAsync(3000);
    expect(onFlushed).toHaveBeenCalled();
    vi.useRealTimers();
    redis.onCall = () => undefined;
    const { limits } = await start().traffic.read(names);
    const whole = limits.filter(({ history }) => sumMinutes(history, 0).allowed === 2);
    expect([whole.length, whole.at(-1)?.rule]).toEqual([saved, 'r699']);
  },
);

test('counts on their way to Redis are read once, and conflicts end after 5 attempts', async () => {
  const { redis, start } = createFleet(new MemoryRedis());
  const { traffic, add, countAllowed } = start();
  add(5, 1);
  await traffic.sync();
  const [key, text] = [...redis.values].at(-1) as [string, string];
  const seen: number[] = [];
  redis.onCall = async (isWrite) => {
    if (!isWrite) return;
    seen.push(await countAllowed());
    redis.values.set(key, `${seen.length}0${text}`);
  };
  add(7, 3);
  await traffic.sync();
  expect([seen, traffic.error]).toEqual([times(5, 12), 'other replicas keep writing']);
});

test.each([
  ['refused', refuse],
  ['Redis timed out', () => new Promise(() => void vi.advanceTimersByTimeAsync(1000))],
])('after the error "%s", a reading has what the replica remembers', async (error, onCall) => {
  const { fleet, redis, start } = createFleet(new MemoryRedis());
  const { traffic, add } = start();
  add(5);
  await traffic.sync();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  [redis.onCall, fleet.calls] = [onCall, 0];
  const limits = [{ isShared: true, history: { minutes: [{ allowed: 5 }] } }];
  expect([await traffic.read([USER]), fleet.calls]).toMatchObject([{ limits, error }, 1]);
});

test('with a hash key, the name of a history depends only on the hash of its limit', () => {
  const options = { key: 'k', redis: new MemoryRedis(), keyPrefix: '' };
  const digest = (id: string, hashValue: (() => string) | null) =>
    new HistoryStore({ ...options, hashValue }).digest(id);
  expect(digest('secret', () => 'hash')).toBe(digest('hash', null));
});

// stored-history.json has what 0.8.0 stores after the same five requests, and must never be regenerated.
test('new counts add up with a stored history, and its client stays the same', async () => {
  const { fleet, redis, start } = await startFleet();
  const text = readFileSync(new URL('./stored-history.json', import.meta.url), 'utf8');
  for (const pair of Object.entries<string>(JSON.parse(text))) await redis.call('SET', pair);
  const recorder = new TrafficRecorder();
  const { ask } = createWorld([{ key: 'user', limit: '3/minute' }], { traffic: recorder });
  for (let n = 0; n < 5; n++) ask('user=ann');
  const { traffic, read } = start();
  traffic.add(recorder.drain(), fleet.now);
  expect(await read()).toMatchObject({
    minutes: [{ allowed: 6, rejected: 4, rejectedClients: [[expect.any(Number), 4, 0, 0]] }],
    hours: [{ window: 'm', requests: 10, counts: [0, 2, 2, 2, 2, 2] }],
  });
});

// stored-loss.json has what 0.8.0 stores 3 minutes after a proxy hid 10 clients, and must never be regenerated.
test("a stored history opens whole with its loss, and so do the fleet's totals", async () => {
  const { fleet, redis, start } = await startFleet();
  const text = readFileSync(new URL('./stored-loss.json', import.meta.url), 'utf8');
  const pairs = Object.entries<string>(JSON.parse(text));
  for (const pair of pairs) await redis.call('SET', pair);
  const stored = pairs
    .filter(([key]) => !key.includes(':index'))
    .map(([, value]) => inflateRawSync(Buffer.from(value.replace(/^\d+/, ''), 'base64')))
    .map((json) => JSON.parse(json.toString()));
  fleet.now = NOW;
  const names = [{ firstDomain: 'shop' }, { domain: 'shop', rule: 'user' }];
  const histories = (await start().traffic.read(names)).limits.map(({ history }) => history);
  expect(histories).toEqual(stored);

  const limit = { ...SIZE, requests: 12, capacity: 12 };
  const facts = {
    limit,
    version: '12 60000 12',
    hasPlans: false,
    isMetered: false,
    hitsPerRequest: 1,
  };
  const history = histories[1] as LimitHistory;
  expect(
    judgeLimit({ ...facts, history, counters: 'perClient', reduction: null }, NOW),
  ).toMatchObject({
    cause: 'loss',
    ratio: 0.9,
    doubt: undefined,
    episode: { startMs: NOW - 3 * MINUTE_MS },
  });
});

// stored-sizes.json has what 0.8.0 stores after a raise, and must never be regenerated.
test('a stored history keeps its sizes, and what exceeded the previous limit', async () => {
  const { redis, start } = await startFleet();
  const text = readFileSync(new URL('./stored-sizes.json', import.meta.url), 'utf8');
  for (const pair of Object.entries<string>(JSON.parse(text))) await redis.call('SET', pair);
  expect(await start().read()).toMatchObject({
    minutes: [{ rejectedClients: [[7, 6, 2, 0, 4]] }],
    largest: { text: '600/minute', before: { size: { requests: 60, windowMs: 60_000 } } },
  });
});
