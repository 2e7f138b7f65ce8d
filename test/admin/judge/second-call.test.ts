import { expect, test } from 'vitest';
import { SecondCallWatch } from '../../../src/admin/judge/second-call.ts';
import type { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import { compile, limit, SLOTS } from '../problems/fixtures.ts';

/** The first calls so far, and other totals that have changed. */
type Poll = [seconds: number, allowedCharges: number, totals?: Partial<RuleTally>];
const TOKENS = limit('user 21/minute');
const ONE_SLOT = SLOTS.replace('6', '1');
const held = (slots: number, more = {}) => ({ peakUtilization: slots / 6, ...more });
const [COST, SECOND_COST] = [{ within: 1 }, { within: 2 }];
const RELEASED = held(1, { refunds: 1 });
const RARE_COSTS: Poll[] = [
  [0, 1, COST],
  [1, 2],
  [2, 51, SECOND_COST],
];

test.each<[string, string, 'missing' | 'awaited' | null, ...Poll[]]>([
  ['99 checks', TOKENS, null, [0, 99]],
  ['100 checks for 2 minutes', TOKENS, 'awaited', [1, 100], [121, 100]],
  ['100 checks for longer', TOKENS, 'missing', [1, 100], [122, 100]],
  ['checks after a long idle time', TOKENS, 'awaited', [0, 0], [999, 100]],
  ['a cost', TOKENS, null, [0, 100, COST]],
  ['a rejected cost', TOKENS, null, [0, 100, { over: 1 }]],
  ['a cost in shadow mode', TOKENS, null, [0, 100, { shadowed: 1 }]],
  ['a refund, but no cost', TOKENS, 'awaited', [0, 100, { refunds: 1 }]],
  ['a cost on another replica', TOKENS, null, [0, 100, { previousPeakUtilization: 0.1 }]],
  ['99 checks since a cost', TOKENS, null, [0, 500, COST], [1, 599]],
  ['100 checks since its first cost', TOKENS, 'awaited', [0, 100], [1, 500, COST], [200, 600]],
  ['frequent costs that stop', TOKENS, 'awaited', [0, 1, COST], [1, 900, SECOND_COST], [2, 1000]],
  ['a run under 10 times the longest', TOKENS, null, ...RARE_COSTS, [3, 550]],
  ['a run 10 times the longest', TOKENS, 'awaited', ...RARE_COSTS, [3, 551]],
  ['room for only 20 events', limit('user 20/minute'), null, [0, 100]],
  ['lockouts', limit('user 21/minute', 'block_for: 1h'), null, [0, 100]],
  ['2 slots in use', SLOTS, null, [0, 9, held(2)], [99, 99]],
  ['3 slots until they expire', SLOTS, 'awaited', [0, 3, held(3, COST)], [60, 3]],
  ['3 slots that have expired', SLOTS, 'missing', [0, 3, held(3)], [61, 3, held(0)]],
  ['a release', SLOTS, null, [0, 3, held(3)], [61, 3, { refunds: 1 }]],
  ['slots soon after a release', SLOTS, null, [0, 1, { refunds: 1 }], [1, 4, held(3)]],
  ['releases that stop', SLOTS, 'missing', [0, 1, { refunds: 1 }], [1, 4, held(3)], [62, 4]],
  ['few slots since a release', SLOTS, null, [0, 3, held(3)], [1, 3, RELEASED], [2, 4], [99, 5]],
  ['its only slot in use', ONE_SLOT, null, [0, 1, { peakUtilization: 1 }]],
  ['a request beyond its only slot', ONE_SLOT, 'awaited', [0, 1, { peakUtilization: 2 }]],
])('a limit with %s', (_, shop, expected, ...polls) => {
  const [rule, watch] = [compile(shop).rules[0]!, new SecondCallWatch()];
  const results = polls.map(([seconds, allowedCharges, totals]) =>
    watch.update(rule, Object.assign(rule.tally!, { allowedCharges }, totals), 1000 * seconds),
  );
  const text = expect.stringContaining(shop.includes('concurrent') ? 'no release' : 'no cost');
  expect(results.at(-1)).toEqual(expected && { kind: `second_call_${expected}`, text });
});
