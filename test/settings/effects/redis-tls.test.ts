/** The settings that decide which Redis certificate Weir accepts, and which certificate it presents. */
// @module-tag slow
import { describe, expect, onTestFinished, test } from 'vitest';
import { NO_AUDIT } from '../../../src/core/events/event.ts';
import { createRedisStore } from '../../../src/service/stores/redis-store.ts';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { sendCharge } from '../../contract/charges.ts';
import { readPem, resolvePem } from '../../protocol/tls/pems.ts';
import { startRedisStore } from '../../service/stores/test-stores.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { SKIPS_TLS_TESTS, startTlsRedis, type TlsServer } from '../../support/redis/tls-redis.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';

const TRUSTED = { REDIS_TLS_CACERT: resolvePem('ca') };

const buildEnv = ({ tlsPort }: TlsServer, env: Environment) => ({
  REDIS_URL: `127.0.0.1:${tlsPort}`,
  REDIS_TLS: 'true',
  REDIS_TIMEOUT: '1m',
  ...env,
});

async function expectCounted(redis: TlsServer, env: Environment): Promise<void> {
  const { guard } = await startRedisStore(buildEnv(redis, env));
  await sendCharge(guard, { key: 'k' });
  expect(await connectRedis(redis.server.port).get('k')).toBe('1');
}

describe('TLS to Redis', { skip: SKIPS_TLS_TESTS }, () => {
  test('SSL_CERT_FILE names a trusted CA', async () => {
    await using redis = await startTlsRedis();
    await expectCounted(redis, { SSL_CERT_FILE: resolvePem('ca') });
  });

  test('SSL_CERT_DIR names directories with trusted CAs', async () => {
    await using redis = await startTlsRedis();
    const directory = createLimitsDirectory({ 'ca.pem': readPem('ca') });
    await expectCounted(redis, { SSL_CERT_DIR: `${directory}/absent:${directory}` });
  });

  test('REDIS_TLS_SKIP_HOSTNAME_VERIFICATION accepts a certificate for another name', async () => {
    await using redis = await startTlsRedis('envoy');
    await expectCounted(redis, { ...TRUSTED, REDIS_TLS_SKIP_HOSTNAME_VERIFICATION: 'true' });
  });

  test('a certificate for another name is rejected by default', async () => {
    await using redis = await startTlsRedis('envoy');
    const { logger, lines } = createTestLogger();
    const settings = parseTestSettings(buildEnv(redis, TRUSTED));
    const store = createRedisStore(settings, { logger, audit: NO_AUDIT });
    onTestFinished(() => store.close());
    await expect(store.guard.start()).rejects.toThrow(`127.0.0.1:${redis.tlsPort}`);
    await expect.poll(() => lines.join()).toContain("does not match certificate's altnames");
  });

  test('REDIS_TLS_CLIENT_CERT and REDIS_TLS_CLIENT_KEY satisfy a server that requires mTLS', async () => {
    await using redis = await startTlsRedis('server', true);
    await expectCounted(redis, {
      ...TRUSTED,
      REDIS_TLS_CLIENT_CERT: resolvePem('envoy'),
      REDIS_TLS_CLIENT_KEY: resolvePem('envoy.key'),
    });
  });
});
