import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { renderMetricsPage } from '../../scripts/docs/metrics-page.ts';
import { BUCKET_BOUNDS_MS, DurationHistogram } from '../../src/telemetry/duration-histogram.ts';
import { MetricRegistry } from '../../src/telemetry/metric-registry.ts';
import { WEIR_METRICS } from '../../src/telemetry/metric-table.ts';
import { REFERENCE_METRICS } from '../../src/telemetry/reference-metrics.ts';
import { countTurns } from '../support/runner/turn-counter.ts';
import { createTestTelemetry, joinChunks } from './test-telemetry.ts';

describe('the metrics page', () => {
  it('has no ratelimit_ metrics before anything is counted', async () => {
    expect(await createTestTelemetry().lines('ratelimit_')).toEqual([]);
  });

  it('counts every unknown field, and logs each of the first 32 once', async () => {
    const { telemetry, lines, logged } = createTestTelemetry();
    for (let i = 0; i < 200; i += 1) telemetry.unknownField('RateLimitRequest', 5 + (i % 100));
    expect(await lines('weir_request_unknown')).toEqual(['weir_request_unknown_fields_total 200']);
    expect(logged).toHaveLength(32);
    expect(logged[0]).toMatch(/unknown field.*RateLimitRequest.*field\W+5\b/);
    expect(logged[31]).toMatch(/field\W+36\b/);
  });

  it('counts calls, errors, loads and global shadow mode', async () => {
    const { telemetry, lines } = createTestTelemetry();
    for (let i = 0; i < 3; i += 1) telemetry.requestFinished('ShouldRateLimit', 1);
    telemetry.requestFinished('Check', 1);
    telemetry.storeError();
    telemetry.storeError();
    telemetry.serviceError();
    telemetry.limitsLoaded();
    telemetry.limitsFailed();
    telemetry.globalShadow();
    telemetry.domainNotFound('no such:domain');
    const names = ['config', 'global', 'should', 'total', 'rate_limit'];
    expect(await lines(...names.map((name) => `ratelimit_service_${name}`))).toEqual([
      'ratelimit_service_config_load_error 1',
      'ratelimit_service_config_load_success 1',
      'ratelimit_service_global_shadow_mode 1',
      'ratelimit_service_rate_limit_no_such_domain_domain_not_found 1',
      'ratelimit_service_should_rate_limit_error{err_type="redis_error"} 2',
      'ratelimit_service_should_rate_limit_error{err_type="service_error"} 1',
      'ratelimit_service_total_requests{grpc_method="Check"} 1',
      'ratelimit_service_total_requests{grpc_method="ShouldRateLimit"} 3',
    ]);
  });

  it('counts unmatched descriptors by domain and cause, up to the domain cap', async () => {
    const { telemetry, lines } = createTestTelemetry({ bounds: { domainsMax: 1 } });
    for (const domain of ['a', 'a', 'b', 'c']) telemetry.domainNotFound(domain);
    for (const domain of ['shop', 'shop']) telemetry.ruleNotFound(domain);
    expect(await lines('weir_unmatched_descriptors_total')).toEqual([
      'weir_unmatched_descriptors_total{domain="a",cause="domain"} 2',
      'weir_unmatched_descriptors_total{domain="other",cause="domain"} 2',
      'weir_unmatched_descriptors_total{domain="shop",cause="rule"} 2',
    ]);
  });

  it('sums rules that differ only below the second level', async () => {
    const { telemetry, lines } = createTestTelemetry();
    telemetry.getCallerSuppliedStats('domain1', 'key3_val3.key4_val4').overLimit += 1;
    telemetry.getCallerSuppliedStats('domain1', 'key3_val3.key4_val4.key5_val5').overLimit += 2;
    telemetry.getCallerSuppliedStats('domain1', 'key3_val3').overLimit += 4;
    expect(await lines('ratelimit_service_rate_limit_')).toEqual([
      'ratelimit_service_rate_limit_over_limit{domain="domain1",key1="key3_val3",key2="key4_val4"} 3',
      'ratelimit_service_rate_limit_over_limit{domain="domain1",key1="key3_val3"} 4',
    ]);
  });

  it('sums names that flatten to the same one', async () => {
    const { telemetry, lines } = createTestTelemetry();
    telemetry.getCallerSuppliedStats('d', 'a-b').totalNegativeHits += 1;
    telemetry.getCallerSuppliedStats('d', 'a.b').totalNegativeHits += 2;
    telemetry.getCallerSuppliedStats('d', 'a_b').overLimitWithLocalCache += 4;
    expect(await lines('ratelimit_service_rate_limit_')).toEqual([
      'ratelimit_service_rate_limit_d_a_b_over_limit_with_local_cache 4',
      'ratelimit_service_rate_limit_d_a_b_total_negative_hits 3',
    ]);
  });

  it('stays valid with hostile names', async () => {
    const { telemetry } = createTestTelemetry();
    const hostile = 'x"} 1\nfake_metric 7\n# TYPE \\';
    telemetry.getCallerSuppliedStats(hostile, hostile).totalHits += 1;
    telemetry.getCallerSuppliedStats(hostile, hostile).totalNegativeHits += 1;
    telemetry.domainNotFound(hostile);
    const page = await telemetry.page();
    const line = /^(?:# .*|[a-zA-Z_]\w*(?:\{(?:\w+="(?:[^"\\]|\\.)*",?)*\})? [-+.\w]+|)$/;
    expect(page.split('\n').filter((text) => !line.test(text))).toEqual([]);
    expect(page).not.toMatch(/^fake_metric/m);
  });

  it('has no terminal controls in labels', async () => {
    const { telemetry } = createTestTelemetry();
    const hostile = 'dom\x1b[31m\x9b';
    telemetry.getCallerSuppliedStats(hostile, hostile).totalHits += 1;
    telemetry.domainNotFound(hostile);
    telemetry.ruleNotFound(hostile);
    telemetry.register('weir_rules_loaded', () => [{ labels: { domain: hostile }, value: 1 }]);
    const page = await telemetry.page();
    expect(page).toContain('weir_rules_loaded{domain="dom_[31m_"} 1');
    expect(page).not.toMatch(/(?![\t\n])\p{Cc}/u);
  });

  it('has one header per family and keeps its lines together', { tags: 'slow' }, async () => {
    const { telemetry } = createTestTelemetry();
    for (let i = 0; i < 5000; i += 1) {
      const stats = telemetry.getCallerSuppliedStats('d', `k_${i}`);
      stats.totalHits = 1;
      stats.overLimit = i % 2;
      stats.totalNegativeHits = 1;
    }
    const page = await telemetry.page();
    const families = [...page.matchAll(/^# TYPE (\S+) /gm)].map(([, name]) => name);
    expect(new Set(families).size).toBe(families.length);
    let current = '';
    for (const line of page.split('\n')) {
      if (line.startsWith('# TYPE ')) current = line.split(' ')[2] ?? '';
      else if (line !== '' && !line.startsWith('#')) {
        const name = line.split(/[{ ]/)[0]?.replace(/(?<=_seconds)_(?:bucket|sum|count)$/, '');
        expect(name).toBe(current);
      }
    }
  });

  it('yields to the event loop while rendering 100,000 series', { tags: 'slow' }, async () => {
    const { telemetry } = createTestTelemetry({ bounds: { seriesPerDomainMax: 100_000 } });
    for (let i = 0; i < 100_000; i += 1)
      telemetry.getCallerSuppliedStats('d', `k_${i}`).totalHits = i + 1;
    const readTurns = countTurns();
    let lines = 0;
    for await (const chunk of telemetry.renderPageChunks()) {
      const inChunk = chunk.split('\n').length - 1;
      expect(inChunk).toBeLessThan(2100);
      lines += inChunk;
    }
    expect(lines).toBeGreaterThan(100_000);
    // 5 families and the flattened names, 50 slices each.
    expect(readTurns()).toBeGreaterThanOrEqual(290);
  });

  it('keeps all existing series if new ones are added during rendering', async () => {
    const { telemetry } = createTestTelemetry();
    for (let i = 0; i < 4000; i += 1) telemetry.getCallerSuppliedStats('d', `k_${i}`).totalHits = 1;
    let page = '';
    for await (const chunk of telemetry.renderPageChunks()) {
      page += chunk;
      telemetry.getCallerSuppliedStats('late', `k_${page.length}`).totalHits = 1;
    }
    expect(page.match(/^ratelimit_service_rate_limit_total_hits\{domain="d"/gm)).toHaveLength(4000);
  });
});

describe('response times', () => {
  const PREFIX = 'ratelimit_service_response_time_seconds';

  it('fall into the first bucket whose inclusive bound covers them', () => {
    const histogram = new DurationHistogram();
    for (const ms of [0, 0.1, 0.11, 5, 10_000, 10_001, -1, Number.NaN]) histogram.observe(ms);
    const byBound = new Map(
      histogram.computeCumulativeCounts().map((n, i) => [BUCKET_BOUNDS_MS[i], n]),
    );
    expect(byBound.get(0.1)).toBe(4);
    expect(byBound.get(0.25)).toBe(5);
    expect(byBound.get(5)).toBe(6);
    expect(byBound.get(10_000)).toBe(7);
    expect(histogram.count).toBe(8);
    expect(histogram.sumMs).toBeCloseTo(20_006.21, 6);
  });

  it('include the buckets of envoyproxy/ratelimit, in seconds', async () => {
    const { telemetry, lines } = createTestTelemetry();
    telemetry.requestFinished('ShouldRateLimit', 1000);
    const exported = await lines(PREFIX);
    for (const bound of [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5]) {
      expect(exported).toContain(`${PREFIX}_bucket{grpc_method="ShouldRateLimit",le="${bound}"} 0`);
    }
    for (const bound of [1, 2.5, 5, 10, '+Inf']) {
      expect(exported).toContain(`${PREFIX}_bucket{grpc_method="ShouldRateLimit",le="${bound}"} 1`);
    }
    expect(exported).toContain(`${PREFIX}_sum{grpc_method="ShouldRateLimit"} 1`);
    expect(exported).toContain(`${PREFIX}_count{grpc_method="ShouldRateLimit"} 1`);
  });

  it('keep the metric name when exported in milliseconds', async () => {
    const { telemetry, lines } = createTestTelemetry({ responseTimeAsMs: true });
    telemetry.requestFinished('ShouldRateLimit', 1000);
    const exported = await lines(PREFIX);
    expect(exported).toContain(`${PREFIX}_sum{grpc_method="ShouldRateLimit"} 1000`);
    expect(exported).toContain(`${PREFIX}_bucket{grpc_method="ShouldRateLimit",le="500"} 0`);
    expect(exported).toContain(`${PREFIX}_bucket{grpc_method="ShouldRateLimit",le="1000"} 1`);
  });
});

describe('Weir metrics', () => {
  it('are read on every scrape', async () => {
    const { telemetry, lines } = createTestTelemetry();
    let keys = 0;
    telemetry.register('weir_memory_store_keys', () => keys);
    telemetry.register('weir_memory_store_evictions_total', () => keys * 2);
    telemetry.register('weir_store_healthy', () => [{ labels: { store: 'memory' }, value: 1 }]);
    for (const count of [5, 7]) {
      keys = count;
      expect(await lines('weir_memory', 'weir_store_healthy', 'weir_build')).toEqual([
        'weir_build_info{version="1.2.3"} 1',
        `weir_memory_store_evictions_total ${keys * 2}`,
        `weir_memory_store_keys ${keys}`,
        'weir_store_healthy{store="memory"} 1',
      ]);
    }
  });

  it('cannot be registered twice', () => {
    const { telemetry } = createTestTelemetry();
    telemetry.register('weir_rule_set_version', () => 1);
    expect(() => telemetry.register('weir_rule_set_version', () => 2)).toThrow('weir_rule_set');
  });

  it('sum label sets beyond 1,000 as other', async () => {
    const metrics = new MetricRegistry();
    metrics.register('weir_rules_loaded', () =>
      Array.from({ length: 1003 }, (_, i) => ({ labels: { domain: `d${i}` }, value: 2 })),
    );
    const values = (await joinChunks(metrics.render()))
      .split('\n')
      .filter((line) => !line.startsWith('#'));
    expect(values).toContain('weir_rules_loaded{domain="d999"} 2');
    expect(values).not.toContain('weir_rules_loaded{domain="d1000"} 2');
    expect(values).toContain('weir_rules_loaded{domain="other"} 6');
  });

  it('count the lookups that fell back to other, by cause', async () => {
    const { telemetry, lines } = createTestTelemetry({ bounds: { seriesPerDomainMax: 1 } });
    for (const path of ['a', 'b', 'c']) telemetry.getCallerSuppliedStats('d', path);
    expect(await lines('weir_metrics_')).toEqual([
      'weir_metrics_other_total{cause="domains"} 0',
      'weir_metrics_other_total{cause="path_length"} 0',
      'weir_metrics_other_total{cause="series"} 0',
      'weir_metrics_other_total{cause="series_per_domain"} 2',
      'weir_metrics_series 2',
    ]);
  });

  it('count internal errors and log their stack traces', async () => {
    const { telemetry, logged, lines } = createTestTelemetry();
    telemetry.internalError(new Error('no such thing'));
    const withoutStack = new Error('bare');
    delete withoutStack.stack;
    telemetry.internalError(withoutStack);
    telemetry.internalError('text\nwith lines');
    expect(await lines('weir_internal')).toEqual(['weir_internal_errors_total 3']);
    expect(logged[0]).toContain('no such thing\\n    at ');
    expect(logged[1]).toContain('error=bare');
    expect(logged[2]).toContain('error="text\\nwith lines"');
  });

  it('include process metrics if enabled', async () => {
    const { telemetry } = createTestTelemetry();
    expect(await telemetry.page()).not.toContain('process_cpu');
    const page = await createTestTelemetry({ withProcessMetrics: true }).telemetry.page();
    expect(page).toContain('process_cpu_seconds_total');
    expect(page).toContain('nodejs_eventloop_lag_seconds');
  });
});

describe('/stats', () => {
  it('lists the nonzero counters by dotted name', () => {
    const { telemetry } = createTestTelemetry();
    Object.assign(telemetry.getCallerSuppliedStats('shop', 'user.path_/a.b.c'), {
      totalHits: 3,
      overLimit: 1,
    });
    Object.assign(telemetry.getCallerSuppliedStats('shop', 'ip_10.0.0.1'), {
      overLimitWithLocalCache: 2,
    });
    telemetry.getCallerSuppliedStats('shop', 'never');
    telemetry.domainNotFound('who');
    telemetry.requestFinished('ShouldRateLimit', 1);
    telemetry.serviceError();
    telemetry.limitsLoaded();
    expect([...telemetry.listStatLines()].sort()).toEqual([
      'ratelimit.service.call.should_rate_limit.service_error: 1',
      'ratelimit.service.config_load_success: 1',
      'ratelimit.service.rate_limit.shop.ip_10_0_0_1.over_limit_with_local_cache: 2',
      'ratelimit.service.rate_limit.shop.user.path_/a.b.c.over_limit: 1',
      'ratelimit.service.rate_limit.shop.user.path_/a.b.c.total_hits: 3',
      'ratelimit.service.rate_limit.who.domain_not_found: 1',
      'ratelimit_server.ShouldRateLimit.total_requests: 1',
    ]);
  });
});

describe('metric table', () => {
  const rows = [...REFERENCE_METRICS, ...WEIR_METRICS];

  it.each(rows)('$name has a valid name, help text and labels', ({ name, type, help, labels }) => {
    expect(name).toMatch(/^(?:ratelimit|runtime|weir)_[a-zA-Z_<>]+$/);
    expect(help).toMatch(/^\S.{8,}\.$/s);
    if (name.startsWith('weir_')) expect(name.endsWith('_total')).toBe(type === 'counter');
    for (const label of labels) expect(label).toMatch(/^[a-z][a-z0-9_]*$/);
  });

  it('has no duplicate names', () => {
    expect(new Set(rows.map(({ name }) => name)).size).toBe(rows.length);
  });

  it('matches docs/reference/metrics.md (run npm run generate to update it)', () => {
    const page = readFileSync(new URL('../../docs/reference/metrics.md', import.meta.url), 'utf8');
    expect(page).toBe(renderMetricsPage());
    for (const { name } of rows) expect(page).toContain(`\`${name}\``);
  });
});

it("a tag does not override a metric's own label", async () => {
  const { telemetry, lines } = createTestTelemetry({
    tags: { domain: 'mine', le: '7', env: 'prod' },
  });
  telemetry.getRuleStats('shop', 'a_"b,domain="').overLimit += 1;
  telemetry.requestFinished('ShouldRateLimit', 1);
  const [over, ...buckets] = await lines(
    'ratelimit_service_rate_limit_over',
    'ratelimit_service_response_time_seconds_bucket{grpc_method="ShouldRateLimit",le="+Inf"',
  );
  expect(over).toMatch(/\{domain="shop",key1="a_.*",le="7",env="prod"\} 1$/);
  expect(buckets).toEqual([
    'ratelimit_service_response_time_seconds_bucket{grpc_method="ShouldRateLimit",le="+Inf",domain="mine",env="prod"} 1',
  ]);
});
