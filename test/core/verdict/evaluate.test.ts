import { describe, expect, it } from 'vitest';
import type { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import {
  computeOverallCode,
  evaluateAllOrNothing,
  evaluateCheck,
} from '../../../src/core/verdict/evaluate.ts';
import {
  buildLimitHeaders,
  buildResponseHeaders,
  type HeaderOptions,
  selectReportedCheck,
} from '../../../src/core/verdict/headers.ts';
import { Code, REMAINING_UNLIMITED } from '../../../src/core/verdict/response.ts';
import { toBlockedRule } from '../../../src/customers/store/blocked-rule.ts';
import { type TestRule, testDescriptor, testRule } from '../../support/rules.ts';

function evaluate(before: number, after: number, extra: TestRule = {}, isRefund = false): Check {
  const check = new Check();
  check.rule = testRule(extra);
  check.limit = check.rule.limit;
  check.stats = check.rule.stats;
  check.hits = Math.abs(after - before);
  check.isRefund = isRefund;
  Object.assign(check, { before, after, resetMs: 1500 });
  evaluateCheck(check);
  return check;
}

function counts(check: Check): number[] {
  const { withinLimit, nearLimit, overLimit, shadowMode } = check.stats as RuleStats;
  return [withinLimit, nearLimit, overLimit, shadowMode];
}

describe('evaluateCheck', () => {
  it.each([
    // before, after, code, remaining, [within, near, over, shadow]
    ['well within', 0, 1, Code.OK, 9, [1, 0, 0, 0]],
    ['at the near threshold', 7, 8, Code.OK, 2, [1, 0, 0, 0]],
    ['past the near threshold', 8, 9, Code.OK, 1, [1, 1, 0, 0]],
    ['across the near threshold', 6, 10, Code.OK, 0, [4, 2, 0, 0]],
    ['a peek at the limit', 10, 10, Code.OK, 0, [0, 0, 0, 0]],
    ['one past the limit', 10, 11, Code.OVER_LIMIT, 0, [0, 0, 1, 0]],
    ['across the limit', 9, 12, Code.OVER_LIMIT, 0, [0, 1, 2, 0]],
    ['across near and limit', 0, 11, Code.OVER_LIMIT, 0, [0, 2, 1, 0]],
    ['a peek beyond the limit', 11, 11, Code.OVER_LIMIT, 0, [0, 0, 0, 0]],
  ] as const)('%s', (_name, before, after, code, remaining, stats) => {
    const check = evaluate(before, after);
    expect([check.code, check.remaining, counts(check)]).toEqual([code, remaining, stats]);
  });

  it('returns OK in shadow mode, records the hits and reports 0 remaining', () => {
    const check = evaluate(9, 12, { shadowMode: true });
    expect([check.code, check.remaining, counts(check)]).toEqual([Code.OK, 0, [0, 1, 2, 2]]);
  });

  it('returns OK for a refund and records no hits', () => {
    const check = evaluate(20, 15, {}, true);
    expect([check.code, check.remaining, counts(check)]).toEqual([Code.OK, 0, [0, 0, 0, 0]]);
  });

  it('reports the remaining quota after a refund', () => {
    expect(evaluate(9, 4, {}, true).remaining).toBe(6);
  });

  it('a limit of 0 rejects any hit, but allows a peek at a count of 0', () => {
    expect(evaluate(0, 1, { requestsPerUnit: 0, nearThreshold: 0 }).code).toBe(Code.OVER_LIMIT);
    expect(evaluate(0, 0, { requestsPerUnit: 0, nearThreshold: 0 }).code).toBe(Code.OK);
  });

  it('reports the maximum remaining quota for an unlimited rule', () => {
    const check = evaluate(0, 0, { unlimited: true });
    expect([check.code, check.remaining]).toEqual([Code.OK, REMAINING_UNLIMITED]);
  });

  it.each([false, true])(
    'records a rejection by the over-limit cache, with shadow mode %s',
    (shadowMode) => {
      const check = new Check();
      check.rule = testRule({ shadowMode });
      check.stats = check.rule.stats;
      check.hits = 3;
      check.isKnownOver = true;
      evaluateCheck(check);
      expect(check.code).toBe(shadowMode ? Code.OK : Code.OVER_LIMIT);
      expect(counts(check)).toEqual([0, 0, 3, shadowMode ? 3 : 0]);
      expect(check.stats.overLimitWithLocalCache).toBe(3);
    },
  );

  it('leaves an unmatched descriptor OK', () => {
    const check = new Check();
    evaluateCheck(check);
    expect([check.code, check.remaining]).toEqual([Code.OK, 0]);
  });
});

describe('evaluateAllOrNothing', () => {
  /** The hits and the store's reading, for a limit of 10 per hour with a near threshold of 8. */
  type Row = readonly [hits: number, before: number, after: number, extra?: Partial<Check>];
  type Result = readonly [code: Code, remaining: number, counts: number[]];
  const shadow = { isBinding: false };

  it.each<[string, ...{ given: Row; expected: Result }[]]>([
    [
      'all are within their limits: each is evaluated independently',
      { given: [1, 0, 1], expected: [Code.OK, 9, [1, 0, 0, 0]] },
      { given: [2, 7, 9], expected: [Code.OK, 1, [2, 1, 0, 0]] },
    ],
    [
      'one is over: all its hits count as over, and the other records nothing',
      { given: [3, 9, 12], expected: [Code.OVER_LIMIT, 0, [0, 0, 3, 0]] },
      { given: [3, 9, 9], expected: [Code.OK, 1, [0, 0, 0, 0]] },
    ],
    [
      'a counter that appears twice records only the hits of the rejecting check',
      { given: [1, 9, 9], expected: [Code.OK, 1, [0, 0, 0, 0]] },
      { given: [1, 9, 11], expected: [Code.OVER_LIMIT, 0, [0, 0, 1, 0]] },
    ],
    [
      'one in shadow mode is over: all are charged',
      { given: [1, 10, 11, shadow], expected: [Code.OK, 0, [0, 0, 1, 1]] },
      { given: [1, 0, 1], expected: [Code.OK, 9, [1, 0, 0, 0]] },
    ],
    [
      'one in shadow mode was over before, and another is: neither is charged',
      { given: [1, 12, 12, shadow], expected: [Code.OK, 0, [0, 0, 0, 0]] },
      { given: [1, 10, 11], expected: [Code.OVER_LIMIT, 0, [0, 0, 1, 0]] },
    ],
    [
      'the over-limit cache rejects one',
      { given: [2, 0, 0, { isKnownOver: true }], expected: [Code.OVER_LIMIT, 0, [0, 0, 2, 0]] },
      { given: [0, 4, 4], expected: [Code.OK, 6, [0, 0, 0, 0]] },
    ],
    [
      'the store fails for one',
      { given: [1, 0, 99, { hasNoReading: true }], expected: [Code.OK, 0, [0, 0, 0, 0]] },
      { given: [1, 0, 1], expected: [Code.OK, 9, [1, 0, 0, 0]] },
    ],
    [
      'a refund together with a check that is over',
      { given: [2, 5, 3, { isRefund: true }], expected: [Code.OK, 7, [0, 0, 0, 0]] },
      { given: [1, 10, 11], expected: [Code.OVER_LIMIT, 0, [0, 0, 1, 0]] },
    ],
    [
      'a failure mode allows one and rejects another',
      { given: [1, 0, 0, { degraded: 'timeout' }], expected: [Code.OK, 10, [0, 0, 0, 0]] },
      { given: [1, 10, 11, { degraded: 'timeout' }], expected: [Code.OVER_LIMIT, 0, [0, 0, 1, 0]] },
    ],
  ])('%s', (_name, ...rows) => {
    const all = rows.map(({ given: [hits, before, after, extra = {}] }) => {
      const rule = testRule({ shadowMode: extra.isBinding === false });
      const fields = { rule, limit: rule.limit, stats: rule.stats, hits, before, after };
      return Object.assign(new Check(), fields, extra);
    });
    evaluateAllOrNothing(all);
    expect(all.map((check) => [check.code, check.remaining, counts(check)])).toEqual(
      rows.map(({ expected }) => expected),
    );
  });

  it('leaves unmatched and unlimited descriptors as they are', () => {
    const [free, none] = [new Check(), new Check()];
    free.rule = testRule({ unlimited: true });
    evaluateAllOrNothing([free, none]);
    expect([free.remaining, none.remaining]).toEqual([REMAINING_UNLIMITED, 0]);
  });
});

/**
 * `hard` is an ordinary rule, `quota` a quota rule, `free` unlimited and `none` unmatched. `!` means over the limit.
 */
function checks(...words: string[]): Check[] {
  return words.map((word) => {
    const check = new Check();
    const kind = word.replace('!', '');
    if (kind !== 'none') {
      check.rule = testRule({ quotaMode: kind === 'quota', unlimited: kind === 'free' });
    }
    check.code = word.endsWith('!') ? Code.OVER_LIMIT : Code.OK;
    return check;
  });
}

describe('computeOverallCode', () => {
  it.each([
    ['hard', false, Code.OK],
    ['hard!', false, Code.OVER_LIMIT],
    ['hard hard!', false, Code.OVER_LIMIT],
    ['quota! quota', false, Code.OK],
    ['quota! quota!', false, Code.OVER_LIMIT],
    ['quota!', false, Code.OVER_LIMIT],
    ['quota! hard', false, Code.OVER_LIMIT],
    ['quota hard!', false, Code.OVER_LIMIT],
    ['quota! free', false, Code.OVER_LIMIT],
    ['quota! none', false, Code.OVER_LIMIT],
    ['none', false, Code.OK],
    ['free', false, Code.OK],
    ['hard!', true, Code.OVER_LIMIT],
    ['hard! hard', true, Code.OK],
    ['hard! quota!', true, Code.OVER_LIMIT],
    ['hard! none', true, Code.OVER_LIMIT],
    ['hard! free', true, Code.OVER_LIMIT],
    ['free', true, Code.OK],
  ] as const)('%s, quota for all %s', (words, isGlobalQuotaMode, expected) => {
    const list = checks(...words.split(' '));
    const descriptors = list.map((_, index) => testDescriptor(`k=${index}`));
    expect(computeOverallCode(list, descriptors, isGlobalQuotaMode)).toBe(expected);
  });
});

describe('buildLimitHeaders', () => {
  const names = { limit: 'L', remaining: 'R', reset: 'T' };
  function withRemaining(words: string[], remaining: number[]): Check[] {
    const list = checks(...words);
    for (const [index, check] of list.entries()) check.remaining = remaining[index] as number;
    return list;
  }

  it('returns null if no descriptor has a limit', () => {
    expect(buildLimitHeaders(checks('none', 'free'), names, false)).toBeNull();
  });

  it('reports the limit, the remaining quota and the reset time in whole seconds', () => {
    expect(buildLimitHeaders([evaluate(3, 4)], names, false)).toEqual([
      { key: 'L', value: '10' },
      { key: 'R', value: '6' },
      { key: 'T', value: '2' },
    ]);
  });

  it.each([
    ['the least remaining', ['hard', 'hard'], [5, 3], false, 1],
    ['the first in a tie', ['hard', 'hard'], [3, 3], false, 0],
    ['one that is over', ['hard', 'hard!'], [0, 0], false, 1],
    ['the last that is over', ['hard!', 'hard', 'hard!'], [0, 0, 0], false, 2],
    ['an exceeded quota instead of a limit that is used up', ['hard', 'quota!'], [0, 0], false, 1],
    ['an exceeded limit instead of an exceeded quota', ['hard!', 'quota!'], [3, 0], false, 0],
    ['the first that is over with QUOTA_MODE', ['hard', 'hard!', 'hard!'], [0, 0, 0], true, 1],
    ['the least remaining of those that are over', ['hard!', 'hard!'], [2, 3], false, 0],
  ] as const)('reports %s', (_name, words, remaining, isGlobalQuotaMode, expected) => {
    const list = withRemaining([...words], [...remaining]);
    expect(selectReportedCheck(list, isGlobalQuotaMode)).toBe(list[expected]);
  });

  it('reports a blocked customer under QUOTA_MODE, because a block is not a quota', () => {
    const blocked = evaluate(10, 11);
    blocked.rule = toBlockedRule(testRule({}));
    expect(selectReportedCheck([evaluate(10, 11), blocked], true)).toBe(blocked);
  });
});

describe('buildResponseHeaders', () => {
  const names = { limit: 'L', remaining: 'R', reset: 'T' };
  const units = { response: null, request: null, perUnit: true };

  const buildHeaders = (list: readonly Check[], options: HeaderOptions) =>
    buildResponseHeaders(
      { request: { hitsAddend: 0 }, descriptors: [], checks: list, statuses: list },
      options,
      {
        isGlobalQuotaMode: false,
        wallNow: () => 0,
      },
    );

  function limited(unit: Unit, remaining: number, multiplier = 1): Check {
    const check = new Check();
    check.rule = testRule({ window: EPOCH_CALENDAR.getWindow(unit, multiplier) });
    check.limit = check.rule.limit;
    check.remaining = remaining;
    return check;
  }

  it('reports the limit with the least remaining quota for each unit, in request order', () => {
    const list = [
      limited(Unit.HOUR, 5),
      limited(Unit.SECOND, 3),
      limited(Unit.HOUR, 4),
      limited(Unit.MINUTE, 2, 10),
    ];
    const headers = buildHeaders(list, units) ?? [];
    expect(headers.map(({ key, value }) => `${key}: ${value}`)).toEqual([
      'RateLimit-Limit-Hours: 10',
      'RateLimit-Remaining-Hours: 4',
      'RateLimit-Limit-Seconds: 10',
      'RateLimit-Remaining-Seconds: 3',
      'RateLimit-Limit-10-Minutes: 10',
      'RateLimit-Remaining-10-Minutes: 2',
    ]);
  });

  it('puts per-unit headers first, and returns null if no limit applies', () => {
    const both = buildHeaders([limited(Unit.DAY, 1)], { ...units, response: names });
    expect(both?.map(({ key }) => key)).toEqual([
      'RateLimit-Limit-Days',
      'RateLimit-Remaining-Days',
      'L',
      'R',
      'T',
    ]);
    expect(buildHeaders(checks('none', 'free'), units)).toBeNull();
  });
});
