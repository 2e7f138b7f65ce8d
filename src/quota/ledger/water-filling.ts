/**
 * Divides a quota among replicas with weighted max-min fairness, by water-filling in integers. Each claim (one
 * replica's demand) gets level × weight, but at least its floor and at most its demand. The common *level* rises until
 * the capacity is used up.
 */

/** An idle or unhealthy replica keeps this weight, so that it still gets what no other claim wants. */
const WEIGHT_MIN = 0.01;

export interface Claim {
  /** The demand, a non-negative integer. */
  readonly wants: number;
  /** Values below WEIGHT_MIN count as WEIGHT_MIN. */
  readonly weight: number;
}

interface BoundedClaim {
  readonly floor: number;
  readonly cap: number;
  readonly weight: number;
}

/**
 * Divides `capacity` into integer shares, in the order of `claims`. Every claim gets at least `floor`, even if it wants
 * less. If the floors exceed the capacity, they shrink to an equal split. The shares sum to exactly the capacity or the
 * total demand, whichever is smaller.
 */
export function divideFairly(capacity: number, claims: readonly Claim[], floor = 0): number[] {
  const effectiveFloor = Math.min(floor, Math.floor(capacity / Math.max(claims.length, 1)));
  const boundedClaims = claims.map(({ wants, weight }) => ({
    floor: effectiveFloor,
    cap: Math.max(wants, effectiveFloor),
    weight: Math.max(weight, WEIGHT_MIN),
  }));
  const wanted = boundedClaims.reduce((sum, { cap }) => sum + cap, 0);
  if (wanted <= capacity) return boundedClaims.map(({ cap }) => cap);
  return roundDown(capacity, boundedClaims, findLevel(capacity, boundedClaims));
}

function computeExactShare(level: number, { floor, cap, weight }: BoundedClaim): number {
  return Math.min(cap, Math.max(floor, level * weight));
}

/** Finds the level at which the shares sum to exactly `capacity`. */
function findLevel(capacity: number, boundedClaims: readonly BoundedClaim[]): number {
  const breakpoints = boundedClaims
    .flatMap(({ floor, cap, weight }) => [
      { level: floor / weight, slope: weight },
      { level: cap / weight, slope: -weight },
    ])
    .sort((a, b) => a.level - b.level);
  let allocated = boundedClaims.reduce((sum, { floor }) => sum + floor, 0);
  let level = 0;
  let slope = 0;
  for (const breakpoint of breakpoints) {
    const added = slope * (breakpoint.level - level);
    if (slope > 0 && allocated + added >= capacity) return level + (capacity - allocated) / slope;
    allocated += added;
    level = breakpoint.level;
    slope += breakpoint.slope;
  }
  return level;
}

/** Keeps floating-point error from pushing the total above the capacity. The remainder is distributed afterward. */
const ROUNDING_MARGIN = 1 - 1e-9;

/** Rounds shares down, then distributes the remainder by largest fractional part. */
function roundDown(
  capacity: number,
  boundedClaims: readonly BoundedClaim[],
  level: number,
): number[] {
  const exact = boundedClaims.map((claim) => computeExactShare(level * ROUNDING_MARGIN, claim));
  const shares = exact.map(Math.floor);
  let left = capacity - shares.reduce((sum, share) => sum + share, 0);
  const byFraction = exact
    .map((exactShare, index) => ({ index, fraction: exactShare - Math.floor(exactShare) }))
    .sort((a, b) => b.fraction - a.fraction || a.index - b.index);
  // Demand exceeds capacity, so each pass distributes at least one unit.
  while (left > 0) {
    for (const { index } of byFraction) {
      const share = shares[index] as number;
      if (left === 0 || share >= (boundedClaims[index] as BoundedClaim).cap) continue;
      shares[index] = share + 1;
      left -= 1;
    }
  }
  return shares;
}
