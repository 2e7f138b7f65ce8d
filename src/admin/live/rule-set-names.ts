/** Decides which replicas have the same limits, for the status's column, its count and its problem alike. */
import type { ReplicaReport } from '../replica/live.ts';

type Report = Pick<ReplicaReport, 'ruleSet' | 'limitsHash' | 'version'>;

const SUFFIX_DIGITS = 6;

/** Adds a suffix to a `ruleSet` that replicas of one release share although their limits differ. */
export function distinguishRuleSets<T extends Report>(reports: readonly T[]): T[] {
  return reports.map((report) => {
    const { ruleSet, limitsHash, version } = report;
    const differs = (other: Report): boolean =>
      other.ruleSet === ruleSet &&
      other.version === version &&
      (other.limitsHash || limitsHash) !== limitsHash;
    if (!limitsHash || !reports.some(differs)) return report;
    return { ...report, ruleSet: `${ruleSet}-${limitsHash.slice(0, SUFFIX_DIGITS)}` };
  });
}
