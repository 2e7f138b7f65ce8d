/**
 * Tests one address that follows the primary. After a failover the old connection stays open, and Redis rejects writes
 * with a version-specific error.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { NO_AUDIT } from '../../src/core/events/event.ts';
import { createRedisStore } from '../../src/service/stores/redis-store.ts';
import { Logger } from '../../src/telemetry/logger.ts';
import { group, sendGroups } from '../contract/charges.ts';
import { pause, until } from '../support/child.ts';
import { describeWithRedis, REDIS_VERSIONS } from '../support/programs.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startForwarder } from '../support/servers/forwarder.ts';
import { parseTestSettings } from '../support/settings.ts';
import { expectFasterThan } from '../support/timing.ts';
import { PROFILE } from './profile.ts';

function createClient(port: number): Redis {
  const redis = new Redis(port, { retryStrategy: () => null });
  redis.on('error', () => {});
  onTestFinished(() => redis.disconnect());
  return redis;
}

for (const version of REDIS_VERSIONS) {
  describeWithRedis(version, 'a failover behind one address', (program) => {
    test('counts on the new primary within a second', async () => {
      // A replica saves the data it receives to disk.
      const home = mkdtempSync(join(tmpdir(), 'weir-address-'));
      onTestFinished(() => rmSync(home, { recursive: true }));
      const args = ['--dir', home, '--repl-diskless-sync-delay', '0'];
      await using old = await startRedis({ program, args });
      await using next = await startRedis({ program, args });
      await using address = await startForwarder(old.port);
      const [first, second] = [createClient(old.port), createClient(next.port)];
      await second.replicaof('127.0.0.1', String(old.port));

      const settings = parseTestSettings({
        REDIS_URL: `127.0.0.1:${address.port}`,
        REDIS_TIMEOUT: '1s',
      });
      const logger = new Logger({ level: 'ERROR', format: 'text', write: () => {}, now: () => 0 });
      const { guard, close } = createRedisStore(settings, { logger, audit: NO_AUDIT });
      onTestFinished(close);
      await guard.start();
      const isCounted = async (): Promise<boolean> => {
        const [result] = await sendGroups(guard, [group({ key: 'k', failureMode: 'open' })]);
        return result?.charges[0]?.degraded === null;
      };
      await until(isCounted, (result) => result);

      // The old primary is demoted before the address moves, and requests keep arriving.
      await first.replicaof('127.0.0.1', String(next.port));
      await until(isCounted, (result) => !result);
      for (let i = 0; i < 40; i += 1) {
        // oxlint-disable-next-line no-await-in-loop
        await isCounted();
        // oxlint-disable-next-line no-await-in-loop
        await pause(10);
      }
      await second.replicaof('NO', 'ONE');
      address.target = next.port;
      const promotedAt = performance.now();
      await until(isCounted, (result) => result);
      const tookMs = performance.now() - promotedAt;
      expect(Number(await second.get('k'))).toBeGreaterThan(0);
      expectFasterThan(tookMs, PROFILE.recoveryMsMax);
    });
  });
}
