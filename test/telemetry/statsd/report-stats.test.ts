/** The statsd lines match those that envoyproxy/ratelimit sends for the same requests. */
import { describe, expect, test } from 'vitest';
import { CountsReporter } from '../../../src/telemetry/counts-exchange.ts';
import {
  createDogStatsdFormat,
  createStatsdFormat,
} from '../../../src/telemetry/statsd/line-format.ts';
import { compileMogrifiers } from '../../../src/telemetry/statsd/mogrifier.ts';
import { DURATION_LINES_MAX, ReportConverter } from '../../../src/telemetry/statsd/report-stats.ts';
import type { Telemetry } from '../../../src/telemetry/telemetry.ts';
import { loadRules } from '../loaded-rules.ts';
import { createTestTelemetry } from '../test-telemetry.ts';

const TAGS = [
  ['env', 'prod'],
  ['team', 'edge'],
] as const;
const NO_TAGS = compileMogrifiers([]);

/** `lines` formats the deltas since its last call. */
function setUp(format = createStatsdFormat([])) {
  const { telemetry } = createTestTelemetry({ withMillisecondBuckets: true });
  const reporter = new CountsReporter(telemetry.counts);
  const converter = new ReportConverter();
  const lines = () =>
    [...reporter.take()].flatMap((report) => [...converter.convert(report)].map(format));
  return { telemetry, lines };
}

function recordSampleStats(telemetry: Telemetry): void {
  const rule = telemetry.getRuleStats('shop', 'path_/pay.remote_address');
  rule.totalHits += 5;
  rule.nearLimit += 1;
  telemetry.getCallerSuppliedStats('shop', 'tenant_a.b:c|d').totalHits += 1;
  telemetry.getCallerSuppliedStats('shop', 'ip_10.1.2.3').overLimit += 2;
  telemetry.domainNotFound('nowhere');
  telemetry.limitsLoaded();
  telemetry.requestFinished('ShouldRateLimit', 2.9);
}

describe('statsd', () => {
  test('keeps names and counts aligned after rules are removed', async () => {
    const { telemetry, lines } = setUp();
    for (const keys of [['a', 'b', 'c'], ['c'], ['c']]) {
      await loadRules(telemetry, ['shop'], Object.fromEntries(keys.map((key) => [key, '1/hour'])));
      telemetry.getRuleStats('shop', 'c').totalHits += 1;
      expect(lines()).toEqual(['ratelimit.service.rate_limit.shop.c.total_hits:1|c']);
    }
    expect([...telemetry.listStatLines()]).toEqual([
      'ratelimit.service.rate_limit.shop.c.total_hits: 3',
    ]);
  });

  test('appends tags to names and sends only deltas', () => {
    const { telemetry, lines } = setUp(createStatsdFormat(TAGS));
    recordSampleStats(telemetry);
    const end = '.__env=prod.__team=edge';
    expect(lines().sort()).toEqual(
      [
        `ratelimit.service.config_load_success${end}:1|c`,
        `ratelimit.service.rate_limit.nowhere.domain_not_found${end}:1|c`,
        `ratelimit.service.rate_limit.shop.ip_10_1_2_3.over_limit${end}:2|c`,
        `ratelimit.service.rate_limit.shop.path_/pay.remote_address.near_limit${end}:1|c`,
        `ratelimit.service.rate_limit.shop.path_/pay.remote_address.total_hits${end}:5|c`,
        `ratelimit.service.rate_limit.shop.tenant_a.b_c_d.total_hits${end}:1|c`,
        `ratelimit_server.ShouldRateLimit.response_time${end}:2|ms`,
        `ratelimit_server.ShouldRateLimit.total_requests${end}:1|c`,
      ].sort(),
    );
    expect(lines()).toEqual([]);
    telemetry.getRuleStats('shop', 'path_/pay.remote_address').totalHits += 2;
    expect(lines()).toEqual([
      `ratelimit.service.rate_limit.shop.path_/pay.remote_address.total_hits${end}:2|c`,
    ]);
  });

  test('sends deltas of component counters, and gauges in every report', () => {
    const { telemetry, lines } = setUp();
    let [total, active] = [3, 0];
    telemetry.registerComponentStat('ratelimit.redis_pool.cx_total', 'counter', () => total);
    telemetry.registerComponentStat('ratelimit.redis_pool.cx_active', 'gauge', () => active);
    telemetry.createPoolTimer('redis_pool', 'cmd_time')(2.5);
    telemetry.createPoolTimer('redis_pool', 'cx_connect_time')(7.5);
    expect(telemetry.totals).toMatchObject({ storeCalls: 1, storeMs: 2.5 });
    expect(lines()).toEqual([
      'ratelimit.redis_pool.cx_total:3|c',
      'ratelimit.redis_pool.cx_active:0|g',
      'ratelimit.redis_pool.cmd_time:2|ms',
      'ratelimit.redis_pool.cx_connect_time:7|ms',
    ]);
    active = 2;
    expect(lines()).toEqual(['ratelimit.redis_pool.cx_active:2|g']);
    total = 4;
    expect(lines()).toEqual([
      'ratelimit.redis_pool.cx_total:1|c',
      'ratelimit.redis_pool.cx_active:2|g',
    ]);
  });

  test('keeps a value that contains a newline on one line', () => {
    const { telemetry, lines } = setUp();
    telemetry.getCallerSuppliedStats('shop', 'user_a\nforged:9|c').totalHits += 1;
    expect(lines()).toEqual(['ratelimit.service.rate_limit.shop.user_a_forged_9_c.total_hits:1|c']);
  });

  test('samples durations above the line cap and includes the sample rate', () => {
    const { telemetry, lines } = setUp();
    for (let call = 0; call < 4 * DURATION_LINES_MAX; call += 1) {
      telemetry.requestFinished('ShouldRateLimit', call % 4 === 0 ? 7.5 : 0.2);
    }
    const durations = lines().filter((line) => line.includes('response_time'));
    expect(durations).toHaveLength(DURATION_LINES_MAX);
    expect(new Set(durations)).toEqual(
      new Set([
        'ratelimit_server.ShouldRateLimit.response_time:0|ms|@0.25',
        'ratelimit_server.ShouldRateLimit.response_time:7|ms|@0.25',
      ]),
    );
  });
});

describe('Datadog', () => {
  test('uses native tags', () => {
    const { telemetry, lines } = setUp(createDogStatsdFormat(TAGS, NO_TAGS));
    telemetry.domainNotFound('nowhere');
    telemetry.requestFinished('ShouldRateLimit', 1);
    expect(lines().sort()).toEqual([
      'ratelimit.service.rate_limit.nowhere.domain_not_found:1|c|#env:prod,team:edge',
      'ratelimit_server.ShouldRateLimit.response_time:1.000000|ms|#env:prod,team:edge',
      'ratelimit_server.ShouldRateLimit.total_requests:1|c|#env:prod,team:edge',
    ]);
  });

  test('extracts tags from names with mogrifiers', () => {
    const mogrify = compileMogrifiers([
      {
        name: 'PATHS',
        pattern: String.raw`^ratelimit\.service\.rate_limit\.([^.]+)\.path_(.+)\.remote_address\.(.*)$`,
        to: 'ratelimit.paths.$3',
        tags: ['domain:$1', 'path:$2'],
      },
      { name: 'REST', pattern: '(?i)^RATELIMIT', to: 'rest$7', tags: ['was:$0'] },
    ]);
    const { telemetry, lines } = setUp(createDogStatsdFormat(TAGS, mogrify));
    telemetry.getRuleStats('shop', 'path_/pay.remote_address').overLimit += 1;
    telemetry.storeError();
    expect(lines().sort()).toEqual([
      'ratelimit.paths.over_limit:1|c|#env:prod,team:edge,domain:shop,path:/pay',
      'rest$7:1|c|#env:prod,team:edge,was:ratelimit',
    ]);
  });

  test('names the variable of an invalid pattern', () => {
    const configs = [{ name: 'A', pattern: '(', to: 'x', tags: [] }];
    expect(() => compileMogrifiers(configs)).toThrow(
      /^DOG_STATSD_MOGRIFIER_A_PATTERN .*Go's syntax: /,
    );
  });
});
