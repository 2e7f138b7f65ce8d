/** A malformed reply must neither produce counts nor crash the process. */
import { describe, expect, test, vi } from 'vitest';
import { ErrorCounts } from '../../../src/counters/redis/error-counts.ts';
import { ScriptReply } from '../../../src/counters/redis/script-reply.ts';
import { group, readings, sendGroups, stopGroup } from '../../contract/charges.ts';
import { encodeScriptReply, packIntegers, startFakeRedis } from './fake-redis.ts';
import { createStore } from './fixture.ts';

const UNEXPECTED = { code: 'refused', text: 'redis: unexpected reply' };

/** The reply header: the time, "applied", no earlier calls and the run ID. */
const HEADER = [Date.now(), 0, 0, 0, 0, 0, 0, 0, 0, 0, 77];
/** The test sends one run and a vector of two charges, so five counts follow the header. */
const COUNTS = [0, 0, 1, 0, 1];
const VALID = packIntegers([...HEADER, ...COUNTS]);

function replyWithCounts(...values: number[]): string {
  return encodeScriptReply(packIntegers([...HEADER, ...values]));
}

function replyWithHeader(index: number, integer: number): string {
  return encodeScriptReply(packIntegers([...HEADER.with(index, integer), ...COUNTS]));
}

/** Returns a valid reply with the header of its list replaced by `bytes`. */
function replyStartingWith(...bytes: number[]): string {
  return encodeScriptReply(Buffer.concat([Uint8Array.from(bytes), VALID.subarray(3)]));
}

/** Returns a valid reply with its last count replaced by `bytes`. */
function replyEndingWith(...bytes: number[]): string {
  return encodeScriptReply(Buffer.concat([VALID.subarray(0, -1), Uint8Array.from(bytes)]));
}

const WITH_ERROR_INDEX = packIntegers([...HEADER, -1, ...COUNTS.slice(1)]);
const UNSAFE_INTEGER = [0xcf, 0, 0x20, 0, 0, 0, 0, 0, 1];
const FRACTION = [0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0];

const replies: [string, string][] = [
  ['a null', '$-1\r\n'],
  ['a null array', '*-1\r\n'],
  ['a RESP3 null', '_\r\n'],
  ['a map', '%1\r\n:0\r\n:1\r\n'],
  ['a boolean', '#t\r\n'],
  ['an integer', ':5\r\n'],
  ['a status', '+OK\r\n'],
  ['text', '$6\r\n123456\r\n'],
  ['the packed list without its array', `$${VALID.length}\r\n${VALID.toString('latin1')}\r\n`],
  ['an empty array', '*0\r\n'],
  ['an array with an empty string', '*1\r\n$0\r\n\r\n'],
  ['an integer in place of the list', '*1\r\n:5\r\n'],
  [
    'an array of RESP integers',
    `*16\r\n${[...HEADER, ...COUNTS].map((value) => `:${value}\r\n`).join('')}`,
  ],
  ['the clock alone', encodeScriptReply(packIntegers(HEADER.slice(0, 1)))],
  ['text and an array', '*2\r\n$3\r\nabc\r\n*0\r\n'],
  ['one number too short', replyWithCounts(0, 0, 1, 0)],
  ['one number too long', replyWithCounts(0, 0, 1, 0, 1, 1)],
  ['a list with an overstated length', replyStartingWith(0xdc, 0, 17)],
  ['a truncated list', encodeScriptReply(VALID.subarray(0, -1))],
  ['a list with trailing bytes', encodeScriptReply(Buffer.concat([VALID, Uint8Array.of(0)]))],
  ['a MessagePack map', replyStartingWith(0xde, 0, 16)],
  ['a list with an unreferenced error text', encodeScriptReply(VALID, 'ERR')],
  ['a list with an error index but no text', encodeScriptReply(WITH_ERROR_INDEX)],
  [
    'a list with an error index out of range',
    encodeScriptReply(packIntegers([...HEADER, -2, ...COUNTS.slice(1)]), 'ERR'),
  ],
  [
    'an error in place of a text',
    `${encodeScriptReply(WITH_ERROR_INDEX).replace('*1', '*2')}-ERR x\r\n`,
  ],
  ['a list with a null count', replyEndingWith(0xc0)],
  ['a list with a string count', replyEndingWith(0xa3, 0x61, 0x62, 0x63)],
  ['a list with a fractional count', replyEndingWith(...FRACTION)],
  ['a list with a boolean count', replyEndingWith(0xc3)],
  ['a list with an unsafe integer', replyEndingWith(...UNSAFE_INTEGER)],
  ['a list with a negative count', replyWithCounts(0, 0, -1, 0, 1)],
  ['a list with a large negative count', replyWithCounts(0, 0, -(2 ** 40), 0, 1)],
  ['a list with an unknown status', replyWithHeader(1, 4)],
  ['a late batch with counts', replyWithHeader(1, 1)],
  ['a list with a negative time', replyWithHeader(0, -1)],
];

async function chargeFake(reply: string, keyFormat: 'exact' | 'reference') {
  await using fake = await startFakeRedis(reply);
  const { store } = createStore(fake.port, { keyFormat });
  await store.start();
  const first = sendGroups(store, [group({ key: 'a' })]);
  const second = sendGroups(store, [stopGroup({ key: 'b' }, { key: 'c' })]);
  const groups = [...(await first), ...(await second)];
  expect(store.isHealthy).toBe(true);
  await store.close();
  return groups;
}

describe.each(['exact', 'reference'] as const)('with %s keys', (keyFormat) => {
  test.each(replies)('fails the whole call if the reply is %s', async (_, reply) => {
    const groups = await chargeFake(reply, keyFormat);
    for (const { failure } of groups) {
      expect(failure).toMatchObject(UNEXPECTED);
      // The server may have applied the charges.
      const onKnown = vi.fn();
      failure?.outcome?.onKnown(onKnown);
      expect(onKnown.mock.lastCall?.[0]).toBe('unknown');
    }
    const counts = groups.flatMap(({ charges }) => charges.map(({ after }) => after));
    expect(counts).toEqual([Number.NaN, Number.NaN, Number.NaN]);
  });
});

test('counts every malformed reply, and throttles its log lines', async () => {
  await using fake = await startFakeRedis('+OK\r\n');
  const errors = new ErrorCounts();
  const { store, events } = createStore(fake.port, { errors, monotonic: () => 0 });
  await store.start();
  for (const hits of [1, 1, 0]) await sendGroups(store, [group({ key: 'a', hits })]);
  const errorEvents = events
    .filter(({ kind }) => kind === 'error')
    .map(({ row, command }) => [row?.name, command]);
  expect(errorEvents).toEqual([['unexpected', 'charge']]);
  expect([...errors.entries()]).toMatchObject([
    { labels: { class: 'unexpected', command: 'charge' }, value: 2 },
    { labels: { class: 'unexpected', command: 'peek' }, value: 1 },
  ]);
});

test('accepts a valid reply', async () => {
  const groups = await chargeFake(replyWithCounts(4, 0, 1, 7, 8), 'exact');
  expect(readings(groups)).toEqual([['4>5'], ['0>1', '7>8']]);
});

test('accepts a large count, and fails only the group that references an error', async () => {
  const list = packIntegers([...HEADER, 2 ** 52 + 1, -1, -9, 7, 8]);
  const groups = await chargeFake(encodeScriptReply(list, 'ERR x'), 'exact');
  expect(readings(groups)).toEqual([['4503599627370497>4503599627370498'], ['refused']]);
  expect(groups[1]?.failure?.text).toBe('redis: ERR x');
});

describe('integers', () => {
  const forms: [string, number[], number][] = [
    ['in the first byte', [0x7f], 127],
    ['in one byte', [0xcc, 0xff], 255],
    ['in two bytes', [0xcd, 0x01, 0x02], 258],
    ['in four bytes', [0xce, 0xff, 0xff, 0xff, 0xff], 2 ** 32 - 1],
    ['in eight bytes', [0xcf, 0, 0x1f, ...Array<number>(6).fill(0xff)], 2 ** 53 - 1],
    ['as int 8', [0xd0, 0x7f], 127],
    ['as int 16', [0xd1, 0x7f, 0xff], 2 ** 15 - 1],
    ['as int 32', [0xd2, 0x7f, 0xff, 0xff, 0xff], 2 ** 31 - 1],
  ];
  test.each(forms)('reads a count %s', (_, bytes, value) => {
    for (const start of [[0x91], [0xdc, 0, 1], [0xdd, 0, 0, 0, 1]]) {
      const reply = new ScriptReply([Uint8Array.from([...start, ...bytes])]);
      expect([reply.readCount(), reply.isValid]).toEqual([value, true]);
    }
  });

  const errorIndexes: [string, number[], number][] = [
    ['in the first byte', [0xff], -1],
    ['in one byte', [0xd0, 0xdf], -33],
    ['in two bytes', [0xd1, 0xff, 0x00], -256],
    ['in four bytes', [0xd2, 0xff, 0xfe, 0xff, 0xff], -65_537],
  ];
  test.each(errorIndexes)('reads a negative error index %s', (_, bytes, value) => {
    const texts = Array.from({ length: -value }, () => Buffer.from('ERR'));
    const reply = new ScriptReply([Uint8Array.from([0x91, ...bytes]), ...texts]);
    expect([reply.readCountOrError(), reply.isValid]).toEqual([value, true]);
  });
});

test('a reply with unread integers is invalid', () => {
  const reply = new ScriptReply([packIntegers([1, 2])]);
  reply.readCount();
  expect(reply.isValid).toBe(false);
  reply.readCount();
  expect(reply.isValid).toBe(true);
});
