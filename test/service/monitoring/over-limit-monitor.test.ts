import { expect, test } from 'vitest';
import { AbuseMonitor } from '../../../src/core/events/abuse-monitor.ts';
import { createOverLimitMonitor } from '../../../src/service/monitoring/over-limit-monitor.ts';
import { testDescriptor } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

const OVER_LIMIT = {
  key: 'h4:shop,4:user=ann',
  hits: 2,
  requests: 1,
  limit: { capacity: 1 },
  rule: { path: 'user' },
};
const WITH_LIMITED_KEYS = parseTestSettings({ METRICS_LIMITED_KEYS_MAX: '5' });
const LINES = [
  'weir_limited_key_hits_total{rule="user",key="user=ann"} 2',
  'weir_limited_key_rejections_total{rule="user",key="user=ann"} 1',
];

function createAbuseMonitor() {
  const events: unknown[] = [];
  return { events, abuse: new AbuseMonitor((event) => events.push(event)) };
}

test('returns null unless events or limited-key metrics are enabled', async () => {
  const { telemetry, lines } = createTestTelemetry();
  const { abuse } = createAbuseMonitor();
  expect(await createOverLimitMonitor(parseTestSettings({}), null, telemetry)).toBeNull();
  expect(await createOverLimitMonitor(parseTestSettings({}), abuse, telemetry)).toBe(abuse);
  const withoutStats = parseTestSettings({ METRICS_LIMITED_KEYS_MAX: '5', DISABLE_STATS: 'true' });
  expect(await createOverLimitMonitor(withoutStats, null, telemetry)).toBeNull();
  expect(await lines('weir_limited')).toEqual([]);
});

test('exports limited keys with and without events', async () => {
  for (const { events, abuse } of [{ events: null, abuse: null }, createAbuseMonitor()]) {
    const { telemetry, lines } = createTestTelemetry();
    const monitor = await createOverLimitMonitor(WITH_LIMITED_KEYS, abuse, telemetry);
    monitor?.recordOverLimit('shop', OVER_LIMIT, performance.now(), testDescriptor('user=ann'));
    expect(await lines('weir_limited')).toEqual(LINES);
    if (events !== null) expect(events).toHaveLength(1);
  }
});
