/** Runs the commands that `weir status` prints for a wrong limit, and checks who is allowed afterward. */
import { expect, onTestFinished, test } from 'vitest';
import {
  buildClearCommand,
  buildLiftCommand,
  buildRaiseCommand,
  selectTarget,
} from '../../src/admin/judge/remedy.ts';
import { measureLimit } from '../../src/core/limit-size.ts';
import type { EditedLimit } from '../../src/core/limits-edit.ts';
import type { DomainRules } from '../../src/core/rules/domain-rules.ts';
import type { Rule } from '../../src/core/rules/rule.ts';
import { compile } from '../check/limits/prediction/simulated-fleet.ts';
import { startFleet } from './real-fleet.ts';

const limit = (requests: number, more = ''): string =>
  `rate_limit: { unit: year, requests_per_unit: ${requests}, ${more} }`;

/** The edit has made the descriptor's first limit `factor` times lower. */
async function start(descriptor: string, factor: number, more: Partial<EditedLimit> = {}) {
  const text = `descriptors: [{ ${descriptor} }]`;
  const fleet = await startFleet({ limits: `domain: shop\n${text}` });
  onTestFinished(fleet[Symbol.asyncDispose]);
  const rules = compile(text).get('shop')?.rules as DomainRules;
  const rule = rules.rules[0] as Rule;
  const target = selectTarget(rules, rule, false);
  const { requests, capacity, windowMs } = measureLimit(rule);
  const previous = { requests: requests * factor, capacity: capacity * factor, windowMs };
  const edit = { rule: rule.path, name: '', change: '', previous, ...more };
  const run = async (command: string): Promise<void> =>
    expect(await fleet.a.run(command)).toMatch(/^0\n/);
  return { send: fleet.a.send, target, run, raise: buildRaiseCommand(target, edit) };
}

test.each([
  ['key: user', 'user=ann'],
  ['key: path, value: "/a b*"', 'path=/a bc'],
  ['key: -tier, value: a', '-tier=a'],
])(
  'the commands raise the limit of { %s } and lift its lockouts',
  { tags: 'slow' },
  async (matcher, client) => {
    const { send, target, run, raise } = await start(`${matcher}, ${limit(1, 'block_for: 1h')}`, 5);
    expect(await send(client, 3)).toBe(1);
    await run(raise);
    await run(buildLiftCommand(target));
    expect(await send(client, 1)).toBe(1);
  },
);

test.each([
  ['key: site, value: all', '--scale=site=all=0', 'site_all', 'site=all'],
  ['key: -tier', '--scale=-tier=0', '-tier', '-tier=a'],
])(
  'the command clears a wrong override of { %s }',
  { tags: 'slow' },
  async (matcher, effect, name, client) => {
    const { send, run } = await start(`${matcher}, ${limit(9)}`, 1);
    await run(`weir override set shop ${effect} --reason test`);
    expect(await send(client, 1)).toBe(0);
    await run(buildClearCommand({ domain: 'shop', name }));
    expect(await send(client, 1)).toBe(1);
  },
);

test('the command restores a plan of a limit that allows nothing without a plan', {
  tags: 'slow',
}, async () => {
  const { send, run, raise } = await start(`key: user, ${limit(0, 'plans: { pro: 1 }')}`, 1, {
    planFactor: 5,
  });
  await run('weir customer set shop user=ann --plan pro --reason test');
  await run(raise);
  expect(await send('user=ann', 9)).toBe(5);
  expect(await send('user=bob', 1)).toBe(0);
});

test.each([
  ['a new limit', limit(1), { previous: null }],
  ['a limit with plans that no factor restores', limit(1, 'plans: { pro: 2 }'), {}],
])(
  'the command allows all earlier traffic of %s',
  { tags: 'slow' },
  async (_name, rateLimit, edit) => {
    const { send, run, raise } = await start(`key: user, ${rateLimit}`, 86_400, edit);
    await run(raise);
    expect(await send('user=ann@1100')).toBe(1);
  },
);

test.each([
  ['a fixed value', `key: site, value: all, ${limit(1)}`, false, 'site=all'],
  ['a name', `key: user, ${limit(1, 'name: users')}`, false, 'users'],
  ['an override', `key: user, ${limit(1, 'name: users')}`, true, 'user.rate_limit'],
  [
    'a shared name',
    `key: a, ${limit(1, 'name: x')} }, { key: b, ${limit(1, 'name: x')}`,
    false,
    'a.rate_limit',
  ],
  [
    'a concurrency limit beside it',
    `key: a, ${limit(1)}, concurrent: { requests: 1, expires: 1m }`,
    false,
    'a.rate_limit',
  ],
])('the commands name a limit with %s', (_, descriptor, isOverridden, name) => {
  const rules = compile(`descriptors: [{ ${descriptor} }]`).get('shop')?.rules as DomainRules;
  expect(selectTarget(rules, rules.rules[0] as Rule, isOverridden).name).toBe(name);
});
