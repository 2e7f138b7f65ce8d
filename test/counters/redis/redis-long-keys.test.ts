/** Callers choose key lengths, so they are bounded in Redis, in a call and in the queue. */
import { createHash } from 'node:crypto';
import { expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { CommandWriter } from '../../../src/counters/redis/connection/command-writer.ts';
import { RedisConnection } from '../../../src/counters/redis/connection/redis-connection.ts';
import { KEY_CHARACTERS_MAX, shortenKey } from '../../../src/counters/redis/counter-key.ts';
import { resolveRedisOptions } from '../../../src/counters/redis/redis-options.ts';
import type { StoreFailure } from '../../../src/limiter/counter-store.ts';
import {
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
  stopGroup,
} from '../../contract/charges.ts';
import { listCounterKeys, startFixture, startManualClockFixture, waitForCalls } from './fixture.ts';

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
const longKey = (rest: string, length = 5000) => 'k'.repeat(length) + rest;

test.each([
  ['at the maximum', 'k'.repeat(1024), 'k'.repeat(1024)],
  [
    'above the maximum',
    `${'k'.repeat(1024)}x`,
    `${'k'.repeat(1024)}#sha256:${sha256(`${'k'.repeat(1024)}x`)}`,
  ],
  [
    'with two-byte characters',
    'ж'.repeat(2000),
    `${'ж'.repeat(1024)}#sha256:${sha256('ж'.repeat(2000))}`,
  ],
])('bounds the length of an exact-format key %s', async (_, key, sent) => {
  await using fixture = await startFixture();
  expect(await sendCharge(fixture.store, { key })).toBe('0>1');
  expect(await readGroup(fixture.store, stopGroup({ key }, { key: 'a' }))).toEqual(['1>2', '0>1']);
  expect(await listCounterKeys(fixture.redis)).toEqual(['a', sent].sort());
});

test('gives a key that imitates a shortened key its own counter', async () => {
  await using fixture = await startFixture();
  const key = longKey('x');
  const imitation = shortenKey(key);
  expect(imitation.length).toBeGreaterThan(KEY_CHARACTERS_MAX);
  await sendCharge(fixture.store, { key, hits: 5 });
  expect(await sendCharge(fixture.store, { key: imitation })).toBe('0>1');
  expect(await sendCharge(fixture.store, { key })).toBe('5>6');
});

test('distinguishes keys that are cut inside a surrogate pair', async () => {
  await using fixture = await startFixture();
  const [a, b] = ['🫖', '🫗'].map((pair) => 'k'.repeat(KEY_CHARACTERS_MAX - 1) + pair);
  const groups = [group({ key: a as string, hits: 3 }, { key: b as string })];
  expect(readings(await sendGroups(fixture.store, groups))).toEqual([['0>3', '0>1']]);
});

test('leaves a long reference-format key unchanged', async () => {
  await using fixture = await startFixture({ keyFormat: 'reference', now: () => 0 });
  const key = longKey('_');
  const groups = [
    group({ key, unit: Unit.HOUR }, { key, unit: Unit.HOUR }),
    stopGroup({ key, unit: Unit.HOUR, limit: 99 }, { key: 'a_', unit: Unit.HOUR }),
  ];
  expect(readings(await sendGroups(fixture.store, groups))).toEqual([
    ['0>1', '1>2'],
    ['2>3', '0>1'],
  ]);
  expect((await fixture.redis.keys('k*'))[0]).toBe(`${key}0`);
});

test('bounds the characters per call, and sends an oversized request alone', async () => {
  await using fixture = await startFixture({ charactersPerCallMax: 3 * (5001 + 128) });
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((rest) => longKey(rest));
  keys.splice(3, 0, longKey('x', 50_000));
  const pending = keys.map((key) => sendGroups(fixture.store, [group({ key })]));
  for (const result of await Promise.all(pending)) expect(readings(result)).toEqual([['0>1']]);
  // The calls are [a, b, c], [x], [d, e, f] and [g].
  expect(fixture.store.calls).toBe(4);
});

test('splits a large charge by characters and completes it once', async () => {
  await using fixture = await startFixture({ charactersPerCallMax: 2 * (5001 + 128) });
  const groups = ['a', 'b', 'c', 'd', 'e'].map((rest) => group({ key: longKey(rest) }));
  groups.splice(1, 0, group({ key: longKey('x', 50_000) }));
  expect(await sendGroups(fixture.store, groups)).toBe(groups);
  expect(readings(groups)).toEqual(groups.map(() => ['0>1']));
  // The calls are [a], [x], [b, c] and [d, e].
  expect(fixture.store.calls).toBe(4);
});

test("fails a charge beyond the queue's character limit, unless the queue is empty", async () => {
  await using fixture = await startFixture({ groupsQueuedMax: 10 });
  const first = sendGroups(fixture.store, [group({ key: longKey('a', 50_000) })]);
  const excess = [group({ key: 'b' })];
  const onComplete = vi.fn();
  fixture.store.charge(excess, { onComplete });
  expect(onComplete).toHaveBeenCalledOnce();
  expect(excess[0]?.failure).toEqual({
    code: 'overloaded',
    text: 'redis: the queue is full (20480 characters of keys)',
  });
  expect(fixture.store.overloads).toBe(1);
  expect(readings(await first)).toEqual([['0>1']]);
  expect(await sendCharge(fixture.store, { key: 'b' })).toBe('0>1');
});

test("frees the queue's character budget when entries are sent or time out", async () => {
  await using fixture = await startManualClockFixture({
    groupsQueuedMax: 10,
    timeoutMs: 100,
    silenceMaxMs: 60_000,
  });
  fixture.server.freeze();
  const sent = sendCharge(fixture.store, { key: 'a' });
  await waitForCalls(fixture.store, 1);
  const chargeLongKey = (rest: string) => sendCharge(fixture.store, { key: longKey(rest, 9000) });
  const queued = ['b', 'c'].map(chargeLongKey);
  expect(await chargeLongKey('d')).toBe('overloaded');
  fixture.clock.now = 1000;
  expect(await Promise.all([sent, ...queued])).toEqual(['timeout', 'timeout', 'timeout']);
  fixture.server.thaw();
  expect(await Promise.all(['e', 'f'].map(chargeLongKey))).not.toContain('overloaded');
});

test('fails an oversized call and keeps the connection usable', { tags: 'slow' }, async () => {
  await using fixture = await startFixture();
  const address = { host: '127.0.0.1', port: fixture.server.port };
  // On a busy machine, encoding this much can exceed the default silence limit.
  const options = resolveRedisOptions({ address, keyFormat: 'exact', silenceMaxMs: 60_000 });
  const connection = new RedisConnection(options, () => {});
  await connection.start();
  const part = 'k'.repeat(2 ** 20);
  const send = (args: readonly string[]) =>
    new Promise<StoreFailure | null | undefined>((resolve) => {
      const listener = { onReply: () => resolve(undefined), onFailure: resolve };
      const encode = (writer: CommandWriter): void => {
        for (const argument of args) writer.text(argument);
      };
      connection.call({ encode }, listener);
    });
  expect(await send(['64', ...Array.from({ length: 64 }, () => part)])).toEqual({
    code: 'overloaded',
    text: 'redis: not sent: the command exceeds 67108864 bytes',
  });
  expect(await send(['0', '', '', '', '0', '0'])).toBeUndefined();
  await connection.close();
});
