import { expect, onTestFinished, test } from 'vitest';
import { RedisCommands } from '../../../src/counters/redis/redis-commands.ts';
import { resolveRedisOptions } from '../../../src/counters/redis/redis-options.ts';
import { startFakeRedis } from './fake-redis.ts';

test.each(['NOAUTH Authentication required.', 'NOAUTH Authentication required'])(
  'separates the error "%s" from its advice with one period',
  async (error) => {
    await using fake = await startFakeRedis(`-${error}\r\n`);
    const address = { host: '127.0.0.1', port: fake.port };
    const commands = new RedisCommands(resolveRedisOptions({ address, keyFormat: 'exact' }));
    onTestFinished(() => commands.close());
    await expect(commands.call('eval', ['return 2', 0])).rejects.toThrow(
      'NOAUTH Authentication required. Redis requires a password',
    );
  },
);
