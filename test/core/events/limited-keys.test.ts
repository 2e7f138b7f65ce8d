import { expect, test } from 'vitest';
import { LimitedKeys } from '../../../src/core/events/limited-keys.ts';
import { testDescriptor } from '../../support/rules.ts';

const MINUTE = 60_000;
const START = 5_000;

function createKeys(slotCount: number) {
  const keys = new LimitedKeys(slotCount);
  const over = (user: string, hits: number, now = START): void => {
    const overLimit = {
      key: `h4:shop,4:user=${user}`,
      hits,
      requests: hits,
      limit: { capacity: 1 },
      rule: { path: 'user' },
    };
    keys.recordOverLimit('shop', overLimit, now, testDescriptor(`user=${user}`));
  };
  const list = (now = START): string[] =>
    keys.list(now).map(({ rule, key, hits }) => `${rule} ${key} ${hits}`);
  return { over, list, keys };
}

test('assigns free slots immediately and sums the hits', () => {
  const { over, list } = createKeys(2);
  for (const user of ['ann', 'bob', 'ann', 'eve']) over(user, 2);
  expect(list()).toEqual(['user user=ann 4', 'user user=bob 2']);
});

test('a key keeps its slot for 10 minutes, regardless of other keys', () => {
  const { over, list } = createKeys(1);
  over('ann', 1);
  for (let minute = 0; minute < 10; minute += 1) over('eve', 1000, START + minute * MINUTE);
  expect(list(START + 10 * MINUTE - 1)).toEqual(['user user=ann 1']);
});

test('expired slots go to the keys with the most rejections in the last minute', () => {
  const { over, list } = createKeys(2);
  over('ann', 1);
  over('bob', 1);
  const late = START + 9.5 * MINUTE;
  for (const [user, hits] of Object.entries({ bob: 5, eve: 7, kim: 9 })) over(user, hits, late);
  expect(list(late + MINUTE)).toEqual(['user user=kim 9', 'user user=eve 7']);
  // There were no more rejections.
  expect(list(late + 20 * MINUTE)).toEqual([]);
});

test('keys are ranked by rejected requests, not by hits', () => {
  const { over, keys } = createKeys(1);
  over('ann', 1);
  const late = START + 9.5 * MINUTE;
  over('bob', 2, late);
  const zeroHit = { key: 'eve', hits: 0, requests: 3, limit: { capacity: 1 }, rule: null };
  keys.recordOverLimit('shop', zeroHit, late, testDescriptor('user=eve'));
  expect(keys.list(late + MINUTE)).toMatchObject([{ key: 'user=eve', hits: 0, requests: 3 }]);
});

test('truncates and escapes keys, and never lists more keys than slots', () => {
  const { over, list, keys } = createKeys(1);
  over(`\u001b[2J${'x'.repeat(1000)}`, 1);
  expect(list()[0]).toMatch(/^user user=\\u001b\[2Jx+… 1$/);
  expect(list()[0]?.length).toBeLessThan(220);
  for (let user = 0; user < 5000; user += 1) over(`u${user}`, 1);
  const latest = START + 10 * MINUTE;
  expect(keys.list(latest)).toHaveLength(1);
});
