import { describe, expect, test } from 'vitest';
import {
  findQuotaProblem,
  LIMIT_MAX,
  toLeasedQuota,
} from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';

describe('toLeasedQuota', () => {
  test.each([
    [0, 1],
    [1, 1],
    [10, 1],
    [11, 2],
    [20, 2],
    [1005, 101],
    [LIMIT_MAX, 429_496_730],
  ])('converts %d per second to a rate with a burst of %d', (limit, burst) => {
    expect(toLeasedQuota(limit, Unit.SECOND)).toEqual({
      kind: 'rate',
      limit,
      unit: Unit.SECOND,
      burst,
    });
  });

  test.each(Object.entries(Unit).filter(([, unit]) => unit > Unit.SECOND))(
    'converts a limit per %s to a count',
    (_name, unit) => {
      expect(toLeasedQuota(7, unit)).toEqual({ kind: 'count', limit: 7, unit });
    },
  );

  test('returns a valid quota for any valid limit', () => {
    for (const unit of Object.values(Unit).filter((candidate) => candidate !== Unit.UNKNOWN)) {
      for (const limit of [0, 1, 9, LIMIT_MAX]) {
        expect(findQuotaProblem(toLeasedQuota(limit, unit))).toBeNull();
      }
    }
  });
});
