/** Scrapes the metrics of Envoy and all services. */
import { type EdgeName, getCluster, getService } from './edges.ts';
import type { BypassFixture } from './fixture.ts';
import type { Claim, NamedMetric } from './page.ts';

/** One page per source. A stopped service has an empty page. */
export type Readings = ReadonlyMap<string, string>;

export async function readAll({ envoy, services }: BypassFixture): Promise<Readings> {
  const pages = Object.entries(services).map(async ([name, service]) => {
    const page = await service.get('metrics', '/metrics').catch(() => '');
    return [name, page] as const;
  });
  return new Map([['envoy', await envoy.prometheus()], ...(await Promise.all(pages))]);
}

/** Sums the samples with these labels. `<word>` in a name is a wildcard. */
function sumSamples(page: string, { name, labels }: NamedMetric): number {
  const pattern = new RegExp(`^${name.replaceAll(/<\w+>/g, '\\w+')}[{ ]`);
  return page
    .split('\n')
    .filter((line) => pattern.test(line) && labels.every((label) => line.includes(label)))
    .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0);
}

/** Returns the total increase over all sources. */
export function computeIncrease(
  metrics: readonly NamedMetric[],
  before: Readings,
  after: Readings,
): number {
  let sum = 0;
  for (const [source, page] of after) {
    for (const metric of metrics) {
      sum += Math.max(0, sumSamples(page, metric) - sumSamples(before.get(source) ?? '', metric));
    }
  }
  return sum;
}

/** Returns null if the claim is true, and the observed values otherwise. */
export function findMismatch(
  claim: Claim,
  edge: EdgeName,
  [before, after]: readonly [Readings, Readings],
): string | null {
  const readValue = (readings: Readings): number => {
    if (claim.isSum) {
      return [...readings.values()].reduce((sum, page) => sum + sumSamples(page, claim), 0);
    }
    const [, cluster, name] = claim.name.match(/^cluster\.(\w+)\.(.*)$/) ?? [];
    if (name === undefined) return sumSamples(readings.get(getService(edge)) ?? '', claim);
    const clusterName = cluster === 'weir' ? getCluster(edge) : cluster;
    return sumSamples(readings.get('envoy') ?? '', {
      name: `envoy_cluster_${name.replaceAll('.', '_')}`,
      labels: [`envoy_cluster_name="${clusterName}"`],
    });
  };
  const [previous, current] = [readValue(before), readValue(after)];
  const { expectation } = claim;
  const holds =
    expectation === 'more'
      ? current > previous
      : expectation === 'same'
        ? current === previous
        : expectation.operator === '>'
          ? current > expectation.value
          : current === expectation.value;
  return holds ? null : `${claim.text}: ${previous} before, ${current} after`;
}
