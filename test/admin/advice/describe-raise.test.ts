/** What a raise gives a client who kept retrying. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { AUTHOR, daily, define, startOperator, toTarget } from './operator.ts';

const KEPT = define(`key: user, ${daily('keep_periods: 2')}`);
const UPGRADE = 'customer set shop user=ann --plan pro';

test.each([
  UPGRADE,
  'customer set shop user=ann --limit per-user=+10 --until period-end',
  'override set shop user=ann --scale 3',
  'override set shop per-user --limit 15',
])('%s gives a paid limit its added requests, and leaves the bill', async (command) => {
  const { change, run, allowed, counts } = await startOperator(KEPT);
  await allowed('user=ann', 30);
  expect(await change(command)).not.toMatch(/forgive|warning/);
  expect(await counts('user=ann')).toEqual([5]);
  expect(await run('weir usage shop --limit per-user --json')).toMatch(
    /"allowed": ?5,\s*"rejected": ?25,/,
  );
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('an edit of the file gives a paid limit its added requests', async () => {
  const { allowed, directory, run } = await startOperator(KEPT);
  await allowed('user=ann', 30);
  writeFileSync(join(directory, 'limits.yaml'), KEPT.replace('per_unit: 5', 'per_unit: 15'));
  await expect.poll(() => run('weir counter get shop user=ann')).toContain('15/day');
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('a raise offers a credit for the inferred costs that a paid limit has rejected', async () => {
  const { change, allowed, runPrinted, send } = await startOperator(KEPT);
  await send('user=other@0');
  expect(await allowed('user=ann@5', 6)).toBe(1);
  await runPrinted(await change(UPGRADE));
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('rejections before a credit cancel no later refund', async () => {
  const { change, allowed, counts, send } = await startOperator(KEPT);
  await allowed('user=ann', 30);
  await change('counter credit shop user=ann --hits 1');
  await send('user=ann@-2');
  expect(await counts('user=ann')).toEqual([2]);
});

test.each([
  ['keep_periods', daily('keep_periods: 2')],
  ['no recorded usage', daily()],
])('a raise leaves real usage on an all-or-nothing descriptor with %s', async (_, limit) => {
  const { change, allowed } = await startOperator(
    define(`key: user, charge: all_or_nothing, ${limit}`),
  );
  await change('override set shop user=ann --limit 10');
  await allowed('user=ann', 20);
  await change('override clear shop user=ann');
  expect(await change(UPGRADE)).not.toMatch(/forgive|warning/);
  expect(await allowed('user=ann', 6)).toBe(5);
});

test('a leased limit that Redis counts gets a verdict and a credit that works', async () => {
  const { change, allowed, runPrinted } = await startOperator(
    define('key: user, rate_limit: { unit: day, requests_per_unit: 5, quota: leased }'),
  );
  await allowed('user=ann', 30);
  const output = await change('customer set shop user=ann --limit 15');
  expect(output).toMatch(/warning: user=ann is still rejected .* with 30 used/);
  await runPrinted(output);
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('on a limit that is not paid, a raise warns, and offers the credit as a command and to the console', async () => {
  const { change, allowed, runPrinted, console } = await startOperator(
    define('key: user, rate_limit: { name: per-user, unit: day, requests_per_unit: 5 }'),
  );
  await allowed('user=ann', 30);
  const override = { target: toTarget('user=ann'), limit: '10', ...AUTHOR };
  expect(
    await console('SetOverride', { override, lasts: '60s', validateOnly: true }),
  ).toMatchObject({
    effects: expect.arrayContaining([expect.stringMatching(/choose Forgive hits$/)]),
    nextRequests: [
      { outcome: 'rejected', rule: 'user', suggestedCredit: 25, suggestedCount: 5, capacity: 10 },
    ],
  });
  const output = await change('override set shop user=ann --limit 10');
  expect(output).toMatch(/warning: user=ann is still rejected .* with 30 used/);
  // The client retries while the operator reads the advice.
  expect(await allowed('user=ann', 20)).toBe(0);
  await runPrinted(output);
  expect(await allowed('user=ann', 6)).toBe(5);
});
