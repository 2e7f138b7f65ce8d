import { expect, test } from 'vitest';
import { compileDomain } from '../support/rules.ts';
import { createTestTelemetry } from './test-telemetry.ts';

test.each([false, true])(
  'keeps the stats of unchanged rules across reloads (replacesMetricDots: %s)',
  async (replacesMetricDots) => {
    const { telemetry } = createTestTelemetry();
    const rules = compileDomain('shop', [{ key: 'a.b', limit: '5/hour' }], {
      replacesMetricDots,
      bindStats: telemetry.getRuleStats.bind(telemetry),
      bindTally: telemetry.getRuleTally.bind(telemetry),
    });
    for (const { stats } of rules.rules) stats.totalHits += 7;
    for (let version = 1; version <= 4; version += 1) {
      const domains = new Map([['shop', rules]]);
      await telemetry.rulesLoaded({ version, domains, brokenDomains: new Set() });
    }
    expect(await telemetry.page()).toMatch(/^ratelimit_service_rate_limit_total_hits\{.* 7$/m);
  },
);
