import { expect, test } from 'vitest';
import { mergeOverrides } from '../../../src/customers/overrides/override-merge.ts';
import { addWrite, formatWriteId } from '../../../src/customers/replication/version-vector.ts';

const writeId = formatWriteId(1000, 'a');

function buildCopy(version: number, except: readonly string[]) {
  const what = { kind: 'force', mode: 'closed' } as const;
  const override = { domain: '*@00000000', what, untilMs: 9, by: 'ann', reason: 'abuse', writeId };
  const overrides = [except.length === 0 ? override : { ...override, except }];
  return { version, overrides, credits: [], vector: addWrite({}, writeId) };
}

test.each([
  [['shop'], [], ['shop']],
  [[], ['shop'], ['shop']],
  [['shop'], ['search', 'shop'], ['search', 'shop']],
  [['shop'], ['search'], ['search', 'shop']],
  [[], [], undefined],
])('an override that was cleared in %j and in %j stays cleared there', async (a, b, expected) => {
  const { overrides } = await mergeOverrides(buildCopy(1, a), buildCopy(2, b));
  expect(overrides.map(({ except }) => except?.toSorted())).toEqual([expected]);
});
