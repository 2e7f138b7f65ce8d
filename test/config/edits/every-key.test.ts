/** Walks the field table, so that a new key cannot be left out of `weir diff` or `weir status`. */
import { expect, test } from 'vitest';
import { FIELD_TABLE } from '../../../src/config/schema/field-table.ts';
import type { Level } from '../../../src/config/schema/field-types.ts';
import { diffFiles, hashFile } from './judge-edit.ts';
import { copy, listExamples, listFields, listMaps, parseTree, type Tree } from './random-edits.ts';

/** What a key needs beside it, in the limit and in the descriptor. */
const NEEDS: Readonly<Record<string, readonly [limit: Tree, descriptor?: Tree]>> = {
  burst: [{ algorithm: 'token_bucket' }],
  timezone: [{ calendar: true }],
  week_starts: [{ calendar: true, unit: 'week' }],
  values: [{}, { value: undefined }],
  cidr: [{}, { value: undefined }],
  rate_limits: [{}, { rate_limit: undefined }],
  exempt: [{}, { rate_limit: undefined }],
};

function build(level: Level, name: string, value: unknown, requests = 9) {
  const [own, more] = NEEDS[name] ?? [];
  const unit = name === 'unlimited' && value ? undefined : 'month';
  const limit = { unit, requests_per_unit: requests, replaces: [{ name: 'z' }], ...own };
  const descriptor = {
    key: 'k',
    value: 'a*',
    ...(level === 'rate_limits' ? { rate_limits: [limit] } : { rate_limit: limit }),
    ...(level === 'concurrent' && { concurrent: { requests: 1, expires: '1m' } }),
    ...(level === 'on_limit' && { on_limit: { body: 'z' } }),
    descriptors: [{ key: 'j', value: 'a' }],
    ...more,
  };
  const file = { domain: 'd', required_keys: ['k'], descriptors: [descriptor] };
  Object.assign(listMaps(file).find((map) => map.level === level)?.map ?? {}, {
    [name]: copy(value),
  });
  const parsed = parseTree(file);
  expect(parsed.problems.filter(({ severity }) => severity === 'error')).toEqual([]);
  return parsed;
}

const LEVELS = new Set(FIELD_TABLE.map(({ innerLevel }): Level => innerLevel ?? 'root'));
const KEYS = [...LEVELS].flatMap((level) =>
  listFields(level).map((field) => ({ level, name: field.name, field })),
);

test.each(KEYS)('an edit of $name in $level is found', async ({ level, name, field }) => {
  const [first, second] = listExamples(field);
  const [old, next] = [build(level, name, first), build(level, name, second)];
  expect(diffFiles(old, next)).not.toEqual([]);
  // The recorder adds the domain's name to this hash.
  if (name !== 'domain') expect(await hashFile(old)).not.toBe(await hashFile(next));
  // A change of the rate must not hide the key.
  expect(diffFiles(old, build(level, name, second, 18))).not.toEqual(
    diffFiles(old, build(level, name, first, 18)),
  );
});
