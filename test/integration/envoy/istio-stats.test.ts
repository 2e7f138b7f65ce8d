/** Runs a real Envoy with Istio's statistics configuration, and checks that it exports the metrics that Weir queries. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { until } from '../../support/child.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { startEnvoyFixture, YEARLY_LIMITS } from './fixture.ts';

const read = (path: string): string =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

const [weirCluster = ''] = /outbound\|\S+/.exec(read('k8s/gateways/istio.yaml')) ?? [];
/** Istio ends the statistics name of each cluster with a semicolon, which its tag rule looks for. */
const STAT_NAMES: Readonly<Record<string, string>> = {
  weir: `${weirCluster};`,
  application: 'outbound|80||shop.shop.svc.cluster.local;',
};

/** Mirrors the relevant part of `stats_config` in Istio's tools/packaging/common/envoy_bootstrap.json. */
function buildStatsConfig(): object {
  const { podAnnotations } = parse(read('k8s/gateways/istio-values.yaml'));
  const { proxyStatsMatcher } = parse(podAnnotations['proxy.istio.io/config']);
  const patterns = [
    ...proxyStatsMatcher.inclusionPrefixes.map((prefix: string) => ({ prefix })),
    ...proxyStatsMatcher.inclusionSuffixes.map((suffix: string) => ({ suffix })),
  ];
  return {
    use_all_default_tags: false,
    stats_tags: [
      { tag_name: 'cluster_name', regex: '^cluster(\\.(.+);)' },
      { tag_name: 'http_conn_manager_prefix', regex: '^http(\\.(.+);)' },
    ],
    stats_matcher: { inclusion_list: { patterns } },
  };
}

function listQueriedMetrics(): Set<string> {
  const queries = [
    read('monitoring/prometheus/weir.rules.yml'),
    read('monitoring/grafana/dashboards/weir-overview.json'),
    /```promql[^`]+/.exec(read('docs/guides/security.md')),
  ];
  const text = queries.join('\n');
  const outcomes = (text.match(/(?<=\)\?ratelimit_\()[\w|]+/g) ?? []).flatMap((list) =>
    list.split('|'),
  );
  return new Set([
    ...(text.match(/\benvoy_\w+(?=[[{])/g) ?? []),
    ...outcomes.map((outcome) => `envoy_cluster_ratelimit_${outcome}`),
  ]);
}

describeWithEnvoy('Istio statistics', (envoyPath) => {
  test('istio-values.yaml keeps every Envoy metric of the alerts and dashboards', async () => {
    await using fixture = await startEnvoyFixture({
      envoyPath,
      files: YEARLY_LIMITS,
      weirStatName: STAT_NAMES['weir'],
      adapt: (bootstrap) => {
        Object.assign(bootstrap, { stats_config: buildStatsConfig(), stats_flush_on_admin: true });
        for (const listener of bootstrap.static_resources.listeners)
          Object.assign(getConnectionConfig(listener), { stat_prefix: 'outbound_0.0.0.0_80;' });
        for (const cluster of bootstrap.static_resources.clusters) {
          Object.assign(cluster, { alt_stat_name: STAT_NAMES[cluster.name] });
        }
      },
    });
    const { envoy, service } = fixture;
    const user = { 'x-user-id': 'ann' };
    expect(await envoy.statuses(4, '/', user)).toEqual([200, 200, 200, 429]);
    await service.child.stop('SIGKILL');
    expect(await envoy.statuses(1, '/', user)).toEqual([200]);

    // Envoy merges the histograms of its workers asynchronously.
    const page = await until(
      () => envoy.prometheus(),
      (text) =>
        text.includes(`envoy_cluster_upstream_rq_time_bucket{cluster_name="${weirCluster}"`),
    );
    const queried = listQueriedMetrics();
    expect(queried).toContain('envoy_cluster_ratelimit_error');
    expect([...queried].filter((metric) => !page.includes(`\n${metric}{`))).toEqual([]);
  });
});
