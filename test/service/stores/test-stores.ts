/** Stores as the service composes them from its settings. They close after the test. */
import { expect, onTestFinished } from 'vitest';
import { NO_AUDIT } from '../../../src/core/events/event.ts';
import { HybridClock } from '../../../src/core/hlc/hybrid-clock.ts';
import { createCounterStores } from '../../../src/service/stores/counter-stores.ts';
import { createRedisStore } from '../../../src/service/stores/redis-store.ts';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

/** Resolves when every Redis is connected. */
export async function startRedisStore(env: Environment, logger = createTestLogger().logger) {
  const store = createRedisStore(parseTestSettings(env), { logger, audit: NO_AUDIT });
  onTestFinished(() => store.close());
  try {
    await store.guard.start();
  } catch (error) {
    // On a busy machine, connecting can take longer than startup waits. The store keeps trying, as in the service.
    const isConnected = () => store.backends.every((backend) => backend.store.isHealthy);
    await expect.poll(isConnected, { message: String(error) }).toBe(true);
  }
  return store;
}

export async function createStores(isWorker: boolean, env: Environment = {}) {
  const { telemetry, lines } = createTestTelemetry();
  const { logger, lines: log } = createTestLogger();
  const deps = { telemetry, logger, audit: NO_AUDIT, hybridClock: new HybridClock(), isWorker };
  const stores = await createCounterStores(parseTestSettings(env), deps);
  onTestFinished(() => {
    stores.redis?.stopMonitors();
    return stores.store.close();
  });
  return { stores, telemetry, lines, log };
}
