import { expect, test } from 'vitest';
import { ReplicaReporter } from '../../../src/admin/live/replica-report.ts';
import { OVERFLOWING_LIMITS_REPORTED_MAX } from '../../../src/admin/replica/live.ts';
import { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { compileDomain } from '../../support/rules.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';
import { HEALTHY_DIAGNOSIS } from './fixtures.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: tenant, detailed_metric: true, rate_limit: { unit: year, requests_per_unit: 9, quota: leased } }
  - { key: token, rate_limit: { name: tokens, unit: year, requests_per_unit: 9, quota: leased } }
  - { key: site, value: all, rate_limit: { unit: year, requests_per_unit: 9, quota: leased } }
  - { key: user, rate_limit: { unit: year, requests_per_unit: 9 } }
`;
const TOO_LONG = 'secret'.repeat(100);

test("weir status names another replica's overflowing limits in a note", {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const a = await startReplica(LIMITS, {
    redisPort,
    env: { QUOTA_DATA_DIR: createLimitsDirectory() },
  });
  const b = await startReplica(LIMITS, { redisPort });
  await a.send(`tenant=${TOO_LONG}`);
  await a.send(`token=${TOO_LONG} + user=ann`);
  const readStatus = async (): Promise<string> => (await b.weir('status')).join('\n');
  await expect
    .poll(readStatus)
    .toMatch(
      /^0\n.*\nNote: 2 leased limits overflowed into Redis [^:]*: shop tenant; shop tokens\n/s,
    );
});

test.each([
  ['lists recent overflows, up to a maximum', 0, true, OVERFLOWING_LIMITS_REPORTED_MAX],
  ['omits an overflow after a minute', 60_001, true, 0],
  ['omits a limit that is no longer leased', 0, false, 0],
])('a report %s', async (_, ageMs, isLeased, expected) => {
  const limit = { requestsPerUnit: 9, unit: Unit.DAY, ...(isLeased && { isLeased }) };
  const descriptors = Array.from({ length: 30 }, (_item, index) => ({ key: `k${index}`, limit }));
  const tally = new RuleTally('9/day');
  tally.overflowedAt = performance.now() - ageMs;
  const shop = compileDomain('shop', descriptors, { bindTally: () => tally });
  const current = {
    domains: new Map([['shop', shop]]),
    brokenDomains: new Set<string>(),
    version: 1,
  };
  const reporter = new ReplicaReporter(parseTestSettings({}), {
    rules: { current, problem: '' },
    telemetry: createTestTelemetry().telemetry,
    replica: { diagnose: async () => HEALTHY_DIAGNOSIS, role: () => null, whyNotReady: () => null },
  });
  await reporter.report();
  const report = await reporter.report();
  expect(report?.overflowingLimits).toHaveLength(expected);
  expect(report?.problems).toEqual([]);
});
