/** An exception from one caller or listener must not affect other entries. */
import { expect, test } from 'vitest';
import { DEFAULT_ROUTE } from '../../../src/counters/redis/call-route.ts';
import type { CommandWriter } from '../../../src/counters/redis/connection/command-writer.ts';
import { RedisConnection } from '../../../src/counters/redis/connection/redis-connection.ts';
import { type RedisEvent, resolveRedisOptions } from '../../../src/counters/redis/redis-options.ts';
import type { ChargeGroup } from '../../../src/limiter/counter-store.ts';
import { charge, group, readings, sendCharge, sendGroups } from '../../contract/charges.ts';
import { BUSY_TIMEOUTS, startFixture } from './fixture.ts';

const throwing = {
  onComplete: () => {
    throw new Error('a listener broke');
  },
};

/** Returns a group whose charge throws while the call is being built. */
function createUnreadableGroup(): ChargeGroup {
  const brokenCharge = charge({ key: 'k' });
  Object.defineProperty(brokenCharge, 'limit', {
    get: () => {
      throw new RangeError('a charge broke');
    },
  });
  return { ...group(), charges: [brokenCharge] };
}

test('logs a throwing listener and completes the following entries', async () => {
  await using fixture = await startFixture();
  const before = sendGroups(fixture.store, [group({ key: 'k' })]);
  fixture.store.charge([group({ key: 'k' })], throwing);
  const after = sendGroups(fixture.store, [group({ key: 'k' })]);
  expect(readings([...(await before), ...(await after)])).toEqual([['0>1'], ['2>3']]);
  expect(fixture.events.at(-1)?.text).toMatch(/^internal error: Error: a listener broke/);
});

test('survives a listener that throws on an overload or a timeout', async () => {
  await using fixture = await startFixture({
    timeoutMs: 50,
    silenceMaxMs: 60_000,
    groupsQueuedMax: 2,
  });
  fixture.server.freeze();
  fixture.store.charge([group({ key: 'k' })], throwing);
  const late = sendGroups(fixture.store, [group({ key: 'k' })]);
  fixture.store.charge([group({ key: 'k' })], throwing);
  expect(fixture.store.overloads).toBe(1);
  expect(readings(await late)).toEqual([['timeout']]);
  fixture.server.thaw();
  const countBugs = () =>
    fixture.events.filter(({ text }) => text.startsWith('internal error: ')).length;
  expect(countBugs()).toBe(2);
});

test('logs an unwritable group, and fails it and the following groups', async () => {
  await using fixture = await startFixture();
  const before = sendGroups(fixture.store, [group({ key: 'k' })]);
  const frozen = { ...group(), charges: [Object.freeze(charge({ key: 'k' }))] };
  const broken = sendGroups(fixture.store, [frozen]);
  const after = sendGroups(fixture.store, [group({ key: 'k' })]);
  expect(readings([...(await before), ...(await broken), ...(await after)])).toEqual([
    ['0>1'],
    ['refused'],
    ['refused'],
  ]);
  // Redis counted all three, so reporting them as not applied would count them twice.
  for (const [result] of [await broken, await after]) {
    const outcomes: string[] = [];
    result?.failure?.outcome?.onKnown((outcome) => outcomes.push(outcome));
    expect(outcomes).toEqual(['unknown']);
  }
  expect(fixture.events.some(({ text }) => text.startsWith('internal error: TypeError'))).toBe(
    true,
  );
});

test('fails any number of unsendable calls without recursing', { tags: 'slow' }, async () => {
  await using fixture = await startFixture({ chargesPerCallMax: 1, silenceMaxMs: 60_000 });
  const pending = Array.from({ length: 10_000 }, () =>
    sendGroups(fixture.store, [createUnreadableGroup()]),
  );
  const good = sendGroups(fixture.store, [group({ key: 'k' })]);
  const failures = (await Promise.all(pending)).map(([result]) => result?.failure?.text);
  expect(new Set(failures)).toEqual(new Set(['redis: not sent: a charge broke']));
  expect(readings(await good)).toEqual([['0>1']]);
});

test("logs an exception from a call's reply listener", async () => {
  await using fixture = await startFixture();
  const { promise, resolve } = Promise.withResolvers<string>();
  const address = { host: '127.0.0.1', port: fixture.server.port };
  const onEvent = ({ kind, text }: RedisEvent) => kind === 'error' && resolve(text);
  const options = resolveRedisOptions({ address, keyFormat: 'exact', ...BUSY_TIMEOUTS, onEvent });
  const connection = new RedisConnection(options, () => {});
  await connection.start();
  const onReply = () => {
    throw new Error('a caller broke');
  };
  const encode = (writer: CommandWriter): void => {
    for (const argument of ['0', '', '', '', '0', '0']) writer.text(argument);
  };
  connection.call({ encode }, { onReply, onFailure: () => {} });
  expect(await promise).toMatch(/^internal error: Error: a caller broke/);
  await connection.close();
});

test('survives a throwing event listener', async () => {
  let logged = 0;
  await using fixture = await startFixture({
    onEvent: () => {
      logged += 1;
      throw new Error('the log broke');
    },
  });
  fixture.store.charge([group({ key: 'k' })], throwing);
  await expect.poll(() => logged).toBe(2);
  expect(readings(await sendGroups(fixture.store, [group({ key: 'k' })]))).toEqual([['1>2']]);
});

test('distributes readings by the original route if the route changes in flight', async () => {
  let route = DEFAULT_ROUTE;
  const getRoute = ({ charges }: ChargeGroup) => (charges[0]?.key === 'a' ? route : DEFAULT_ROUTE);
  await using fixture = await startFixture({ getRoute: getRoute });
  await sendCharge(fixture.store, { key: 'a', hits: 7 });
  const both = sendGroups(fixture.store, [group({ key: 'a', hits: 5 }), group({ key: 'b' })]);
  await new Promise(setImmediate);
  route = { ...DEFAULT_ROUTE };
  expect(readings(await both)).toEqual([['7>12'], ['0>1']]);
});
