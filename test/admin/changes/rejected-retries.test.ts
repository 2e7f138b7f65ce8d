/** A raise removes rejected hits from a counter only if recorded usage proves that they were rejected. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { AUTHOR, daily, define, startOperator, toTarget } from '../advice/operator.ts';

const KEPT = define(`key: user, ${daily('keep_periods: 2')}`);
const UPGRADE = 'customer set shop user=ann --plan pro';

test.each([
  UPGRADE,
  'customer set shop user=ann --limit per-user=+10 --until period-end',
  'override set shop user=ann --scale 3',
])(
  '%s gives a client who kept retrying the added requests, and leaves the bill',
  async (command) => {
    const { change, run, allowed, counts } = await startOperator(KEPT);
    await allowed('user=ann', 30);
    expect(await change(`${command} --dry-run`)).toContain('25 rejected hits no longer count');
    expect(await counts('user=ann')).toEqual([30]);
    const output = await change(command);
    expect(output).toContain('25 rejected hits no longer count');
    expect(output).not.toContain('warning');
    expect(await run('weir usage shop --limit per-user --json')).toMatch(
      /"allowed": ?5,\s*"rejected": ?25,/,
    );
    expect(await run('weir history shop user=ann')).toMatch(/counter-refunded .*30 used.*5 used/);
    expect(await allowed('user=ann', 11)).toBe(10);
  },
);

test('an upgrade forgives the retries on a meter for any value', async () => {
  const meter = `descriptors: [{ key: model, ${daily('keep_periods: 2')} }]`;
  const { change, allowed } = await startOperator(
    `customer_key: user\n${define(`key: user, ${meter}`)}`,
  );
  await allowed('user=ann,model=a', 20);
  expect(await change(UPGRADE)).toContain('15 rejected hits no longer count');
  expect(await allowed('user=ann,model=a', 11)).toBe(10);
});

test('an upgrade under a block forgives the earlier retries', async () => {
  const { change, allowed } = await startOperator(KEPT);
  await allowed('user=ann', 30);
  await change('customer block shop user=ann');
  expect(await change(UPGRADE)).toContain('25 rejected hits no longer count');
  expect(await allowed('user=ann', 1)).toBe(0);
  expect(await change('customer unblock shop user=ann')).not.toContain('warning');
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('a clear that raises the limit forgives the retries, and no allowed hits', async () => {
  const { change, allowed } = await startOperator(KEPT);
  await allowed('user=ann', 4);
  await change('override set shop user=ann --limit 2');
  expect(await change('override set shop user=ann --limit 2')).toContain('stays at 2/day');
  await allowed('user=ann', 6);
  for (const flag of [' --dry-run', ''])
    expect(await change(`override clear shop user=ann${flag}`)).toMatch(
      /\nper-user: 6 rejected hits no longer count$/,
    );
  expect(await allowed('user=ann', 2)).toBe(1);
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
  expect(await change(UPGRADE)).not.toMatch(/no longer count|forgive|warning/);
  expect(await allowed('user=ann', 6)).toBe(5);
});

test('a leased limit that Redis counts gets a verdict and a credit that works', async () => {
  const { change, allowed, runPrinted } = await startOperator(
    define(`key: user, ${daily('quota: leased')}`),
  );
  await allowed('user=ann', 30);
  const output = await change(UPGRADE);
  expect(output).toMatch(/warning: user=ann is still rejected .* with 30 used/);
  await runPrinted(output);
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('the over-limit cache forgets the forgiven hits', async () => {
  const { change, allowed } = await startOperator(KEPT, {
    env: { LOCAL_CACHE_SIZE_IN_BYTES: '100000' },
  });
  await allowed('user=ann@5', 1);
  await allowed('user=ann@25', 1);
  await change(UPGRADE);
  expect(await allowed('user=ann', 11)).toBe(10);
});

test('raises at the same moment forgive the hits once', async () => {
  const first = await startOperator(KEPT);
  const second = await startOperator(KEPT, { redisPort: first.redisPort });
  const users = Array.from({ length: 10 }, (_, n) => `user=u${n}`);
  for (const descriptor of users) {
    for (const hits of [5, 25]) await first.allowed(`${descriptor}@${hits}`, 1);
    await Promise.all([
      first.console('UpdateCustomer', {
        domain: 'shop',
        descriptor,
        change: { plan: 'pro' },
        ...AUTHOR,
      }),
      ...[first, second].map(({ console }) =>
        console('SetOverride', {
          override: { target: toTarget(descriptor), limit: '20', ...AUTHOR },
          lasts: '60s',
        }),
      ),
    ]);
    expect(await first.counts(descriptor), descriptor).toEqual([5]);
  }
});

test('real usage stays after a downgrade and an upgrade, also from before keep_periods', async () => {
  const { change, allowed, counts, directory, run } = await startOperator(
    define(`key: user, ${daily()}`),
  );
  await change(UPGRADE);
  await allowed('user=ann@7', 1);
  writeFileSync(join(directory, 'limits.yaml'), KEPT.replace('per-user', 'kept'));
  await expect.poll(() => run('weir counter get shop user=ann')).toContain('kept');
  await allowed('user=ann@6', 1);
  await change('customer set shop user=ann --unset plan');
  await allowed('user=ann', 4);
  expect(await change(UPGRADE)).toContain('4 rejected hits no longer count');
  expect(await counts('user=ann')).toEqual([13]);
  await change('customer set shop user=ann --unset plan');
  expect(await change(UPGRADE)).not.toContain('no longer count');
  expect(await counts('user=ann')).toEqual([13]);
  expect(await run('weir usage shop --limit kept --json')).toMatch(
    /"allowed": ?6,\s*"rejected": ?4,/,
  );
});

test.each([
  ['a whole rule', KEPT, 'override set shop per-user --limit 15'],
  ['a scheduled plan', KEPT, `${UPGRADE} --from 2099-01-01`],
  ['a shadow limit', KEPT.replace('key: user', 'key: user, shadow_mode: true'), UPGRADE],
  ['charge: all', `charge: all\n${KEPT}`, UPGRADE],
  ['quota_mode', KEPT.replace('key: user', 'key: user, quota_mode: true'), UPGRADE],
])('a raise forgives nothing for %s', async (_, limits, command) => {
  const { change, allowed, counts } = await startOperator(limits);
  await allowed('user=ann', 30);
  expect(await change(command)).not.toMatch(/no longer count|forgive/);
  expect(await counts('user=ann')).toEqual([30]);
});

test('without keep_periods, a raise warns, and offers the credit as a command and to the console', async () => {
  const { change, allowed, runPrinted, console } = await startOperator(
    define(`key: user, ${daily()}`),
  );
  await allowed('user=ann', 30);
  const override = { target: toTarget('user=ann'), limit: '10', ...AUTHOR };
  expect(
    await console('SetOverride', { override, lasts: '60s', validateOnly: true }),
  ).toMatchObject({
    effects: expect.arrayContaining([expect.stringMatching(/choose Forgive hits$/)]),
    nextRequests: [{ outcome: 'rejected', rule: 'user', suggestedCredit: 25 }],
  });
  const output = await change('override set shop user=ann --limit 10');
  expect(output).toMatch(/warning: user=ann is still rejected .* with 30 used/);
  await runPrinted(output);
  expect(await allowed('user=ann', 6)).toBe(5);
});
