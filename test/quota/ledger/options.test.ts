import { describe, expect, test } from 'vitest';
import { findQuotaProblem, isSameQuota, type Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  assertQuotaOptions,
  QUOTA_DEFAULTS,
  type QuotaOptions,
  toGrantorWaitMs,
  toMaxRealMs,
  toUsableMs,
} from '../../../src/quota/ledger/options.ts';

describe('quota options', () => {
  test('accept the defaults', () => {
    expect(() => assertQuotaOptions(QUOTA_DEFAULTS)).not.toThrow();
  });

  test('accept values at their bounds', () => {
    const bounds = { drift: 0, headroom: 4, electionMsMax: 3000, ttlMs: 9000, urgentMs: 500 };
    expect(() => assertQuotaOptions({ ...QUOTA_DEFAULTS, ...bounds })).not.toThrow();
  });

  test.each<[Partial<QuotaOptions>, RegExp]>([
    [{ ttlMs: 0 }, /ttlMs/],
    [{ ttlMs: Number.NaN }, /ttlMs/],
    [{ drift: 0.2 }, /drift/],
    [{ marginMs: 0 }, /marginMs/],
    [{ headroom: 0.5 }, /headroom/],
    [{ electionMsMax: 3334 }, /3 × electionMsMax/],
    [{ renewMs: 3334 }, /3 × renewMs/],
    [{ retryMs: 2501 }, /retryMs/],
    [{ urgentMs: 501 }, /urgentMs/],
  ])('reject %o', (changed, message) => {
    expect(() => assertQuotaOptions({ ...QUOTA_DEFAULTS, ...changed })).toThrow(message);
  });

  test('make a grantor wait longer than a holder may spend, despite clock drift', () => {
    const { drift } = QUOTA_DEFAULTS;
    const slowest = toUsableMs(10_000, QUOTA_DEFAULTS) / (1 - drift);
    const fastest = toGrantorWaitMs(10_000, QUOTA_DEFAULTS) / (1 + drift);
    expect(fastest).toBeGreaterThan(slowest);
    expect(toMaxRealMs(9900, QUOTA_DEFAULTS)).toBe(9900 / (1 - drift));
  });
});

describe('a quota', () => {
  const count: Quota = { kind: 'count', limit: 10, unit: Unit.MINUTE };
  const rate: Quota = { kind: 'rate', limit: 10, unit: Unit.DAY, burst: 1 };

  test.each<[Quota, boolean]>([
    [count, true],
    [rate, true],
    [{ ...count, limit: 0 }, true],
    [{ ...count, limit: 2 ** 32 - 1 }, true],
    [{ ...count, limit: 2 ** 32 }, false],
    [{ ...count, limit: -1 }, false],
    [{ ...count, limit: 0.5 }, false],
    [{ ...count, unit: Unit.UNKNOWN }, false],
    [{ ...count, unit: 8 as Unit }, false],
    [{ ...count, unit: Unit.YEAR }, true],
    [{ ...rate, unit: Unit.WEEK }, false],
    [{ ...rate, burst: 0 }, false],
    [{ ...rate, burst: 1.5 }, false],
  ])('%o is valid: %s', (quota, isValid) => {
    expect(findQuotaProblem(quota) === null).toBe(isValid);
  });

  test('equals another only if every field matches', () => {
    expect(isSameQuota(count, { ...count })).toBe(true);
    expect(isSameQuota(rate, { ...rate })).toBe(true);
    expect(isSameQuota(count, rate)).toBe(false);
    expect(isSameQuota(count, { ...count, limit: 11 })).toBe(false);
    expect(isSameQuota(count, { ...count, unit: Unit.HOUR })).toBe(false);
    expect(isSameQuota(rate, { ...rate, burst: 2 })).toBe(false);
  });
});
