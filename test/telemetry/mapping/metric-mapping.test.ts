// biome-ignore-all lint/suspicious/noTemplateCurlyInString: mapping files refer to captures in this form.
/** PROMETHEUS_MAPPER_YAML: the page uses the names and labels from a statsd_exporter mapping file. */
import { describe, expect, test } from 'vitest';
import { parseMapping } from '../../../src/telemetry/mapping/mapping-file.ts';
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

  test('has only the mapped stats after the recommended rule to drop the rest', async () => {
    const { mapping } = await parseMapping(`
mappings:
  - { match: '.', match_type: regex, action: drop, name: dropped }
  - { match: ratelimit.service.rate_limit.*.user.total_hits, name: ratelimit_hit_pairs, labels: { domain: $1 }, scale: 0.5 }
`);
    const { telemetry, lines } = createTestTelemetry({ mapping });
    recordSampleStats(telemetry);
    expect(await lines('ratelimit')).toEqual(['ratelimit_hit_pairs{domain="shop"} 1.5']);
  });
});

/** Except for the local cache, each expected value is what statsd_exporter 0.26 gives. */
test.each([
  ['{ match: "a.*.*", name: "m_${1}_x", labels: { kk: $2 } }', 'a.b.c', 'm_b_x{kk="c"}'],
  [
    '{ match: "a.*.*", name: m, labels: { kk: $1_x, ll: $1$2, mm: $3 } }',
    'a.b.c',
    'm{kk="",ll="",mm=""}',
  ],
  ['{ match: "a.*", name: m }', 'a.b.c', undefined],
  ['{ match: "a.*", name: $2 }', 'a.b', null],
  [
    '{ match: "(b)(c)?", match_type: regex, name: m, labels: { kk: $0-$1$2-$$ } }',
    'a.abd',
    'm{kk="b-b-$"}',
  ],
  ['{ match: "^(?P<first>a)", match_type: regex, name: "${first}_$1_x" }', 'ab', 'a_'],
  ['{ match: "^b", match_type: regex, name: m }', 'a.b', undefined],
  ['{ match: over_limit, match_type: regex, name: m }', 'a.over_limit_with_local_cache', undefined],
  [
    '{ match: over_limit, match_type: regex, name: m, action: drop }',
    'a.over_limit_with_local_cache',
    null,
  ],
  ['{ <<: { name: m, labels: { kk: ~ } }, match: a }', 'a', 'm{kk=""}'],
])('%s maps %s to %s', async (rule, name, expected) => {
  const target = (await parseMapping(`mappings: [${rule}]`)).mapping(name, 'counter');
  expect(target && target.metric + target.labels).toBe(expected);
});

test.each([
  [false, 'first'],
  [true, 'specific'],
])('with glob_disable_ordering: %s, the %s glob wins', async (isDisabled, expected) => {
  const { mapping } = await parseMapping(`
defaults: { glob_disable_ordering: ${isDisabled} }
mappings: [{ match: "a.*.c", name: first }, { match: "a.b.*", name: specific }]`);
  expect(mapping('a.b.c', 'counter')?.metric).toBe(expected);
});

test('warns once about each key that has no effect', async () => {
  const { notes } = await parseMapping(`
mapings: []
defaults: { ttl: 1m, histogram_options: { buckets: [1] } }
mappings:
  - { match: a, name: b, ttl: 2m, help: Hits, observer_type: summary }
  - { match: "a_*", ttl: 2m, action: Drop, labels: { kk: $1_x, ll: $1$2 } }`);
  expect(notes).toEqual([
    'the top level: mapings has no effect',
    'defaults and 2 more: ttl has no effect',
    'defaults: histogram_options has no effect',
    'mappings[0]: help has no effect',
    'mappings[0]: observer_type: "summary" has no effect, because Weir supports only histogram',
    'mappings[1]: action: "Drop" has no effect, because Weir supports only map, drop',
    'mappings[1]: the glob never matches, because * must be a whole segment: use match_type: regex',
    'mappings[1]: a rule without a name drops its stats',
    'mappings[1]: $1_x is empty: write ${1}_x',
    'mappings[1]: $1$2 is empty: write ${1}$2',
  ]);
});

test.each([
  ['mappings: 3', 'mappings must be a list'],
  ['mappings: [{ match: 3 }]', 'every item needs a match key'],
  ['text', 'the file must be a map'],
])('rejects %s', async (text, message) => {
  await expect(parseMapping(text)).rejects.toThrow(message);
});

test('keeps the rules if defaults is not a map', async () => {
  const { mapping, notes } = await parseMapping('defaults: []\nmappings: [{ match: a, name: b }]');
  expect(mapping('a', 'counter')).toMatchObject({ metric: 'b' });
  expect(notes).toEqual(['defaults: [] has no effect, because it is not a map']);
});

test.each(['\r', '\r\n'])('a comment ends at %j', async (lineEnd) => {
  const { mapping } = await parseMapping(`# Ours${lineEnd}mappings: [{ match: a, name: b }]`);
  expect(mapping('a', 'counter')).toMatchObject({ metric: 'b' });
});

test('an empty file maps nothing', async () => {
  expect((await parseMapping('')).mapping('a', 'counter')).toBeUndefined();
});
