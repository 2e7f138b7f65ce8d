/** PROMETHEUS_MAPPER_YAML: the page uses the names and labels from a statsd_exporter mapping file. */
import { describe, expect, test } from 'vitest';
import { parseMapping } from '../../../src/telemetry/mapping/metric-mapping.ts';
import type { Telemetry } from '../../../src/telemetry/telemetry.ts';
import { createTestTelemetry } from '../test-telemetry.ts';

const COUNTS = ['near_limit', 'over_limit', 'total_hits', 'within_limit', 'shadow_mode'];
/** Envoy Gateway's file: the default mapping, but with durations in milliseconds. */
const GATEWAY = `
mappings:
${COUNTS.map(
  (count) => `
  - match: "ratelimit.service.rate_limit.*.*.${count}"
    name: "ratelimit_service_rate_limit_${count}"
    timer_type: "histogram"
    labels: { domain: "$1", key1: "$2" }
  - match: 'ratelimit\\.service\\.rate_limit\\.([^\\.]*)\\.([^\\.]*)\\.([^\\.]*)(\\..*)?\\.${count}'
    match_type: regex
    name: "ratelimit_service_rate_limit_${count}"
    labels: { domain: "$1", key1: "$2", key2: "$3" }`,
).join('')}
  - match: "ratelimit.service.call.should_rate_limit.*"
    name: "ratelimit_service_should_rate_limit_error"
    match_metric_type: counter
    labels: { err_type: "$1" }
  - match: "ratelimit_server.*.total_requests"
    name: "ratelimit_service_total_requests"
    match_metric_type: counter
    labels: { grpc_method: "$1" }
  - match: "ratelimit_server.*.response_time"
    name: "ratelimit_service_response_time_seconds"
    timer_type: histogram
    labels: { grpc_method: "$1" }
  - match: "ratelimit.service.config_load_success"
    name: "ratelimit_service_config_load_success"
    match_metric_type: counter
`;

function recordSampleStats(telemetry: Telemetry): void {
  for (const path of ['user', 'path_/pay.remote_address', 'a.b.c.d', 'a.b.x']) {
    telemetry.getRuleStats('shop', path).totalHits += 3;
    telemetry.getRuleStats('shop', path).overLimitWithLocalCache += 1;
  }
  telemetry.domainNotFound('no.where');
  telemetry.storeError();
  telemetry.limitsLoaded();
  telemetry.requestFinished('ShouldRateLimit', 1.5);
}

describe('the metrics page', () => {
  test("with Envoy Gateway's mapping equals the default page in milliseconds", async () => {
    const { mapping, notes } = await parseMapping(GATEWAY);
    expect(notes).toEqual([]);
    const mapped = createTestTelemetry({ mapping, tags: { env: 'prod' } });
    const unmapped = createTestTelemetry({ responseTimeAsMs: true, tags: { env: 'prod' } });
    recordSampleStats(mapped.telemetry);
    recordSampleStats(unmapped.telemetry);
    const lines = await mapped.lines('ratelimit_');
    expect(lines).toEqual(await unmapped.lines('ratelimit_'));
    expect(lines).toContain(
      'ratelimit_service_response_time_seconds_sum{grpc_method="ShouldRateLimit",env="prod"} 1.5',
    );
    // Cached lookups give the same result.
    recordSampleStats(mapped.telemetry);
    expect(
      await mapped.lines('ratelimit_service_rate_limit_total_hits{domain="shop",key1="a"'),
    ).toEqual([
      'ratelimit_service_rate_limit_total_hits{domain="shop",key1="a",key2="b",env="prod"} 12',
    ]);
  });

  test('omits dropped stats and flattens unmapped ones', async () => {
    const { mapping } = await parseMapping(`
mappings:
  - { match: ratelimit.service.rate_limit.*.*.total_hits, action: drop }
  - { match: '^ratelimit_server', match_type: regex, name: calls, match_metric_type: timer, scale: 0.001 }
`);
    const { telemetry, lines } = createTestTelemetry({ mapping });
    telemetry.getRuleStats('shop', 'user').totalHits += 1;
    telemetry.getRuleStats('shop', 'user').nearLimit += 1;
    telemetry.requestFinished('Check', 250);
    expect(await lines('calls_sum', 'ratelimit')).toEqual([
      'calls_sum 0.25',
      'ratelimit_server_Check_total_requests 1',
      'ratelimit_service_rate_limit_shop_user_near_limit 1',
    ]);
  });
});

test('warns about unsupported keys and rejects an invalid file', async () => {
  const { notes } = await parseMapping('mappings:\n- { match: a, name: b, quantiles: [] }');
  expect(notes).toEqual(['mappings[0]: quantiles has no effect']);
  await expect(parseMapping('mappings: 3')).rejects.toThrow('mappings must be a list');
  expect((await parseMapping('')).mapping('a', 'counter')).toBeUndefined();
});
