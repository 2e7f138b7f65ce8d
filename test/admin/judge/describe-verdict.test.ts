/** The words and commands for a wrong limit. monitoring/remedies.test.ts runs such commands. */
import { expect, test } from 'vitest';
import { describeVerdict } from '../../../src/admin/judge/describe-verdict.ts';
import { indexLastChanges } from '../../../src/admin/judge/last-changes.ts';
import type { Verdict } from '../../../src/admin/judge/verdict.ts';
import type { EditedLimit } from '../../../src/core/limits-edit.ts';
import { compile, edit, limit, NOW, perMinute, SLOTS } from '../problems/fixtures.ts';

const USER = limit('user 6/minute');
const CLOSED = limit('user 0/minute');
const PLANS = limit('user 6/minute', 'plans: { pro: 9 }');
const ONLY_PLANS = limit('user 0/minute', 'plans: { pro: 9 }');
const NAMED = limit('user 6/minute', 'name: n');
const NAMESAKES = `${NAMED}, ${NAMED.replace('user', 'ip')}`;
const BUCKET = limit('user 6/minute', 'algorithm: token_bucket');
const LIFT = 'weir lockout lift shop --all --limit=user --reset';
const was = (requests: number, more = {}) => ({ previous: perMinute(requests), ...more });
const OPEN = '--mode open';
const CUT: Verdict = { cause: 'change', ratio: 1, doubt: undefined, lastMs: NOW };

function describe(shop: string, edited: Partial<EditedLimit> | null, minutesAgo = 1, found = CUT) {
  const rules = compile(shop);
  const [change] = indexLastChanges(edited ? [edit(minutesAgo, edited)] : []).values();
  const subject = {
    domain: 'shop',
    rules,
    rule: rules.rules[0]!,
    applied: rules.rules[0]!,
    change,
  };
  return describeVerdict(subject, found, null, NOW);
}

test.each<[string, string, Partial<EditedLimit> | null, ...string[]]>([
  ['a cut', USER, was(60), 'user --limit 60/minute'],
  ['a cut that rounds badly', limit('user 7/minute'), was(29), 'user --limit 29/minute'],
  ['hour for minute', limit('user 6/hour'), was(6), 'user --limit 360/hour'],
  ['a cut to 0', limit('user 0/hour'), was(6), 'user --limit 360/hour'],
  ['a new limit', USER, { previous: null }, 'user --limit 1000000000/minute'],
  ['fewer slots', SLOTS, was(9), "'user (concurrent)' --limit 9"],
  ['less burst', BUCKET, { previous: { ...perMinute(6), capacity: 9 } }, 'user --limit 9/minute'],
  ['a bucket', BUCKET, was(1e12), 'user --limit 4294967295/minute'],
  ['a cut beside plans', PLANS, was(15), 'user --scale 3'],
  ['a cut to 0 beside plans', ONLY_PLANS, was(60), 'user --limit 60/minute'],
  ['a cut of a plan', PLANS, was(6, { planFactor: 1000 }), 'user --scale 1000'],
  ['a cut of a plan beyond any scale', PLANS, was(6, { planFactor: 1001 }), OPEN],
  ['a plan of 0', ONLY_PLANS, was(60, { planFactor: 0 }), OPEN],
  ['a cut of the only plan', ONLY_PLANS, was(0, { planFactor: 5 }), 'user --scale 5'],
  ['a new limit beside plans', ONLY_PLANS, { previous: null }, 'user --limit 1000000000/minute'],
  ['an edit of something else', USER, was(6), 'user --scale 1000'],
  ['a cut in shadow mode', USER.replace('{', '{ shadow_mode: true,'), was(60), 'user --scale 1000'],
  ['a limit of 0 without an edit', CLOSED, null, 'user --limit 1000000000/minute'],
  ['only plans, without an edit', ONLY_PLANS, null, 'user --scale 1000'],
  ['a value', limit('site=all 6/minute'), was(60), '--limit=site=all=60/minute'],
  ['a key like a flag', limit('-a 6/minute'), null, '--scale=-a=1000'],
  ['a key with a dash', limit('a-b 6/minute'), null, 'a-b --scale 1000'],
  ['a name', NAMED, null, 'n --scale 1000'],
  ['a shared name', NAMESAKES, null, 'user.rate_limit --scale 1000'],
  ['lockouts', limit('user 6/minute', 'block_for: 1h'), null, 'user --scale 1000', LIFT],
])('the remedy for %s', (_, shop, edited, raise, ...others) => {
  const commands = [
    `weir override set shop ${raise}${raise === OPEN ? '' : ' --for 24h'}`,
    ...others,
  ];
  const expected = commands.map((command) => `${command} --reason 'wrong limit'`);
  expect(describe(shop, edited).commands).toEqual(expected);
});

test.each([
  ['all clients share', limit('site=all 6/minute')],
  ['counts concurrent requests', SLOTS],
])('no command raises an unchanged limit that %s', (_, shop) => {
  expect(describe(shop, null).commands).toBeUndefined();
});

test.each([
  [USER, {}, 1439, /\. It changed at 13:01 UTC$/],
  [USER, {}, 1440, /\. It changed at 13:00 UTC on 2026-03-09$/],
  [limit('site=all 6/minute'), null, 0, /no recent edit, and all clients share it/],
])('the cause of harm by %s, with the edit %j %i minutes ago', (shop, edited, minutes, text) => {
  expect(describe(shop, edited, minutes).text).toMatch(text);
});

test.each([
  [PLANS, null, /no recent edit, so check whether .* lost their plans, and then what Envoy sends$/],
  [PLANS, {}, /allowed\. It has plans, so first check whether .* lost their plans\. It changed at/],
  [USER, {}, /allowed\. It changed at/],
])('the cause of a loss on %s, with the edit %j', (shop, edited, text) => {
  const episode = { startMs: NOW, seenMs: NOW };
  const loss = { cause: 'loss', ratio: 1, doubt: undefined, episode } as const;
  expect(describe(shop, edited, 99, loss).text).toMatch(text);
});
