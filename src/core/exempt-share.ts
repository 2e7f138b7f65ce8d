type Rates = Readonly<Record<'requestsPerSecond' | 'exemptPerSecond', number>>;

/** Returns a suffix such as `, 75% exempt`, or '' if no recent call was exempt. */
export function formatExemptShare(replicas: readonly Rates[]): string {
  const sum = (field: keyof Rates): number =>
    replicas.reduce((total, rates) => total + rates[field], 0);
  // A call is counted as exempt just before it is counted as answered.
  const percent = Math.min(100, (100 * sum('exemptPerSecond')) / sum('requestsPerSecond'));
  return percent > 0 ? `, ${percent < 1 ? '<1' : Math.round(percent)}% exempt` : '';
}
