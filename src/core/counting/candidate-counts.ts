/** What `suggest` has counted for one limit. Replicas exchange it as JSON, so the field names are fixed. */
export interface CandidateCounts {
  readonly domain: string;
  readonly rule: string;
  /** The limit that the counted clients had, such as `20/minute`. Plans and overrides are counted separately. */
  readonly limit: string;
  readonly candidates: readonly number[];
  /** How many counters exceeded each candidate limit. */
  readonly exceeded: readonly number[];
}

/** Adds the counts of several processes. The sum is exact, because only one process sees a counter cross a candidate. */
export function mergeCandidateCounts(all: readonly CandidateCounts[]): CandidateCounts[] {
  const merged = new Map<string, CandidateCounts>();
  for (const { domain, rule, limit, candidates, exceeded } of all) {
    const key = JSON.stringify([domain, rule, limit, candidates]);
    const sums = exceeded.map((count, index) => count + (merged.get(key)?.exceeded[index] ?? 0));
    merged.set(key, { domain, rule, limit, candidates, exceeded: sums });
  }
  return [...merged.values()];
}
