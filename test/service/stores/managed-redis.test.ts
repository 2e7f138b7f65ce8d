/**
 * Managed Redis services block some commands, and Weir must count without them. The tests disable those commands in a
 * local Redis.
 */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { Logger } from '../../../src/telemetry/logger.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startRedisStore } from './test-stores.ts';

/** The commands that the services in docs/guides/redis.md document as blocked, by REDIS_TYPE. */
const BLOCKED_COMMANDS = {
  SINGLE:
    'ACL BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG DEBUG FAILOVER LASTSAVE MIGRATE MODULE MONITOR OBJECT PSYNC REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC',
  CLUSTER:
    'ACL BGREWRITEAOF BGSAVE CONFIG DEBUG LASTSAVE MIGRATE MODULE PSYNC REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC',
};
type ServiceType = keyof typeof BLOCKED_COMMANDS;

const SLOTS = 16_384;

/** Returns the port. The cluster is one node that owns all slots. */
async function startRestrictedRedis(type: ServiceType): Promise<number> {
  const dataDirectory = createLimitsDirectory();
  const cluster = ['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())];
  const server = await startRedis({
    args: [
      '--dir',
      dataDirectory,
      ...(type === 'CLUSTER' ? cluster : []),
      ...BLOCKED_COMMANDS[type].split(' ').flatMap((command) => ['--rename-command', command, '']),
    ],
  });
  onTestFinished(async () => {
    await server.kill();
  });
  if (type === 'CLUSTER') {
    const admin = new Redis(server.port, { enableReadyCheck: false });
    await admin.call('CLUSTER', 'ADDSLOTSRANGE', 0, SLOTS - 1);
    const state = () => admin.call('CLUSTER', 'INFO').then(String);
    await until(state, (text) => text.includes('cluster_state:ok'));
    admin.disconnect();
  }
  return server.port;
}

test.each<ServiceType>(['SINGLE', 'CLUSTER'])(
  'counts without the blocked commands with REDIS_TYPE=%s',
  { tags: 'slow' },
  async (type) => {
    const env = {
      REDIS_TYPE: type,
      REDIS_URL: `127.0.0.1:${await startRestrictedRedis(type)}`,
      REDIS_TIMEOUT: '5s',
    };
    const lines: string[] = [];
    const write = (line: string) => lines.push(line);
    const logger = new Logger({ level: 'WARN', format: 'text', write, now: () => 0 });
    const { guard } = await startRedisStore(env, logger);
    const [result] = await sendGroups(guard, [
      group({ key: 'h4:shop,4:user=ann', failureMode: 'error' }),
    ]);
    expect(result?.charges[0]).toMatchObject({ before: 0, after: 1, degraded: null });
    expect(lines).toEqual([]);
  },
);
