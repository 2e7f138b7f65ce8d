import { expect, onTestFinished, test, vi } from 'vitest';
import { startAdminReplica } from '../../../support/admin-replica.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';

test.each([
  ['a password', 'hunter2'],
  ['a password that Redis truncates', `ann:${'hunter2'.repeat(30)}`],
])(
  'a Redis without AUTH cannot echo %s into the log or the status',
  { tags: 'slow' },
  async (_, auth) => {
    const redis = await startRedis({ args: ['--rename-command', 'AUTH', ''] });
    onTestFinished(() => redis[Symbol.asyncDispose]());
    using write = vi.spyOn(process.stderr, 'write');
    const { weir } = await startAdminReplica({
      files: { 'shop.yaml': 'domain: shop' },
      redisPort: redis.port,
      env: { REDIS_AUTH: auth },
    });
    await expect.poll(() => write.mock.calls.join()).toMatch(/unknown command .auth./);
    const status = (await weir('status', '--json')).join();
    expect(status).toContain('unknown_command');
    expect(status + write.mock.calls.join()).not.toContain('hunter2');
  },
);
