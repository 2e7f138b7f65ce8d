import { expect, test } from 'vitest';
import { DigestSet } from '../../../src/cli/usage/digest-set.ts';

test('reports each text as new exactly once while the set grows', () => {
  const set = new DigestSet();
  const texts = Array.from({ length: 10_000 }, (_, index) => `customer=c${index}`);
  expect(texts.filter((text) => !set.add(text))).toEqual([]);
  expect(texts.filter((text) => set.add(text))).toEqual([]);
});
