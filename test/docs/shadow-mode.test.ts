// @module-tag slow
/** Follows "Try a limit in shadow mode" in docs/guides/everyday-limits.md on simulated replicas. */
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { ChangedRules } from '../../src/check/limits/prediction/changed-rules.ts';
import { buildOverrides } from '../../src/check/limits/prediction/live-overrides.ts';
import { formatChange, formatTotals } from '../../src/config/edits/format-comparison.ts';
import { HOUR_MS, MINUTE_MS } from '../../src/core/counting/limit-history.ts';
import {
  compile,
  SimulatedFleet,
  type TrafficSource,
} from '../check/limits/prediction/simulated-fleet.ts';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import { findRecipe } from '../support/docs/limits-page.ts';
import { startReplica } from '../support/replica-pair.ts';

const PAGE = 'guides/everyday-limits.md';
const START_MS = Date.UTC(2026, 5, 1);
const MAX_REJECTED = 0.2;

const FILE = parse(findRecipe('Try a limit in shadow mode').limits);
const [NOW, TRIAL] = FILE.descriptors[0].rate_limits;
const FIRST_EDIT = parse(readCodeBlock(PAGE, 'name: now, unit: minute, requests_per_unit: 20'));
const SECOND_EDIT = FIRST_EDIT.slice(0, 1);

const compileRule = (rate_limits: readonly object[]): ReturnType<typeof compile> =>
  compile(stringify({ on_limit: FILE.on_limit, descriptors: [{ key: 'user', rate_limits }] }));

/** Each minute, Ann sends 25 requests, and 25 other users send one each. */
const traffic: TrafficSource = (secondMs) => {
  const second = (secondMs % MINUTE_MS) / 1000;
  if (second >= 25) return [];
  return ['ann', `u${second}`].map((user) => ({ atMs: secondMs, descriptors: [`user=${user}`] }));
};

const startFleet = (limits: readonly object[]): SimulatedFleet =>
  new SimulatedFleet(compileRule(limits), traffic, buildOverrides([], []), START_MS);

/** Returns what `weir diff` reports from the history alone. */
async function checkEdit(old: readonly object[], next: readonly object[]) {
  const fleet = startFleet(old);
  fleet.run(HOUR_MS);
  const { code, lines } = await fleet.check(compileRule(next), 0, MAX_REJECTED);
  const { comparison } = new ChangedRules({ old: compileRule(old), next: compileRule(next) });
  const changes = [...comparison.changes.flatMap(formatChange), formatTotals(comparison)];
  return { code, output: [...changes, '', ...lines] };
}

test('weir diff passes the first edit, and prints what the page shows', async () => {
  const [command, ...output] = readCodeBlock(PAGE, '$ weir diff')
    .replaceAll(/^ {3}/gm, '')
    .trimEnd()
    .split('\n');
  expect(command).toContain(`--max-rejected ${100 * MAX_REJECTED}%`);
  expect(await checkEdit([NOW, TRIAL], FIRST_EDIT)).toEqual({ code: 0, output });
});

test('the history passes the second edit, but cannot predict both together', async () => {
  expect(await checkEdit(FIRST_EDIT, SECOND_EDIT)).toMatchObject({ code: 0 });
  expect(await checkEdit([NOW, TRIAL], SECOND_EDIT)).toMatchObject({ code: 2 });
});

test('only the first edit starts rejecting, and the counters carry over in both', () => {
  const fleet = startFleet([NOW, TRIAL]);
  expect(fleet.run(21_000)).toBe(0);
  // Ann has used up the new limit, and sends half of the requests.
  for (const edit of [FIRST_EDIT, SECOND_EDIT]) {
    fleet.reload(compileRule(edit));
    expect(fleet.run(2000)).toBe(0.5);
  }
});

test.each([
  { name: 'a first limit', others: [], trial: TRIAL },
  {
    name: 'an hourly limit',
    others: [NOW],
    trial: { ...TRIAL, unit: 'hour', requests_per_unit: 1200 },
  },
])('the history predicts removing shadow_mode from $name', async ({ others, trial }) => {
  const { shadow_mode: _, ...enforced } = trial;
  const { code, output } = await checkEdit([...others, trial], [...others, enforced]);
  expect(code).toBe(0);
  expect(output.join('\n')).toMatch(/would have rejected 1\d%/);
});

test("with plans, the history cannot predict the edit, and the page's query gives the share", async () => {
  const [now, trial] = [
    { ...NOW, plans: { pro: 500 } },
    { ...TRIAL, plans: { pro: 50 } },
  ];
  const { output } = await checkEdit(
    [now, trial],
    [{ ...FIRST_EDIT[0], plans: trial.plans }, trial],
  );
  expect(output.join('\n')).toContain('cannot predict this edit');

  const limits = { domain: 'shop', descriptors: [{ key: 'user', rate_limits: [now, trial] }] };
  const { allowed, metrics } = await startReplica(stringify(limits), { windowSeconds: 60 });
  expect(await allowed('user=ann', 25)).toBe(25);
  const samples = (await metrics()).split('\n');
  const query = readCodeBlock(PAGE, 'outcome="shadowed"');
  const sums = [...query.matchAll(/(\w+\{)(.*?)\}/g)].map(([, name = '', labels = '']) =>
    samples
      .filter((line) => [name, ...labels.split(', ')].every((part) => line.includes(part)))
      .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0),
  );
  expect(sums).toEqual([5, 25]);
});
