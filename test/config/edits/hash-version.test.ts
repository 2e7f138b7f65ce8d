import { expect, test } from 'vitest';
import { hashFile } from './judge-edit.ts';
import { parse } from './limits.ts';

test.each([
  ['{ a, 1/day }, { a=b }', '{ a=b }, { a, 1/day }', true],
  ['{ a, metadata: { x: 1, z: 2 } }', '{ a, metadata: { z: 2, x: 1 } }', true],
  [
    '{ a, 1/day }; costs: upfront',
    '{ a, 1/day, costs: upfront, critical: false }; costs: upfront',
    true,
  ],
  ['{ a, metadata: { x: false } }', '{ a, metadata: {} }', false],
  ['{ a=b*, 1/day }, { a=*c }', '{ a=*c }, { a=b*, 1/day }', false],
  ['{ a, descriptors: [{ c }] }, { b }', '{ a }, { b, descriptors: [{ c }] }', false],
  ['', '; required_keys: [a]', false],
])('%s and %s have the same hash: %s', async (first, second, isSame) => {
  expect((await hashFile(parse(first))) === (await hashFile(parse(second)))).toBe(isSame);
});
