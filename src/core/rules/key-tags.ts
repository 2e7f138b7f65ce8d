/**
 * Assigns a counter to each limit of a descriptor. Limits with the same window would share a counter key, so all but
 * one get a distinguishing tag in their keys.
 *
 * The untagged counter belongs to the smallest enforced (not shadow mode) limit. A request charges all enforced limits
 * or none, so their counts are equal and the smallest limit decides. That limit therefore keeps its count when an
 * operator reorders, renames or changes limits, or adds one in shadow mode.
 */
import type { Limit } from './limit.ts';
import type { LimitConfig } from './limits-file.ts';

/**
 * Returns the `Rule.keyTag` of a descriptor's only limit. Null follows KEY_FORMAT. '' forces the `exact` format, for
 * kinds of counter that envoyproxy/ratelimit lacks.
 */
export function computeSingleLimitKeyTag(
  { isLeased }: LimitConfig,
  { window }: Limit,
): string | null {
  return isLeased === true || window.isMetered ? '' : null;
}

/** Returns the `Rule.keyTag` of each limit of one descriptor. `compiled` is in the same order as `limits`. */
export function computeKeyTags(
  limits: readonly LimitConfig[],
  compiled: readonly Limit[],
): (string | null)[] {
  const windowIds = compiled.map(({ window }) => window.id);
  const untagged = findUntaggedLimits(limits, windowIds);
  const firstEnforced = Math.max(
    limits.findIndex(({ isShadow }) => isShadow !== true),
    0,
  );
  const unnamedCountByWindow = new Map<string, number>();
  return limits.map((limit, index) => {
    const { name } = limit;
    const id = windowIds[index] as string;
    if (untagged.has(index)) {
      // Only one counter can use the envoyproxy/ratelimit key, because that format does not include the window.
      return id === windowIds[firstEnforced]
        ? computeSingleLimitKeyTag(limit, compiled[index] as Limit)
        : '';
    }
    if (name !== '') return `#${name.length}:${name},`;
    const unnamedCount = unnamedCountByWindow.get(id) ?? 0;
    unnamedCountByWindow.set(id, unnamedCount + 1);
    return `#${unnamedCount + 1},`;
  });
}

/** Returns the indexes of the limits that own the untagged counter of their window. */
export function findUntaggedLimits(
  limits: readonly LimitConfig[],
  windowIds: readonly string[],
): ReadonlySet<number> {
  const owners = new Map<string, number>();
  for (const [index, limit] of limits.entries()) {
    const window = windowIds[index] as string;
    const owner = owners.get(window);
    if (owner === undefined || takesPrecedence(limit, limits[owner] as LimitConfig)) {
      owners.set(window, index);
    }
  }
  return new Set(owners.values());
}

function takesPrecedence(limit: LimitConfig, other: LimitConfig): boolean {
  if (limit.isShadow !== other.isShadow) return other.isShadow === true;
  const difference = limit.requestsPerUnit - other.requestsPerUnit;
  return difference < 0 || (difference === 0 && getCapacity(limit) < getCapacity(other));
}

function getCapacity({ burst, requestsPerUnit }: LimitConfig): number {
  return burst ?? requestsPerUnit;
}
