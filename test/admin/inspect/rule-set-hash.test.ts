import { expect, test } from 'vitest';
import { RuleSetHash } from '../../../src/admin/inspect/rule-set-hash.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { compileDomain } from '../../support/rules.ts';

function createRuleSet(...domains: readonly (readonly [domain: string, limit: string])[]): RuleSet {
  const rules = (limit: string) =>
    Array.from({ length: 600 }, (_, index) => ({ key: `k${index}`, limit }));
  const compiled = domains.map(
    ([name, limit]) => [name, compileDomain(name, rules(limit))] as const,
  );
  return { version: 1, domains: new Map(compiled), brokenDomains: new Set() };
}

async function computeHash(set: RuleSet): Promise<number> {
  const hash = new RuleSetHash();
  await hash.update(set);
  return hash.value;
}

test('gives the same hash for the same rules in any load order', async () => {
  const first = await computeHash(createRuleSet(['a', '1/hour'], ['b', '2/hour']));
  expect(first).toBeGreaterThan(0);
  expect(Number.isSafeInteger(first)).toBe(true);
  expect(await computeHash(createRuleSet(['b', '2/hour'], ['a', '1/hour']))).toBe(first);
  expect(await computeHash(createRuleSet(['a', '1/hour'], ['b', '3/hour']))).not.toBe(first);
  expect(await computeHash(createRuleSet(['a', '1/hour']))).not.toBe(first);
});

test('keeps the hash of the last load while an earlier one is still being computed', async () => {
  const hash = new RuleSetHash();
  const last = createRuleSet(['a', '2/hour']);
  await Promise.all([hash.update(createRuleSet(['a', '1/hour'])), hash.update(last)]);
  expect(hash.value).toBe(await computeHash(last));
});
