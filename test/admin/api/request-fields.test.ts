/** Each field of an admin API request is either honored or rejected. */
import { expect, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { callMethod } from './call-method.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - key: user
    rate_limits:
      - { unit: day, requests_per_unit: 5, name: quick }
      - { unit: month, requests_per_unit: 50, name: slow }
`,
};
const REASON_ARGS = ['--reason', 'test'];

test('counter get --limit shows only that limit, and fails if there is none', async () => {
  const { weir } = await startAdminReplica({ files: FILES });
  const get = (descriptor: string, limit: string) =>
    weir('counter', 'get', 'shop', descriptor, '--limit', limit);
  const [code, , ...rows] = await get('user=ann', 'slow');
  expect([code, rows]).toEqual([0, [expect.stringMatching(/^slow +50\/month /)]]);
  expect(await get('user=ann', 'fast')).toEqual([1, expect.stringContaining('quick, slow')]);
  expect(await get('other=ann', 'slow')).toEqual([1, expect.stringContaining('has no limit')]);
});

test('override set and clear change only the limit that is named', async () => {
  const { weir } = await startAdminReplica({ files: FILES });
  const override = (line: string) => weir('override', ...line.split(' '), ...REASON_ARGS);
  await override('set shop user --scale slow=2');
  await override('set shop user=ann --limit quick=7');
  await override('set shop user=ann --limit slow=70');
  await override('clear shop user=ann --limit slow');
  expect(await weir('override', 'list')).toEqual([
    0,
    expect.stringMatching(/^shop slow: 2 times/),
    expect.stringMatching(/^shop user=ann quick: 7\/day/),
  ]);
});

test('a field that cannot be honored is rejected', { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  const { url, check } = await startAdminReplica({ files: FILES, redisPort });
  const target = { domain: 'shop' };
  const until = new Date(Date.now() + 5000).toISOString();
  const override = { target, mode: 'closed', until, by: 'ann', reason: 'test' };
  const cases: [method: string, body: object, expected: RegExp][] = [
    ['SetOverride', { override, lasts: '60s' }, /^400 override\.until: /],
    ['Tail', { listener: 'a', target: { ...target, rule: 'slow' } }, /^400 target\.rule: /],
    ['Tail', { listener: 'a', target }, /^200 /],
    ['Tail', { listener: 'a', target }, /^200 /],
    ['Tail', { listener: 'a', target, only: 'over' }, /^400 listener: .*different filter/],
  ];
  for (const [method, request, expected] of cases) {
    const { status, body } = await callMethod(url, method, request);
    expect(`${status} ${body.message}`).toMatch(expected);
  }
  expect(await check('user', 'ann')).toBe(200);
});
