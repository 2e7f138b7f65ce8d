import { expect, test } from 'vitest';
import { ChangedRules } from '../../../../src/check/limits/prediction/changed-rules.ts';
import { compileDomains } from '../../../../src/config/edits/compile-descriptors.ts';
import { parse } from '../../../config/edits/limits.ts';

const relate = (before: string, after: string): ChangedRules =>
  new ChangedRules({ old: compileDomains([parse(before)]), next: compileDomains([parse(after)]) });
const [PREFIX, SUFFIX] = ['{ a=b*, 9/day }', '{ a=*c, 5/day }'];

test('labels are listed, but leave nothing to observe', () => {
  const labeled =
    '{ a=b*, 9/day(name: x), metadata: { a: 1 }, detailed_metric: true, value_to_metric: true }';
  const { comparison, domains, isOnlyLoosened } = relate(PREFIX, labeled);
  expect([comparison.changes.length, domains, isOnlyLoosened]).toEqual([1, [], true]);
});

test.each([
  ['a swap', `${PREFIX}, ${SUFFIX}`, `${SUFFIX}, ${PREFIX}`, ['a=b*c']],
  ['a new limit', PREFIX, `${SUFFIX}, ${PREFIX}`, ['a=*c']],
  [
    'a new limit that is looser elsewhere',
    `${PREFIX}, { a, 1/day }`,
    `${SUFFIX}, ${PREFIX}, { a, 1/day }`,
    ['a=b*c'],
  ],
])('the overlap of %s needs one prediction', (_, before, after, names) => {
  const stricter = relate(before, after).all.filter(({ isOnlyLoosened }) => !isOnlyLoosened);
  expect(stricter.map(({ name }) => name)).toEqual(names);
});

test('an unknown effect makes the whole domain be observed', () => {
  const changed = relate('{ a=10.1.*, 9/day }, { a, cidr: [10.0.0.0/8] }', '{ a=10.1.*, 9/day }');
  expect([changed.domains, changed.isOnlyLoosened]).toEqual([['shop'], false]);
});
