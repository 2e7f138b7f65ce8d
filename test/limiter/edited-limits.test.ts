/** A limit keeps its count when the list of limits around it is edited. */
import { describe, expect, test } from 'vitest';
import { parseTestDescriptors } from '../support/limits-text.ts';
import { compileDomain, testDescriptor } from '../support/rules.ts';
import { createWorld, summarize } from './world.ts';

const USED = 10;

function buildRules(limits: string, algorithm: string) {
  const items = limits.split(' + ').map((limit) => {
    const [amount = '', name = '', mode = ''] = limit.split(' ');
    const shadowField = mode === 'shadow' ? ', shadow_mode: true' : '';
    return `{ ${name && `name: ${name}, `}requests_per_unit: ${amount}, unit: year${algorithm}${shadowField} }`;
  });
  return parseTestDescriptors(`domain: d\ndescriptors: [{ key: user, rate_limits: [${items}] }]\n`);
}

describe.each([['fixed_window'], ['sliding_window']])('%s', (algorithm) => {
  test.each([
    ['a shadow limit is added before it', '20 now', '5 next shadow + 20 now', 10],
    ['a shadow limit is added after it', '20 now', '20 now + 5 next shadow', 10],
    ['a shadow limit is swapped with it', '20 now + 5 next shadow', '5 next shadow + 20 now', 10],
    ['a shadow limit is enforced', '20 now + 15 next shadow', '20 now + 15 next', 5],
    ['a shadow limit replaces it', '30 now + 15 next shadow', '30 now shadow + 15 next', 5],
    ['its number is raised', '20 + 5 next shadow', '30 + 5 next shadow', 20],
    ['it gets a name', '20 + 5 next shadow', '20 now + 5 next shadow', 10],
    ['it gets another name', '20 a + 30 z', '20 z + 30 a', 10],
    ['two enforced limits are swapped', '20 a + 30 b', '30 b + 20 a', 10],
    ['it is raised above another', '20 a + 30 b', '40 a + 30 b', 20],
    ['another is lowered below it', '20 a + 30 b', '20 a + 15 b', 5],
    ['another enforced limit is added before it', '20 now', '30 more + 20 now', 10],
    ['the other limit is removed', '30 more + 20 now', '20 now', 10],
  ])('%s: %s becomes %s', (_edit, before, after, remaining) => {
    const algorithmField = `, algorithm: ${algorithm}`;
    const first = createWorld(buildRules(before, algorithmField));
    for (let sent = 0; sent < USED; sent += 1) first.ask('user=ann');
    const next = createWorld(buildRules(after, algorithmField), { store: first.store });
    const answers = Array.from({ length: 3 * USED }, () => summarize(next.ask('user=ann')));
    expect(answers.filter((answer) => answer.startsWith('OK'))).toHaveLength(remaining);
  });
});

/** The keys match those of 0.2.0 if the enforced limit comes first. */
test.each([
  ['20 now', ['y1:d,4:user=ann']],
  ['20 now + 5 next shadow', ['y1:d,4:user=ann', 'y#4:next,1:d,4:user=ann']],
  ['20 now + 30 more', ['y1:d,4:user=ann', 'y#4:more,1:d,4:user=ann']],
  // Keys contain nothing that can be edited. Unnamed limits are distinguished by their position.
  ['5  shadow + 20  + 6  shadow', ['y#1,1:d,4:user=ann', 'y1:d,4:user=ann', 'y#2,1:d,4:user=ann']],
])('keys of %s', (limits, keys) => {
  const checks = compileDomain('d', buildRules(limits, '')).matchEach(testDescriptor('user=ann'));
  expect(checks.map(({ key }) => key)).toEqual(keys);
});
