/** Tests batching and the size limits of the store. */
import { describe, expect, test, vi } from 'vitest';
import { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import type { RedisStoreOptions } from '../../../src/counters/redis/redis-options.ts';
import {
  allOrNothingGroup,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
  stopGroup,
} from '../../contract/charges.ts';
import { startFixture, waitForCalls } from './fixture.ts';

test('sends the charges of one event loop turn in one call', async () => {
  await using fixture = await startFixture();
  const first = Array.from({ length: 100 }, () => sendGroups(fixture.store, [group({ key: 'k' })]));
  await waitForCalls(fixture.store, 1);
  await Promise.all(first);
  expect(fixture.store.calls).toBe(1);
  expect(fixture.store.charges).toBe(100);
  expect(await fixture.redis.get('k')).toBe('100');
  expect(fixture.store.groupsQueuedHighWater).toBe(100);
});

test('sends one INCRBY per counter and batch', async () => {
  await using fixture = await startFixture();
  await sendCharge(fixture.store, { key: 'k' });
  const countCalls = async () =>
    Number(/cmdstat_incrby:calls=(\d+)/.exec(await fixture.redis.info('commandstats'))?.[1]);
  const before = await countCalls();
  const groups = Array.from({ length: 50 }, () => group({ key: 'k' }));
  await sendGroups(fixture.store, groups);
  expect((await countCalls()) - before).toBe(1);
});

describe('limits that are charged together', () => {
  const createRequests = (limit: number) =>
    Array.from({ length: 50 }, (_, id) =>
      allOrNothingGroup({ key: `a${id}`, limit }, { key: `b${id}` }, { key: `c${id}` }),
    );

  test.each([
    ['allowed', 10, 150],
    ['rejected', 1, 0],
  ])('share one MGET if they are %s', async (_, limit, additions) => {
    await using fixture = await startFixture();
    await sendGroups(fixture.store, createRequests(limit));
    await fixture.redis.config('RESETSTAT');
    await sendGroups(fixture.store, createRequests(limit));
    const stats = await fixture.redis.info('commandstats');
    const countCalls = (command: string) =>
      Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
    // The GET reads the sequence key.
    expect(['mget', 'get', 'incrby'].map(countCalls)).toEqual([1, 1, additions]);
  });

  test('are counted by a user who may not send MGET', async () => {
    await using fixture = await startFixture();
    await fixture.redis.call('ACL', 'SETUSER', 'default', '-mget');
    const send = () =>
      readGroup(fixture.store, allOrNothingGroup({ key: 'a', limit: 1 }, { key: 'b' }));
    expect([await send(), await send()]).toEqual([
      ['0>1', '0>1'],
      ['1>2', '1>1'],
    ]);
  });

  test('are not charged if one of their keys has the wrong type', async () => {
    await using fixture = await startFixture();
    await fixture.redis.hset('b', 'field', 1);
    const request = allOrNothingGroup({ key: 'a' }, { key: 'b' });
    expect(await readGroup(fixture.store, request)).toEqual(['refused']);
    expect(await fixture.redis.get('a')).toBeNull();
  });

  test('do not use the fetched count of a counter that the call has deleted', async () => {
    await using fixture = await startFixture();
    await fixture.redis.set('a', 10, 'EX', 365 * 86_400);
    const requests = [1, 2].map((id) => allOrNothingGroup({ key: 'a' }, { key: `b${id}` }));
    expect(readings(await sendGroups(fixture.store, requests))).toEqual([
      ['0>1', '0>1'],
      ['1>2', '0>1'],
    ]);
  });

  test('can have more counters than one MGET fetches', async () => {
    await using fixture = await startFixture({ chargesPerGroupMax: 9000 });
    const counters = Array.from({ length: 9000 }, (_, id) => ({ key: `k${id}` }));
    await readGroup(fixture.store, allOrNothingGroup(...counters));
    const second = await readGroup(fixture.store, allOrNothingGroup(...counters));
    expect(new Set(second)).toEqual(new Set(['1>2']));
  });
});

test('keeps charges in order across many calls', async () => {
  await using fixture = await startFixture({ chargesPerCallMax: 3 });
  const pending = Array.from({ length: 40 }, () => sendCharge(fixture.store, { key: 'k' }));
  const results = await Promise.all(pending);
  expect(results).toEqual(Array.from({ length: 40 }, (_, id) => `${id}>${id + 1}`));
  expect(fixture.store.calls).toBe(14);
});

test('splits a large charge into several calls and completes it once', async () => {
  await using fixture = await startFixture({ chargesPerCallMax: 4 });
  const groups = Array.from({ length: 10 }, (_, id) =>
    id % 2 === 0
      ? group({ key: 'a' }, { key: 'b' })
      : stopGroup({ key: 'c' }, { key: 'a', limit: 99 }),
  );
  expect(await sendGroups(fixture.store, groups)).toBe(groups);
  expect(groups.every(({ failure }) => failure === null)).toBe(true);
  expect(fixture.store.calls).toBe(5);
  expect(await fixture.redis.mget('a', 'b', 'c')).toEqual(['10', '5', '5']);
});

test('sends an oversized group alone, and fails one that Redis cannot accept', async () => {
  await using fixture = await startFixture({ chargesPerCallMax: 2, chargesPerGroupMax: 3 });
  const groups = [1, 3, 4, 1].map((length) =>
    group(...Array.from({ length }, () => ({ key: 'k' }))),
  );
  await sendGroups(fixture.store, groups);
  expect(readings(groups)).toEqual([['0>1'], ['1>2', '2>3', '3>4'], ['overloaded'], ['4>5']]);
  expect(fixture.events.filter(({ kind }) => kind === 'error')).toMatchObject([
    {
      row: { name: 'too_many_limits' },
      text: 'TOO_MANY_LIMITS the request has 4 limits, but the maximum per Redis call is 3',
    },
  ]);
});

test('fails a charge immediately as overloaded if the queue is full', async () => {
  await using fixture = await startFixture({ groupsQueuedMax: 3 });
  const waiting = sendGroups(fixture.store, [group({ key: 'k' }), group({ key: 'k' })]);
  const excess = [group({ key: 'k' }), group({ key: 'k' })];
  const onComplete = vi.fn();
  fixture.store.charge(excess, { onComplete });
  expect(onComplete).toHaveBeenCalledOnce();
  expect(readings(excess)).toEqual([['overloaded'], ['overloaded']]);
  expect(excess[0]?.failure?.text).toBe('redis: the queue is full (3 requests)');
  expect(fixture.store.overloads).toBe(1);
  const fits = sendGroups(fixture.store, [group({ key: 'k' })]);
  expect(readings([...(await waiting), ...(await fits)])).toEqual([['0>1'], ['1>2'], ['2>3']]);
});

test('drains a long queue', { tags: 'slow' }, async () => {
  await using fixture = await startFixture({ chargesPerCallMax: 100 });
  const pending = Array.from({ length: 5000 }, (_, id) =>
    sendGroups(fixture.store, [group({ key: `k${id % 9}` })]),
  );
  await Promise.all(pending);
  expect(fixture.store.calls).toBe(50);
  expect(fixture.store.groupsQueued).toBe(0);
});

describe('options', () => {
  const base = { address: { host: '127.0.0.1', port: 1 }, keyFormat: 'exact' } as const;
  const cases: [Partial<RedisStoreOptions>, string][] = [
    [{ timeoutMs: 0 }, 'timeoutMs must be an integer of at least 1, got 0'],
    [{ chargesPerCallMax: 0.5 }, 'chargesPerCallMax must be an integer of at least 1, got 0.5'],
    [{ charactersPerCallMax: 0 }, 'charactersPerCallMax must be an integer of at least 1, got 0'],
    [{ groupsQueuedMax: -1 }, 'groupsQueuedMax must be an integer of at least 1, got -1'],
    [{ db: -1 }, 'db must be an integer of at least 0, got -1'],
  ];
  test.each(cases)('rejects %o', (options, text) => {
    expect(() => new RedisCounterStore({ ...base, ...options })).toThrow(text);
  });
});
