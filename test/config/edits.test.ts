import { expect, test } from 'vitest';
import { captureVersion, type LimitsVersion } from '../../src/config/edits/limits-version.ts';
import { summarizeEdit } from '../../src/config/edits/summarize-edit.ts';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../src/config/parsed-limits.ts';
import { encodeSlice } from '../../src/config/reload/descriptor-slice.ts';

const rule = (matcher: string, requests: number, more = ''): string =>
  `{ key: user, ${matcher}rate_limit: { unit: day, requests_per_unit: ${requests}${more} } }`;
const MANY = Array.from({ length: 1200 }, (_, n) => rule(`value: u${n}, `, 5));

async function toVersion(rules: readonly string[]): Promise<LimitsVersion> {
  const parsed = parseLimits('a.yaml', `domain: shop\ndescriptors: [${rules.join(', ')}]`);
  const slice = encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]));
  let version: LimitsVersion | undefined;
  for await (const passed of captureVersion([slice], (captured) => (version = captured)))
    expect(passed).toBe(slice);
  return version as LimitsVersion;
}

const summarize = async (before: readonly string[], after: readonly string[]) =>
  summarizeEdit('shop', await toVersion(before), await toVersion(after));

test.each([
  [
    'one of many rules',
    MANY,
    MANY.with(700, rule('value: u700, ', 50)),
    'user=u700: 50/day (was 5/day), 10 times higher',
    { change: 'went from 5/day to 50/day' },
  ],
  [
    'an exception to a default',
    [rule('', 9)],
    [rule('', 9), rule('value: eve, ', 1)],
    'user=eve: 1/day (was 9/day under rule user)',
    { isException: true, splitFrom: 'user' },
  ],
  [
    'the order of wildcards',
    [rule('value: ax*, ', 1), rule('value: a*, ', 2)],
    [rule('value: a*, ', 2), rule('value: ax*, ', 1)],
    '1/day (now 2/day',
    { previous: { requests: 1 } },
  ],
  [
    'a removed network',
    [rule('cidr: [10.0.0.0/8], ', 2), rule('value: a, ', 2)],
    [rule('value: a, ', 2)],
    'no limit (was 2/day)',
    { unlimited: [{ value: '10.0.0.0/8', isNetwork: true }] },
  ],
  [
    'a plan',
    [rule('', 1, ', plans: { pro: 600 }')],
    [rule('', 1, ', plans: { pro: 6 }')],
    'plans changed',
    { planFactor: 100 },
  ],
])('finds a change of %s', async (_, before, after, line, limit) => {
  const summary = await summarize(before, after);
  expect(summary?.lines[0]).toContain(line);
  expect(summary?.limits[0]).toMatchObject(limit);
});

test.each([
  ['', 'value: a, ', 1],
  ['', 'values: [a, b], ', 1],
  ['value: a*, ', 'value: ab*, ', 1],
  ['cidr: [10.0.0.0/8], ', 'cidr: [10.1.0.0/16], ', 1],
  ['value: a, ', 'value: b, ', 0],
  ['values: [a, b], ', 'values: [a, c], ', 0],
  ['cidr: [10.1.0.0/16, 10.2.0.0/16], ', 'cidr: [10.11.0.0/16, 10.2.0.0/16], ', 0],
])("an edit from '%s' to '%s' leaves %i narrower limits", async (before, after, count) => {
  const summary = await summarize([rule(before, 2)], [rule(after, 2)]);
  const removed = summary?.limits.filter(({ unlimited }) => unlimited !== undefined);
  expect(removed?.map(({ narrowedTo = [] }) => narrowedTo.length)).toEqual([count]);
});

test('a value that moves out of a list does not hide a typo in another', async () => {
  const after = [rule('value: aa, ', 2), rule('value: b, ', 2)];
  const summary = await summarize([rule('values: [a, b], ', 2)], after);
  expect(summary?.limits[0]).toMatchObject({ unlimited: [{ value: 'a' }], narrowedTo: [] });
});

test('a limit that is narrowed to many values names 50 of them', async () => {
  const summary = await summarize([rule('', 5)], MANY.slice(0, 100));
  expect(summary?.limits[0]?.narrowedTo).toHaveLength(50);
});

test('reordering literal rules is no edit', async () => {
  expect(await summarize(MANY, MANY.toReversed())).toBeNull();
});

test('an edit of every rule is bounded, and says so', async () => {
  const summary = await summarize(
    MANY,
    MANY.map((text) => text.replace(': 5', ': 6')),
  );
  expect(summary?.totals).toMatch(/^at least 0 new, 200 changed/);
  expect([summary?.lines.length, summary?.limits.length]).toEqual([21, 50]);
});
