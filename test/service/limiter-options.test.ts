import { expect, test } from 'vitest';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { BrokenDomains } from '../../src/limiter/broken-domains.ts';
import { buildLimiterOptions } from '../../src/service/limiter-options.ts';
import { parseTestSettings } from '../support/settings.ts';
import { createTestTelemetry } from '../telemetry/test-telemetry.ts';

test("the options have one layout, whatever a caller's order and optional parts", async () => {
  const rules = { current: null };
  const createParts = () => ({
    store: new MemoryCounterStore({ now: Date.now }),
    overrides: { find: () => null },
    overLimitCache: null,
    brokenDomains: new BrokenDomains('error'),
    telemetry: createTestTelemetry().telemetry,
    logger: { warn: () => {} },
    events: { abuse: null },
  });
  const settings = parseTestSettings({});
  const first = await buildLimiterOptions(settings, { rules, ...createParts() });
  const second = await buildLimiterOptions(settings, {
    ...createParts(),
    hasProvisionalCounts: () => false,
    rules,
  });
  expect(Object.keys(second)).toEqual(Object.keys(first));
});
