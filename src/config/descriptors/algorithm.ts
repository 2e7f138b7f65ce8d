/** Reads and validates a limit's `algorithm` and `burst`. */
import { COUNT_MAX, REQUESTS_MAX } from '../../core/rules/limit.ts';
import type { LimitConfig } from '../../core/rules/limits-file.ts';
import { UNIT_SECONDS } from '../../core/rules/unit.ts';
import { ALGORITHMS, type Meter, WINDOW_SECONDS_MAX } from '../../core/rules/window.ts';
import type { TreeMap } from '../yaml/tree.ts';

/** Returns undefined for fixed windows. */
export function readAlgorithm({ algorithm }: TreeMap): Meter['algorithm'] | undefined {
  return ALGORITHMS.find((name) => name === algorithm);
}

/** Returns the largest `requests_per_unit` allowed with the limit's `algorithm` and `quota`. */
export function getRequestsMax(tree: TreeMap): number {
  return readAlgorithm(tree) === undefined && tree['quota'] !== 'leased' ? REQUESTS_MAX : COUNT_MAX;
}

/** Returns the first error and the key it concerns, or null. */
export function findAlgorithmProblem(
  tree: TreeMap,
  limit: LimitConfig,
): readonly [key: string, message: string] | null {
  const { requestsPerUnit } = limit;
  const algorithm = readAlgorithm(tree);
  const hasBurst = typeof tree['burst'] === 'number';
  if (requestsPerUnit > getRequestsMax(tree)) {
    const setting = algorithm === undefined ? 'quota: leased' : `algorithm: ${algorithm}`;
    return [
      'requests_per_unit',
      `requests_per_unit cannot exceed ${COUNT_MAX} with ${setting}. Remove that setting, or use a smaller limit with a shorter unit`,
    ];
  }
  if (hasBurst && algorithm !== 'token_bucket') {
    return ['burst', 'burst requires algorithm: token_bucket'];
  }
  if (hasBurst && requestsPerUnit === 0) {
    return ['burst', 'the bucket would never refill: set requests_per_unit above 0'];
  }
  if (hasBurst && computeRefillSeconds(tree, limit) > WINDOW_SECONDS_MAX) {
    return [
      'burst',
      'the bucket would take more than 10 years to refill: lower burst or raise requests_per_unit',
    ];
  }
  return null;
}

/** Returns the time an empty token bucket takes to refill. This is also the counter's TTL in Redis, so it is capped. */
function computeRefillSeconds(
  { burst, unit_multiplier: multiplier }: TreeMap,
  { unit, requestsPerUnit }: LimitConfig,
): number {
  const unitSeconds = (UNIT_SECONDS[unit] ?? 0) * (typeof multiplier === 'number' ? multiplier : 1);
  return (Number(burst) / requestsPerUnit) * unitSeconds;
}
