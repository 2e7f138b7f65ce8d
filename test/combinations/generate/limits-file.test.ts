import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { isError } from '../../../src/config/problem.ts';
import { FIELD_TABLE } from '../../../src/config/schema/field-table.ts';
import { SEED } from '../../support/seeded.ts';
import { EXCLUDED_KEYS, generateDomain } from './limits-file.ts';
import { Random } from './random.ts';

const random = new Random(SEED);
const FILES = Array.from({ length: 200 }, () => generateDomain(random, 'shop').file);

function listKeys(value: unknown): string[] {
  if (Array.isArray(value)) return value.flatMap(listKeys);
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) => {
    const hasUserKeys = FIELD_TABLE.some(({ name, kind }) => name === key && kind === 'names');
    return [key, ...(hasUserKeys ? [] : listKeys(inner))];
  });
}

test('every limits-file key is either generated or excluded with a reason', () => {
  const handled = [...new Set(listKeys(FILES)), ...Object.keys(EXCLUDED_KEYS)];
  const advice = 'Add a new key to the generator and the oracle, or to EXCLUDED_KEYS';
  expect(handled.sort(), advice).toEqual(FIELD_TABLE.map(({ name }) => name).sort());
});

test('generated limits files have no errors', { tags: 'slow' }, () => {
  const problems = FILES.flatMap((file) => parseLimits('shop.yaml', stringify(file), []).problems);
  expect(problems.filter(isError)).toEqual([]);
});
