/** The store contract covers the readings of add.lua. These tests cover when it runs, its repairs and its reply. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { ScriptReply } from '../../../src/counters/redis/script-reply.ts';
import { loadScript } from '../../../src/counters/redis/scripts/load.ts';
import { COUNT_MAX } from '../../../src/limiter/counter-store.ts';
import { group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { packIntegers } from './fake-redis.ts';
import { type Fixture, startFixture } from './fixture.ts';

describe('with Redis', () => {
  let fixture: Fixture;
  beforeAll(async () => {
    fixture = await startFixture({ timeoutMs: 60_000, silenceMaxMs: 60_000 });
    // The first call has no deadline, so it needs charge.lua.
    await sendCharge(fixture.store, { key: 'first' });
    await fixture.redis.config('SET', 'slowlog-log-slower-than', '0');
  });
  afterAll(() => fixture[Symbol.asyncDispose]());

  async function findLastScript(): Promise<string | undefined> {
    type Entry = [id: number, time: number, duration: number, command: string[]];
    const log = (await fixture.redis.call('SLOWLOG', 'GET', 100)) as Entry[];
    return log.find(([, , , [command]]) => command === 'evalsha')?.[3][1];
  }

  test.each([
    ['a charge', {}, 'add'],
    ['a refund', { isRefund: true }, 'charge'],
    ['a read', { hits: 0 }, 'charge'],
  ] as const)('%s of a fixed window uses the right script', async (_, fields, name) => {
    await sendGroups(fixture.store, [group({ key: 'a' }, { key: 'b', ...fields })]);
    expect(await findLastScript()).toBe(loadScript(name).sha);
  });

  test.each([
    ['a negative count', '-7', '0>3', '3'],
    [
      'a count near the maximum',
      String(COUNT_MAX - 1),
      `${COUNT_MAX - 1}>${COUNT_MAX}`,
      String(COUNT_MAX),
    ],
  ])('repairs %s', async (key, stored, reading, repaired) => {
    await fixture.redis.set(key, stored);
    expect(await sendCharge(fixture.store, { key, hits: 3 })).toBe(reading);
    expect(await fixture.redis.get(key)).toBe(repaired);
    expect(await fixture.redis.ttl(key)).toBeGreaterThan(0);
  });

  test('gives a counter without an expiry one', async () => {
    await fixture.redis.set('restored', '5');
    const chargeAndReadTtl = async () => {
      await sendCharge(fixture.store, { key: 'restored' });
      return fixture.redis.ttl('restored');
    };
    await until(chargeAndReadTtl, (ttl) => ttl > 0, 60_000);
  });

  test('fails only the counters that hold other data', async () => {
    await fixture.redis.multi().lpush('list', 'x').set('text', 'x').exec();
    const groups = ['list', 'fine', 'text'].map((key) => group({ key, unit: Unit.YEAR }));
    expect(readings(await sendGroups(fixture.store, groups))).toEqual([
      ['refused'],
      ['0>1'],
      ['refused'],
    ]);
    expect(groups.map(({ failure }) => failure?.text.split(' ')[1])).toEqual([
      'WRONGTYPE',
      undefined,
      'ERR',
    ]);
  });
});

test.each([
  ['no earlier call', [0xa0], '', []],
  ['two calls', [0xbf], '000000000000021 000000000000010', [21, 10]],
  ['a number that is too short', [0xa2], '21', null],
  ['a letter', [0xaf], '00000000000002x', null],
  ['no text', [0x01, 0], '', null],
])('reads a reply with %s', (_, marker, text, storedCalls) => {
  const bytes = Buffer.concat([Buffer.from(marker), Buffer.from(text), packIntegers([])]);
  const reply = new ScriptReply(bytes, true);
  expect(reply.isValid ? reply.storedCalls : null).toEqual(storedCalls);
});
