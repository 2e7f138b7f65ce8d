/** Every fix that runs on the real fleet. */
import { CALLER_FIXES } from './callers.ts';
import { CAPACITY_FIXES } from './capacity.ts';
import { LIMITS_FIXES } from './limits.ts';
import { OVERLOAD_FIXES } from './overload.ts';
import { QUOTA_FIXES } from './quotas.ts';
import { RECORD_FIXES } from './records.ts';
import { REDIS_FIXES } from './redis.ts';
import type { RealFix } from './run-fix.ts';

/** These only wait most of the time, so they can run side by side. */
export const UNTIMED_FIXES: readonly RealFix[] = [
  ...REDIS_FIXES,
  ...CALLER_FIXES,
  ...LIMITS_FIXES,
  ...RECORD_FIXES,
];

/** On a busy machine, responses and elections can still be late after the repair, and the page is then correct. */
export const TIMED_FIXES: readonly RealFix[] = [
  ...CAPACITY_FIXES,
  ...OVERLOAD_FIXES,
  ...QUOTA_FIXES,
];

export const REAL_FIXES: readonly RealFix[] = [...UNTIMED_FIXES, ...TIMED_FIXES];
