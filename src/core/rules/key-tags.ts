/**
 * Assigns a counter to each limit of a descriptor. Limits with the same window would share a counter key, so all but
 * one get a distinguishing tag in their keys.
 *
 * The untagged counter belongs to the smallest enforced (not shadow mode) limit. A request charges all enforced limits
 * or none, so their counts are equal and the smallest limit decides. The count that decides is therefore kept when
 * limits are reordered, renamed or changed, or when one is added in shadow mode.
 */
import type { Limit } from './limit.ts';
import type { LimitConfig } from './limits-file.ts';

/**
 * Returns the `Rule.keyTag` of a descriptor's only limit: null if the key follows KEY_FORMAT, or '' (the exact key
 * format) for kinds of counter that envoyproxy/ratelimit lacks.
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
  const ids = compiled.map(({ window }) => window.id);
  const untagged = findUntaggedLimits(limits, ids);
  const firstEnforced = Math.max(
    limits.findIndex(({ isShadow }) => isShadow !== true),
    0,
  );
  const unnamed = new Map<string, number>();
  return limits.map((limit, index) => {
    const { name } = limit;
    const id = ids[index] as string;
    if (untagged.has(index)) {
      // Only one counter can use the envoyproxy/ratelimit key, because that format does not include the window.
      return id === ids[firstEnforced]
        ? computeSingleLimitKeyTag(limit, compiled[index] as Limit)
        : '';
    }
    if (name !== '') return `#${name.length}:${name},`;
    const unnamedCount = unnamed.get(id) ?? 0;
    unnamed.set(id, unnamedCount + 1);
    return `#${unnamedCount + 1},`;
  });
}

/**
 * Returns the indexes of the limits that own the untagged counter of their window. `windows` has each limit's window
 * ID.
 */
export function findUntaggedLimits(
  limits: readonly LimitConfig[],
  windows: readonly string[],
): ReadonlySet<number> {
  const owners = new Map<string, number>();
  for (const [index, limit] of limits.entries()) {
    const window = windows[index] as string;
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
