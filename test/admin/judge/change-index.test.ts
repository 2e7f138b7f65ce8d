import { expect, test } from 'vitest';
import { updateChangeIndex } from '../../../src/admin/judge/change-index.ts';
import type { LimitsEdit } from '../../../src/core/limits-edit.ts';

const LIMIT = { rule: 'user', name: 'user', change: 'was added', previous: null };
const createEdit = (domain: string, atMs: number): LimitsEdit => ({
  domain,
  atMs,
  fingerprint: '',
  limits: [LIMIT],
});
const createCut = (atMs: number) => ({ ...LIMIT, rule: 'path', domain: 'a', atMs, additions: [] });
const [A, B] = [createEdit('a', 1), createEdit('b', 2)];

test.each([
  ['nothing', [A, B], [createCut(1)], true],
  ['only the order of the domains', [B, A], [createCut(1)], true],
  ['an edit', [A, createEdit('b', 3)], [createCut(1)], false],
  ['the number of edits', [A], [createCut(1)], false],
  ['an unlisted cut', [A, B], [createCut(2)], false],
])('whether the index is kept if %s has changed', async (_, edits, cuts, isKept) => {
  const index = await updateChangeIndex(null, [A, B], [createCut(1)]);
  expect((await updateChangeIndex(index, edits, cuts)) === index).toBe(isKept);
});
