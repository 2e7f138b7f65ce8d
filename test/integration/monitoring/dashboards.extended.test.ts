/** Checks that every panel, annotation and rule has data from services under load, including a Redis outage. */
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { spawnService } from '../../support/service.ts';
import { startMonitoringFixture } from './fixture.ts';
import {
  listAnnotationAndVariableQueries,
  listPanelQueries,
  listRuleQueries,
  listSelectors,
  type Query,
} from './queries.ts';

const START_MS_MAX = 240_000;
/** Longer than the load, so that queries still return data afterward. */
const RANGE = '2m';
/** Results change only once per scrape. */
const POLLING = { interval: 1000 };
/** These selectors need an incident, customer records, or more than 5 minutes of history. */
const STAGED_ELSEWHERE = [
  // In dashboard-incidents.extended.test.ts.
  'kind=~"evictions',
  // In the simulated situations.
  'alertname="WeirRuleQuiet"',
  'alertname="WeirRejectsManyClients"',
  'weir:rule_lost:',
  'weir_rule_verdict',
  'weir:own_quota_rejections:',
  // In test/monitoring/fixes/records.ts.
  'weir:customer_records:expected',
  // In weir.rules.test.yml.
  'weir:calls_per_request:',
  'alertname="WeirCallsChanged"',
  'kind=~"limit_lost',
  // In weir.rules.days.test.yml. This fixture's outage pages, and therefore opens no ticket.
  'weir_slo:burn:ticket',
];

/** An extra replica covers workers, TLS and an unavailable xDS control plane. */
const pem = (name: string): string =>
  fileURLToPath(new URL(`../../protocol/tls/${name}`, import.meta.url));
const EXTRA_REPLICA_ENV = {
  WORKERS: '2',
  GRPC_SERVER_USE_TLS: 'true',
  GRPC_SERVER_TLS_CERT: pem('server.pem'),
  GRPC_SERVER_TLS_KEY: pem('server.key.pem'),
  CONFIG_TYPE: 'GRPC_XDS_SOTW',
};

describeWithEnvoy('with a real Envoy', (envoy) => {
  describeWithPrometheus('and a real Prometheus', (prometheus) => {
    const resources = new AsyncDisposableStack();
    let fixture: Awaited<ReturnType<typeof startMonitoringFixture>>;
    beforeAll(async () => {
      const { port: redisPort } = resources.use(await startRedis());
      const unreachable = `127.0.0.1:${await freePort()}`;
      const env = { ...EXTRA_REPLICA_ENV, CONFIG_GRPC_XDS_SERVER_URL: unreachable };
      const other = resources.use(await spawnService({ env, redisPort }));
      const others = [`127.0.0.1:${other.ports.metrics}`];
      fixture = resources.use(
        await startMonitoringFixture({ envoy, prometheus, interval: '1s', others }),
      );
      await fixture.sendTraffic(3000);
      fixture.edit('basic.yaml', 'second, requests_per_unit: 100', 'hour, requests_per_unit: 100');
      fixture.redis.freeze();
      await fixture.sendTraffic(3000);
      // A counter that appears with its final value has no rate, so Redis fails twice.
      await until(
        () => fixture.prometheus.query('weir_redis_errors_total'),
        (failures) => failures.length > 0,
      );
      fixture.redis.thaw();
      await fixture.sendTraffic(1000);
      fixture.redis.freeze();
      await fixture.sendTraffic(2000);
      fixture.redis.thaw();
      await fixture.hang();
      await fixture.sendTraffic(4000);
    }, START_MS_MAX);
    afterAll(() => resources.disposeAsync());

    /** Returns the queries that have no series. */
    async function findEmptyQueries(queries: readonly Query[]): Promise<string[]> {
      const empty: string[] = [];
      for (const { source, expression } of queries) {
        if ((await fixture.prometheus.query(expression)).length === 0) {
          empty.push(`${source}: ${expression}`);
        }
      }
      return empty;
    }

    test('each query of a panel returns data', async () => {
      // A zero line has data only while the panel's other queries have none.
      const queries = listPanelQueries(RANGE)
        .filter(({ expression }) => !expression.startsWith('0 * group('))
        .map(({ source, expression }) => ({
          source,
          // The fixture has no data from a week ago, and panels hide the series that are 0.
          expression: expression
            .replaceAll(' offset 1w', '')
            .replaceAll(':15s]', ':1s]')
            .replace(/ > 0$/, ''),
        }));
      expect(queries.length).toBeGreaterThan(50);
      await expect.poll(() => findEmptyQueries(queries), POLLING).toEqual([]);
    });

    test('each series used by rules, annotations and variables exists', async () => {
      const selectors = listSelectors([
        ...listRuleQueries(),
        ...listAnnotationAndVariableQueries(RANGE),
      ]);
      expect(selectors.length).toBeGreaterThan(30);
      const queries = selectors
        .filter((selector) => !STAGED_ELSEWHERE.some((text) => selector.includes(text)))
        .map((selector) => ({
          source: 'rules',
          expression: `last_over_time(${selector}[${RANGE}])`,
        }));
      await expect.poll(() => findEmptyQueries(queries), POLLING).toEqual([]);
    });
  });
});
