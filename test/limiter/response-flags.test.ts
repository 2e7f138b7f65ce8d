/** The response flags that feed the shadow mode and degradation metrics. */
import { expect, test } from 'vitest';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import type { TestDescriptor } from '../support/rules.ts';
import { createWorld } from './world.ts';

const RULES: TestDescriptor[] = [
  { key: 'one', limit: '1/hour' },
  { key: 'shadow', limit: '1/hour', shadowMode: true },
  { key: 'quota', limit: '1/hour', quotaMode: true },
  { key: 'trial', limit: '1/hour', quotaMode: true, shadowMode: true },
  { key: 'free', limit: 'unlimited', shadowMode: true },
];

/** Checks the second response, because the first request exhausts every limit. */
test.each<[string, boolean, Partial<LimiterOptions>]>([
  ['shadow=a', true, {}],
  ['free=a', false, {}],
  ['elsewhere=a', false, {}],
  ['one=a', true, { isGlobalShadowMode: true }],
  // The other quota would allow the first request even without shadow mode.
  ['trial=a;quota=b', false, {}],
  ['trial=a', true, {}],
  // Another limit rejects the request anyway.
  ['shadow=a;one=a', false, {}],
])('%s is allowed only by shadow mode: %s %o', (text, isShadowed, options) => {
  const { ask } = createWorld(RULES, options);
  expect(ask(text)).toMatchObject({ isShadowed: false, isDegraded: false });
  if (text.includes('quota')) ask('trial=a');
  else ask(text);
  const answer = text.includes('quota') ? ask('trial=a;quota=c') : ask(text);
  expect(answer).toMatchObject({ isShadowed });
});

test('marks a response as degraded if any descriptor is, even if the call fails', () => {
  const answers: unknown[] = [];
  for (const isUnserved of [false, true]) {
    const { ask } = createWorld(RULES, {
      store: {
        charge: (groups, listener) => {
          for (const group of groups) {
            const [first] = group.charges;
            if (first !== undefined) first.degraded = 'timeout';
            if (isUnserved) group.failure = { code: 'timeout', text: 'late' };
          }
          listener.onComplete(groups);
        },
      },
    });
    answers.push(ask('one=a;quota=a'));
  }
  expect(answers).toMatchObject([
    { isDegraded: true, usedFailureMode: true },
    { kind: 'store', response: { isDegraded: true, usedFailureMode: true } },
  ]);
});

test('does not flag an override as a failure', () => {
  const { ask, overrides, clock } = createWorld(RULES);
  const terms = { untilMs: clock + 1000, by: 'ann', reason: 'incident' };
  expect(overrides.force('d', 'open', terms)).toBeNull();
  expect(ask('one=a')).toMatchObject({ isDegraded: true, usedFailureMode: false });
});
