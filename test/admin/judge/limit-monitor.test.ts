/** How the monitor gathers the facts for the judge, and what it reports. The expectations are model-labelled. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { LastImport } from '../../../src/admin/judge/last-import.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { DAY_MS, HOUR_MS } from '../../../src/core/counting/limit-history.ts';
import type { EditedLimit, LimitsEdit } from '../../../src/core/limits-edit.ts';
import {
  ago,
  edit,
  expectLines,
  formatProblem,
  limit,
  NOW,
  OPEN,
  perMinute,
  type Row,
  refuse,
  type Setup,
  scale,
  times,
  UNLIMITED,
} from '../problems/fixtures.ts';
import { type Case, run, type Step } from './run-monitor.ts';

const CALM = { allowed: 900 };
const QUIET = { allowed: 0, rules: [] };
const HARM = { allowed: 100, rejected: 50, newly: 50, hit: 4 };
const HARM_FREE = { allowed: 150 };
const HIDDEN = { allowed: 6, rejected: 894, clients: 1, hit: 1 };
const BLOCKS = { allowed: 10, rejected: 200, blocked: 200, hit: 9 };
const LOSS = { steps: [CALM, CALM, HIDDEN] };
const ONE_REJECTED = { steps: [CALM, CALM, { ...HIDDEN, clients: 15 }] };
const cut = (more = {}, ...before: Step[]) => ({
  edits: [edit(1, more)],
  steps: [...before, HARM],
});
const SPLIT = { isException: true, splitFrom: 'all' } as const;
const ALL = { allowed: 5, clients: 1, rules: ['all'] };
const SITE = { shop: limit('user=all 6/minute'), edits: [edit(1, { rule: 'user_all' })] };
const TAKEOVER = { predecessor: 'vip', inherited: [] };
const LOWERED = { shop: limit('user 60/minute'), overrides: [scale(0.1)] };
const RELOADED = [
  { ...CALM, reload: limit('user 60/minute') },
  { ...HARM, reload: limit('user 6/minute') },
  HARM,
];
const ON_BLOG = { ...edit(2), domain: 'blog' };
const banAt = (minutesAgo: number) => ({
  edits: [edit(minutesAgo, { isException: true, previous: null })],
  steps: [CALM, CALM, { ...HIDDEN, newly: 894 }],
});
const EASED = { allowed: 1, reload: limit('user 7/minute') };
const PLAN_CUT = cut({ previous: perMinute(6), planFactor: 9 });
const BOTH = { rules: ['user', 'vip []'] };
const NO_COSTS = {
  shop: LOWERED.shop,
  tally: { allowedCharges: 100 },
  steps: [{ ...CALM, ...BOTH }],
};
const OVER_QUOTA = {
  shop: limit('user 6/second'),
  steps: [CALM, CALM, { allowed: 500, rejected: 400, hit: 1 }],
};
const importAt = (minutesAgo: number, accessChanges?: LastImport['accessChanges']) => ({
  imported: { atMs: ago(minutesAgo), undoId: '1a', accessChanges },
});
const PLAN_LOSS = {
  shop: limit('user 6/minute', 'plans: { pro: 9 }'),
  steps: [CALM, CALM, { allowed: 6, rejected: 894, hit: 14 }],
};
const SUSPECT =
  'UTC is only a suspect. To see what it changed, run weir customer undo shop 1a .* --dry-run';
const LONG_LOSS = { steps: [CALM, CALM, HIDDEN, HIDDEN, { ...HIDDEN, seconds: 780 }, HIDDEN] };
const KEYS = { shop: `${limit('user 6/minute')}\nrequired_keys: [user]` };
const keyEdit = (...steps: Step[]) => ({
  ...KEYS,
  edits: [edit(9, { rule: 'required_keys' })],
  steps,
});
const TWO_KEYS = { allowed: 1, reload: KEYS.shop.replace('[user]', '[user, ip]') };
const LACKING = { allowed: 100, missing: 15 };
const LOST = edit(9, { rule: 'old', unlimited: [] });
const NEW = edit(9, { rule: 'old', unlimited: [] }, { isAdded: true });
const longBucketCut = (edited: Partial<EditedLimit>): Case => ({
  ...cut(edited),
  shop: limit('user 6/hour', 'algorithm: token_bucket'),
  record: 'pro',
});
const IN_LULL = {
  edits: [edit(400, {})],
  steps: [...times(4, HARM), { ...QUIET, seconds: 6 * 3600 }],
};
const overrideAt = (minutesAgo: number): Case => {
  const descriptor = [{ key: 'user', value: 'ann' }];
  const terms = { untilMs: ago(minutesAgo) + DAY_MS, lengthMs: DAY_MS };
  return { ...IN_LULL, overrides: [{ what: { ...scale(10).what, descriptor }, ...terms }] };
};
const editInLull = (lateEdit: LimitsEdit): Case => ({
  ...IN_LULL,
  steps: [...IN_LULL.steps, { ...QUIET, lateEdit }],
});
const ELEVEN = times(11, (n) => `k${n}`);

// A row lists the verdicts with their texts and commands, and then any other problems.
test.each<Row<Case>>([
  ['no rejections', { ...cut(), steps: [CALM] }],
  ['rejections, and 2 minutes of history', { steps: [HARM, HARM] }, /^unknown user: $/],
  ['rejections as usual', { steps: [HARM, HARM, HARM] }, /^none user: $/],
  ['rejections 16 minutes ago', { steps: [HARM, { ...QUIET, seconds: 900 }] }, /^none/],
  ['rejections before that', { steps: [HARM, { ...QUIET, seconds: 901 }] }],
  ['rejections on a peer', { steps: [CALM, { ...HARM, isOnPeer: true }, CALM] }, /^none/],
  ['a cut', cut(), /^harm user: .* allowed\. It changed at 12:59 UTC \$ .* --limit 60\/minute /],
  ['a cut for 3 clients', { ...cut(), steps: [{ ...HARM, hit: 3 }] }, /^doubt.*few clients \$ /],
  ['a cut for all', { ...SITE, steps: [{ ...HARM, hit: 1, rules: ['user_all'] }] }, /^harm shared/],
  ['a raise', cut({ previous: perMinute(5) }), /^unknown/],
  ['a cut that a reload has eased', { ...cut(), steps: [HARM, EASED] }, /^unknown/],
  ['a cut that an override undid', { ...cut(), overrides: [scale(10)], record: 'pro' }, /^unknown/],
  [
    'a cut that an override has eased',
    { ...cut(), overrides: [scale(2)] },
    /^harm.*user.rate_limit/,
  ],
  ['a cut of a plan', PLAN_CUT, /^unknown/],
  ['a cut of a plan in use', { ...PLAN_CUT, record: 'pro' }, /^harm/],
  [
    'a lowering override',
    { ...LOWERED, steps: [HARM] },
    /^harm.*to 6\/minute \$ weir override clear shop user /,
  ],
  ['that override after a raise', { ...LOWERED, ...cut({ previous: perMinute(5) }) }, /^harm/],
  ['a raising override', { overrides: [scale(2)], steps: [HARM] }, /^unknown/],
  ['a limit that is now unlimited', { ...cut(), shop: UNLIMITED }],
  ['a limit that is gone', { ...cut(), shop: limit('other 6/minute') }],
  ['no limits', { ...cut(), shop: null }],
  ['a ban', cut({ isException: true }), /^doubt.*singles out one value/],
  ['a split from an unused limit', cut(SPLIT), /^harm/],
  ["a split of a limit's only client", { ...cut({}, ALL), edits: [edit(2, SPLIT)] }, /^harm/],
  ['a split of one of two clients', cut(SPLIT, { ...ALL, clients: 2 }), /^doubt/],
  ['a split that a peer can judge', cut(SPLIT, { ...ALL, clients: 2, isOnPeer: true }), /^doubt/],
  ['a split from a limit in use', { ...cut({}, ALL), edits: [edit(3, SPLIT)] }, /^doubt/],
  [
    'a split in an outage',
    { ...cut(SPLIT), onCall: refuse },
    /^doubt/,
    /^history_unshared.*refused$/,
  ],
  ['a takeover', { ...cut(TAKEOVER), steps: [{ ...HARM, ...BOTH }] }, /^harm user/],
  ['an unlisted cut', { edits: [edit(2)], steps: RELOADED }, /^harm.*from 60\/minute to 6\/minute/],
  ["a cut near another domain's edit", { edits: [edit(3), ON_BLOG], steps: RELOADED }, /12:57/],
  ['hidden addresses', LOSS, /^harm.*no recent edit, so check what Envoy sends \$ .*--scale 1000/],
  ['one of 15 clients rejected far beyond its quota', ONE_REJECTED, /^harm/],
  [
    'a smaller plan',
    { ...ONE_REJECTED, shop: limit('user 6/minute', 'plans: { pro: 9 }') },
    /^none/,
  ],
  ["a customer's smaller limit", { ...ONE_REJECTED, record: '1/minute' }, /^none/],
  ['a client over its quota', { ...OVER_QUOTA, tally: { within: 9, allowedCharges: 9 } }, /^none/],
  ['more than costs explain', { ...OVER_QUOTA, tally: { within: 4, allowedCharges: 2 } }, /^harm/],
  [
    'clients that all send more',
    { steps: [CALM, CALM, { allowed: 1800, rejected: 1800, hit: 15 }] },
    /^harm.*rejects most of its regular clients, who send more than before\. It has no recent edit/,
  ],
  [
    'a cut of a long bucket to a half',
    longBucketCut({ previous: { ...perMinute(12), windowMs: HOUR_MS } }),
    /^doubt.*may have rejected these clients too/,
  ],
  [
    "a deep cut of a long bucket's plan",
    longBucketCut({ previous: { ...perMinute(6), windowMs: HOUR_MS }, planFactor: 9 }),
    /^harm/,
  ],
  [
    'a cut in a lull',
    IN_LULL,
    /^harm.*has not been raised since\. It changed at .* --limit 60\/minute /,
  ],
  [
    'a held ticket and a new page',
    {
      edits: IN_LULL.edits,
      steps: [...times(4, { ...HARM, hit: 3 }), { ...QUIET, seconds: 3600 }, HARM],
    },
    /^harm/,
    /^doubtful_rejections shop: .*few clients/,
  ],
  [
    'a cut that a reload repairs in a lull',
    { ...IN_LULL, steps: [...IN_LULL.steps, { ...QUIET, reload: limit('user 60/minute') }] },
  ],
  ['a cut in a lull, and an override from before the harm', overrideAt(400), /^harm/],
  ['a cut in a lull, and an override of one client since the harm', overrideAt(1)],
  ['a cut in a lull, and an edit of another rule', editInLull(edit(1, { rule: 'vip' }))],
  ['a cut in a lull, and an edit of another domain', editInLull(ON_BLOG), /^harm/],
  ['a cut in a lull, and a customer record', { ...IN_LULL, record: '60/minute' }, /^harm/],
  ['a loss that a ban explains', banAt(9), /^doubt/],
  ['a loss long after a ban', banAt(99), /^harm/],
  ['blocks', { steps: [BLOCKS] }, /^harm.*customers are blocked\. See weir history shop$/],
  [
    'blocks after an old import that blocked most of them',
    { steps: [BLOCKS], ...importAt(99, { blocked: 5 }) },
    /import at 11:21 UTC blocks 5 customers \$ weir customer undo shop 1a --reason 'wrong import'$/,
  ],
  [
    'blocks after an import that blocked nobody',
    { steps: [BLOCKS], ...importAt(9, { plansRemoved: 9 }) },
    /^harm.*blocked\. See weir history shop$/,
  ],
  [
    'blocks after an import that blocked a few of them',
    { steps: [BLOCKS], ...importAt(9, { blocked: 4 }) },
    new RegExp(`^harm.*${SUSPECT}$`),
  ],
  [
    'blocks that are filed under the minute before their import',
    { steps: [BLOCKS], ...importAt(-0.05, { blocked: 9 }) },
    /blocks 9 customers \$ weir customer undo/,
  ],
  [
    'blocks that began before an import',
    { steps: times(4, BLOCKS), ...importAt(1, { blocked: 99 }) },
    new RegExp(`^harm.*${SUSPECT}$`),
  ],
  [
    'blocks after an import whose effect is unknown',
    { steps: [BLOCKS], ...importAt(9) },
    new RegExp(`^harm.*${SUSPECT}$`),
  ],
  [
    'blocks beside the flood of a client that an override blocks',
    { steps: [{ ...BLOCKS, rejected: 9000, deliberate: 9000 }] },
    /^harm.*customers are blocked/,
  ],
  [
    'a loss soon after an import that removed plans',
    { ...PLAN_LOSS, ...importAt(1, { plansRemoved: 8 }) },
    /^harm.*removes the plan of 8 customers \$ weir customer undo shop 1a /,
  ],
  [
    'a loss soon after an import that removed a few plans',
    { ...PLAN_LOSS, ...importAt(1, { plansRemoved: 7 }) },
    new RegExp(`^harm.*${SUSPECT} \\$ weir override set`),
  ],
  [
    'no plans, and a loss soon after an import that removed plans',
    { ...LOSS, ...importAt(15.9, { plansRemoved: 99 }) },
    new RegExp(`^harm.*check what Envoy sends.*${SUSPECT} \\$ weir override set`),
  ],
  [
    'a loss that a cut does not explain',
    { ...LOSS, edits: [edit(99, {})] },
    /^harm.*That change is only a suspect, so see weir history shop and weir top \$ .*--scale 1000/,
  ],
  [
    'a loss that a lowering override does not explain',
    { ...LOSS, ...LOWERED },
    /^harm.*That change is only a suspect, so see weir history shop and weir top$/,
  ],
  ['a loss 15 minutes after an import', { ...LOSS, ...importAt(16) }, /^harm.*no recent edit/],
  ['a loss 15 minutes before an import', { ...LONG_LOSS, ...importAt(1) }, /^harm.*no recent edit/],
  ['an import that cannot be undone', { ...LOSS, imported: { atMs: ago(2) } }, /import.*--scale/],
  [
    'an import and then an edit',
    { ...LOSS, ...importAt(5), edits: [edit(5, {})] },
    /^harm.*It changed/,
  ],
  [
    'an edit and then an import',
    { ...LOSS, ...importAt(4), edits: [edit(5, {})] },
    /^harm.*An import/,
  ],
  ['a cut and an import', { ...cut(), ...importAt(0) }, /^harm.*It changed/],
  [
    'a new required key',
    keyEdit(LACKING),
    /^harm shared required_keys: the setting .* suspends .*open/,
  ],
  ['a key that all requests lack', keyEdit({ ...QUIET, missing: 15 }), /^harm/],
  ['a key that under a fifth lacks', keyEdit(LACKING, { allowed: 40, missing: 2 }), /^unknown/],
  ['an old required key', { ...KEYS, steps: [{ ...LACKING, allowed: 30 }] }, /^unknown shared/],
  ['required keys that have changed again', keyEdit(LACKING, TWO_KEYS), /^unknown/],
  [
    'a key that vanishes',
    { ...KEYS, steps: [CALM, CALM, { ...QUIET, missing: 400 }] },
    /^harm.*Envoy/,
  ],
  ['an optional key', { ...keyEdit(LACKING), shop: `${KEYS.shop}\non_missing_key: open` }],
  ['a removed sibling', { edits: [LOST], steps: [{ ...CALM, unmatched: 3 }] }, /^limit_lost/],
  ['a replacement in use', { edits: [NEW], steps: [{ ...CALM, unmatched: 3 }] }],
  [
    'no costs',
    { ...NO_COSTS, steps: times(4, CALM) },
    /^second_call_missing shop: the limit 'user' in shop gets/,
  ],
  [
    'no costs, and two histories',
    { ...NO_COSTS, edits: [edit(9, TAKEOVER)] },
    /^second_call_awaited/,
  ],
])('a limit with %s', async (_, given, ...expected) => {
  const { verdicts, problems } = (await run(given)).monitor;
  const lines = verdicts.map(({ verdict, isShared, rule, text, undo }) =>
    [`${verdict} ${isShared ? 'shared ' : ''}${rule}: ${text}`, ...undo].join(' $ '),
  );
  const others = problems.filter(({ text }) => !verdicts.some((verdict) => verdict.text === text));
  expectLines([...lines, ...others.map(formatProblem)], expected);
});

test.each([
  [4, 'mass_rejections', 1 / 3],
  [3, 'doubtful_rejections', 0],
])('a cut that harms %i clients is the problem %s', async (hit, kind, harmRatio) => {
  const { monitor, watches } = await run({ ...cut(), steps: [{ ...HARM, hit }] });
  expect(monitor).toMatchObject({
    problems: [{ kind, domain: 'shop' }],
    verdicts: [{ harmRatio }],
  });
  expect(watches).toMatchObject([{ baselines: [{ rule: 'user', previous: perMinute(60) }] }]);
});

test.each([
  ['is held through a lull', undefined, ['mass_rejections']],
  ['ends with a revert that reaches this replica late', edit(18, { previous: perMinute(6) }), []],
])('the page for a cut of a plan %s', async (_, lateEdit, kinds) => {
  const { monitor } = await run({
    record: 'pro',
    edits: [edit(22, { previous: perMinute(6), planFactor: 9 })],
    steps: [...times(6, HARM), { ...CALM, ...(lateEdit && { lateEdit }) }, ...times(14, CALM)],
  });
  expect(monitor.problems.map(({ kind }) => kind)).toEqual(kinds);
});

test.each([
  ['is held through a lull', CALM, ['mass_rejections']],
  ['ends with SHADOW_MODE', { ...CALM, startsShadowMode: true as const }, []],
])('the page for a cut of a limit %s', async (_, next, kinds) => {
  const steps = [...times(6, HARM), next, ...times(14, CALM)];
  const { monitor } = await run({ edits: [edit(22, {})], steps });
  expect(monitor.problems.map(({ kind }) => kind)).toEqual(kinds);
});

test('a page stays ended after the clearing of an override that arrived during an update', async () => {
  const raise = { ...scale(10), untilMs: ago(3) + DAY_MS, lengthMs: DAY_MS };
  const raised = [{ ...HARM, lateOverrides: [raise] }, HARM_FREE];
  const cleared = [{ ...HARM_FREE, lateOverrides: [] }, HARM_FREE];
  const steps = [...times(6, HARM), ...raised, ...cleared];
  expect((await run({ edits: [edit(11, {})], steps })).monitor.problems).toEqual([]);
});

test('a limit that rejects little is judged once a minute, and at once when it rejects much', async () => {
  const find = vi.spyOn(TrafficHistory.prototype, 'find');
  onTestFinished(() => find.mockRestore());
  const little = { allowed: 99, rejected: 1, hit: 1 };
  const countJudged = async (last: Step): Promise<number> => {
    find.mockClear();
    await run({ steps: [...times(4, little), ...times(12, { ...last, seconds: 5 })] });
    // The four long steps and `run` itself read the history too.
    return find.mock.calls.length - 5;
  };
  const counts = [await countJudged(little), await countJudged({ ...little, rejected: 99 })];
  expect(counts).toEqual([1, 12]);
});

test('11 cuts are 10 problems, but each has a verdict, and the worst comes first', async () => {
  const shop = ELEVEN.map((key) => limit(`${key} 6/minute`)).join();
  const edits = [edit(1, ...ELEVEN.map((rule) => ({ rule })))];
  const steps = [
    { ...HARM, rules: ELEVEN },
    { ...HARM, allowed: 1, rules: ['k5'], seconds: 0 },
  ];
  const { problems, verdicts } = (await run({ shop, edits, steps })).monitor;
  expect([problems.length, verdicts.length, verdicts[0]?.rule]).toEqual([10, 11, 'k5']);
});

test.each<[string, Case, number]>([
  ['a cut of a limit in use', { ...cut(), steps: [CALM, { ...QUIET, seconds: 1739 }] }, 1],
  ['a cut after 30 idle minutes', { ...cut(), steps: [CALM, { ...QUIET, seconds: 1740 }] }, 0],
  ['a raise', cut({ previous: perMinute(5) }), 0],
  ['a cut before blocks', { ...cut(), steps: [BLOCKS] }, 0],
  ['a cut after a takeover', { ...cut(), edits: [edit(9, {}), edit(5, TAKEOVER), edit(1, {})] }, 1],
])('%s is one change, with a command only if it can harm', async (_, given, commands) => {
  const { changes } = (await run(given)).monitor;
  expect(changes).toMatchObject([
    { change: { rule: 'user', atMs: ago(1) }, undo: { length: commands } },
  ]);
});

test.each<[Setup, string]>([
  [{}, '6 60000 6'],
  [{ shop: limit('user 6/minute').replace('{', '{ shadow_mode: true,') }, '6 60000 6 shadow'],
  [{ overrides: [scale(2), OPEN] }, '12 60000 12  open'],
])('with %j, the stored history identifies the limit in effect as "%s"', async (setup, size) => {
  expect((await run({ ...setup, steps: [CALM] })).history?.minutes[0]?.size).toBe(size);
});

const ATTACKED = [
  CALM,
  CALM,
  CALM,
  CALM,
  { allowed: 100 },
  { allowed: 100, rejected: 5000, hit: 2 },
];

test.each<[string, Step[], number]>([
  ['not within a minute', [...LOSS.steps, { ...HIDDEN, seconds: 59 }], 59],
  ['after a minute', [...LOSS.steps, HIDDEN], 0],
  ['when its doubt ends', [...ATTACKED, { ...HIDDEN, hit: 9, seconds: 55 }], 0],
])('an ongoing loss is stored again %s', async (_, steps, ageSeconds) => {
  const seenMs = NOW + 20_000 - 1000 * ageSeconds;
  expect((await run({ steps })).history?.episode?.seenMs).toBe(seenMs);
});

const listOf = (requests: number) =>
  `{ key: ip, cidr: [10.0.0.0/8], rate_limit: { unit: minute, requests_per_unit: ${requests} } }`;

test.each([
  ['a network that 0.15.0 recorded', 0, null, 0],
  ['a network that 0.15.0 recorded beside a limit', 0, perMinute(60), 0],
  ['a cut of its number', 60, perMinute(60), 1],
])("a blocklist's own history, after %s", async (_, before, previous, problems) => {
  const rule = 'ip_10.0.0.0/8';
  const calls = { allowed: 0, rejected: 200, clients: 9, hit: 9, rules: [rule] };
  const { monitor } = await run({
    shop: listOf(before),
    edits: [edit(1, { rule, previous })],
    steps: [calls, { ...calls, newly: 200, reload: listOf(0) }],
  });
  expect(monitor.problems).toHaveLength(problems);
});
