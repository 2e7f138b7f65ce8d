/** The metrics settings, from the variable to what Prometheus or StatsD receives. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';
import { startStatsd } from '../../support/servers/statsd-server.ts';

const buildLimits = (domain: string): string => `domain: ${domain}
descriptors: [{ key: user, detailed_metric: true, rate_limit: { unit: year, requests_per_unit: 9 } }]`;
const files = { 'shop.yaml': buildLimits('shop'), 'blog.yaml': buildLimits('blog') };
const HITS = 'ratelimit_service_rate_limit_total_hits';

test.each([
  ['METRICS_SERIES_PER_DOMAIN_MAX', [1, 1]],
  ['METRICS_SERIES_MAX', [1, 3]],
])('%s reports further values as other', async (name, expected) => {
  await using service = await startInProcessService({ files, env: { [name]: '2' } });
  const otherHits: number[] = [];
  for (const domain of ['shop', 'blog']) {
    for (const user of ['ann', 'bob', 'cy']) await service.check(domain, { user });
    otherHits.push(await service.metricSum(HITS, `domain="${domain}"`, 'key1="other"'));
  }
  expect(otherHits).toEqual(expected);
});

test('METRICS_DOMAINS_MAX reports further domains as other', async () => {
  await using service = await startInProcessService({ files, env: { METRICS_DOMAINS_MAX: '2' } });
  for (const domain of ['a', 'b', 'c', 'd', 'e']) await service.check(domain, { user: 'ann' });
  expect(await service.metricSum('weir_unmatched_descriptors_total', 'domain="other"')).toBe(3);
});

test('METRICS_RULES_MAX leaves out further limits', async () => {
  await using service = await startInProcessService({ files, env: { METRICS_RULES_MAX: '1' } });
  for (const domain of ['shop', 'blog']) await service.check(domain, { user: 'ann' });
  expect(await service.metricSum('weir_rule_info')).toBe(1);
  expect(await service.metric('weir_metrics_rules_left_out')).toBe(1);
});

test('PROMETHEUS_PATH moves the metrics', async () => {
  await using service = await startInProcessService({ files, env: { PROMETHEUS_PATH: '/own' } });
  expect(await service.get('metrics', '/own')).toContain('weir_build_info');
  expect(await service.get('metrics', '/metrics')).not.toContain('weir_build_info');
});

test.each([
  ['true', '500'],
  ['false', '0.005'],
])('PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS=%s has a bucket at %s', async (value, bound) => {
  const env = { PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS: value };
  await using service = await startInProcessService({ files, env });
  using client = new RlsClient(service.ports.grpc);
  await client.shouldRateLimit({
    domain: 'shop',
    descriptors: [{ entries: [{ key: 'user', value: 'ann' }] }],
  });
  expect(await service.get('metrics', '/metrics')).toContain(
    `ratelimit_service_response_time_seconds_bucket{grpc_method="ShouldRateLimit",le="${bound}"}`,
  );
});

test.each([
  [{ USE_STATSD: 'true', STATSD_PROTOCOL: 'udp' }, 'shop.user_ann.total_hits:1|c'],
  [
    {
      USE_DOG_STATSD: 'true',
      USE_DOG_STATSD_MOGRIFIERS: 'A',
      DOG_STATSD_MOGRIFIER_A_PATTERN: String.raw`^.*user_(\w+)\.total_hits$`,
      DOG_STATSD_MOGRIFIER_A_NAME: 'hits',
      DOG_STATSD_MOGRIFIER_A_TAGS: 'user:$1',
    },
    'hits:1|c|#user:ann',
  ],
])('%j sends %s over UDP', { tags: 'slow' }, async (settings, line) => {
  let received = '';
  await using agent = createSocket('udp4', (bytes) => {
    received += String(bytes);
  });
  await once(agent.bind(0, '127.0.0.1'), 'listening');
  const address = { STATSD_HOST: '127.0.0.1', STATSD_PORT: String(agent.address().port) };
  const env = { USE_PROMETHEUS: 'false', ...address, ...settings };
  await using service = await startInProcessService({ files, env });
  await service.check('shop', { user: 'ann' });
  await expect.poll(() => received).toContain(line);
});

test('the agent at STATSD_HOST receives the DD_* variables as tags', { tags: 'slow' }, async () => {
  await requireLoopback('127.0.0.2');
  await using agent = createSocket('udp4');
  await once(agent.bind(0, '127.0.0.2'), 'listening');
  const message = once(agent, 'message');
  const env = {
    USE_PROMETHEUS: 'false',
    USE_DOG_STATSD: 'true',
    STATSD_HOST: '127.0.0.2',
    STATSD_PORT: String(agent.address().port),
    STATS_FLUSH_INTERVAL: '100ms',
    DD_ENTITY_ID: 'pod',
    DD_ENV: 'prod',
    DD_SERVICE: 'edge',
    DD_VERSION: '7',
  };
  await using _ = await startInProcessService({ files, env });
  const [bytes] = await message;
  expect(String(bytes)).toContain('|#dd.internal.entity_id:pod,env:prod,service:edge,version:7');
});

test('STATS_FLUSH_INTERVAL decides how often a gauge is sent', { tags: 'slow' }, async () => {
  await using statsd = await startStatsd();
  const env = {
    USE_PROMETHEUS: 'false',
    USE_STATSD: 'true',
    STATSD_HOST: '127.0.0.1',
    STATSD_PORT: String(statsd.port),
    STATS_FLUSH_INTERVAL: '100ms',
  };
  await using _ = await startInProcessService({ files, env });
  const countFlushes = () => statsd.lines.filter((line) => line.includes('num_values')).length;
  // With the default interval, 3 flushes take 30 s.
  await expect.poll(countFlushes, { timeout: 15_000 }).toBeGreaterThanOrEqual(3);
});
