/** What a call counts toward if its client canceled it while the process was paused. */
import { expect, test } from 'vitest';
import { runScenario, testScenarios } from '../scenario.ts';

const LIMITS = `descriptors:
  - { key: fixed, rate_limit: { unit: minute, requests_per_unit: 2, block_for: 15m } }
  - { key: sliding, rate_limit: { unit: minute, requests_per_unit: 2, algorithm: sliding_window, block_for: 15m } }
  - { key: bucket, rate_limit: { unit: day, requests_per_unit: 2, algorithm: token_bucket, block_for: 15m } }
  - { key: slots, concurrent: { requests: 2, expires: 2h } }
  - { key: almost, rate_limit: { unit: minute, unit_multiplier: 59, requests_per_unit: 9 } }
  - { key: hourly, rate_limit: { unit: hour, requests_per_unit: 9 } }
  - { key: smooth, rate_limit: { unit: hour, requests_per_unit: 9, algorithm: sliding_window } }
  - { key: billed, rate_limit: { unit: day, requests_per_unit: 9, keep_periods: 1 } }
  - { key: brief, rate_limit: { unit: minute, requests_per_unit: 9, keep_periods: 1 } }
  - { key: tokens, rate_limit: { unit: minute, requests_per_unit: 9 } }
  - { key: recent, rate_limit: { unit: minute, requests_per_unit: 2, algorithm: sliding_window } }
  - { key: drip, rate_limit: { unit: day, requests_per_unit: 9, algorithm: token_bucket } }
  - { key: quota, quota_mode: true, rate_limit: { unit: minute, requests_per_unit: 2 } }
  - { key: banned, rate_limit: { unit: minute, requests_per_unit: 0 } }
`;

testScenarios(LIMITS, {
  ...Object.fromEntries(
    ['fixed', 'sliding', 'bucket'].map((key) => [
      `expired calls leave a short limit to the open calls: ${key}`,
      `${key}=a expired x5, ${key}=a x2, ${key}=a rejected lockout`,
    ]),
  ),
  'expired calls take no concurrency slot': 'slots=a expired x5, slots=a x2, slots=a rejected',
  'expired calls count toward windows of an hour or more': `almost=a + hourly=a + smooth=a expired x3,
    count almost=a 0, count hourly=a 3, count smooth=a 3`,
  'expired calls count toward windows that are 20 times as long as the pause': `tokens=a + recent=a expired pause=3000 x2,
    count tokens=a 2, count recent=a 2, recent=a rejected`,
  'expired calls skip a window that is less than 20 times as long as the pause': `tokens=a + recent=a expired pause=3001,
    count tokens=a 0, count recent=a 0`,
  'a brief pause adds nothing to buckets, concurrency limits and limits with block_for': `fixed=a + sliding=a + drip=a + slots=a expired pause=500,
    count fixed=a 0, count sliding=a 0, count drip=a 0, count slots=a 0`,
  ...Object.fromEntries(
    ['charge: all', 'charge: all_or_nothing', 'stop-when-over', 'cache'].map((setting) => [
      `a short limit that counts expired calls keeps none from long limits or bills, with ${setting}`,
      `with ${setting}, tokens=a@9, tokens=a + recent=a + hourly=a + billed=a expired pause=500 x5,
        count hourly=a 5, count billed=a 5, usage allowed=5, tokens=a rejected`,
    ]),
  ),
  'an exhausted short quota keeps no all-or-nothing call from long limits': `with charge: all_or_nothing,
    quota=a x2, quota=a + billed=a expired pause=500 x5, count billed=a 5, usage allowed=5`,
  'a short quota counts expired calls that are not all-or-nothing':
    'quota=a expired pause=500, count quota=a 1',
  'expired calls count toward a short limit with keep_periods':
    'brief=a expired x3, count brief=a 3',
  'expired calls are billed beyond a short limit':
    'fixed=a + billed=a expired x5, count billed=a 5, usage allowed=5',
  'a request-level cost of 1 is the default cost': 'tokens=a addend=1 expired, count tokens=a 0',
  'explicit costs count': `tokens=a@1 expired, tokens=a@2 expired, tokens=a addend=3 expired,
    count tokens=a 6`,
  'a reported cost of 1 counts': 'tokens=a,weir_cost=reported expired, count tokens=a 1',
  'refunds apply': 'tokens=a@5, tokens=a@-2 expired, count tokens=a 3',
  'a zero-hit check still marks later costs as payments': `with charge: all_or_nothing,
    tokens=a@0 expired, tokens=a@20 rejected, count tokens=a 20`,
  'the call that releases a slot counts in full': `slots=a, slots=a,weir_place=SLOT@-1 + tokens=a expired,
    count slots=a 0, count tokens=a 1`,
  'a limit of 0 still keeps the request off the bill':
    'banned=a + billed=a expired rejected, usage rejected=1 charged=1',
  'a call with an idempotency key counts': 'tokens=a id=k expired, count tokens=a 1',
});

test('observers do not see a dropped limit as a descriptor without a rule', () => {
  const seen: unknown[] = [];
  runScenario(
    LIMITS,
    'fixed=a expired, hourly=a expired, recent=a expired pause=500 x3, tokens=a',
    {
      decisionObserver: { onDecision: ({ checks }) => seen.push(checks[0]?.rule?.path) },
    },
  );
  expect(seen).toEqual(['hourly', 'recent', 'recent', 'tokens']);
});
