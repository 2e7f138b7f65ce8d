/**
 * An error must have the same class in every Redis version, although its text differs. Redis 6.2 wraps errors inside
 * scripts, and the ACL messages vary.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { sendCharge } from '../../contract/charges.ts';
import { until } from '../../support/child.ts';
import { describeWithRedis, REDIS_VERSIONS } from '../../support/programs.ts';
import { startFixture, waitForHealth } from './fixture.ts';

type Command = readonly [command: string, ...args: (string | number)[]];

interface ErrorCase {
  readonly class: string;
  readonly reading: 'refused' | 'unavailable';
  readonly setup: readonly Command[];
  readonly undo: readonly Command[];
}

const BECOME_REPLICA: Command = ['REPLICAOF', '127.0.0.1', 1];
const BECOME_PRIMARY: Command = ['REPLICAOF', 'NO', 'ONE'];

const ERROR_CASES: readonly ErrorCase[] = [
  {
    class: 'oom',
    reading: 'refused',
    setup: [['CONFIG', 'SET', 'maxmemory', 1]],
    undo: [['CONFIG', 'SET', 'maxmemory', 0]],
  },
  { class: 'readonly', reading: 'unavailable', setup: [BECOME_REPLICA], undo: [BECOME_PRIMARY] },
  {
    class: 'masterdown',
    reading: 'unavailable',
    setup: [['CONFIG', 'SET', 'replica-serve-stale-data', 'no'], BECOME_REPLICA],
    undo: [BECOME_PRIMARY],
  },
  {
    class: 'noperm',
    reading: 'refused',
    setup: [['ACL', 'SETUSER', 'default', '-set']],
    undo: [['ACL', 'SETUSER', 'default', '+set']],
  },
  {
    class: 'wrongtype',
    reading: 'refused',
    setup: [['LPUSH', 'k', 'x']],
    undo: [['DEL', 'k']],
  },
];

const runCommands = async (redis: Redis, setup: readonly Command[]): Promise<void> => {
  // The order of the commands matters.
  // oxlint-disable-next-line no-await-in-loop
  for (const [command, ...args] of setup) await redis.call(command, ...args);
};

for (const version of REDIS_VERSIONS) {
  describeWithRedis(version, 'error classification', (program) => {
    test.each(ERROR_CASES)('$class', async ({ class: name, reading, setup, undo }) => {
      await using fixture = await startFixture({}, { program });
      await sendCharge(fixture.store, { key: 'before' });
      await runCommands(fixture.redis, setup);
      expect(await sendCharge(fixture.store, { key: 'k' })).toBe(reading);
      expect(fixture.events.find(({ kind }) => kind === 'error')?.row?.name).toBe(name);
      await runCommands(fixture.redis, undo);
      await waitForHealth(fixture.store, true);
      await expect.poll(() => sendCharge(fixture.store, { key: 'k' })).toContain('>');
    });

    test('misconf', async () => {
      const dir = mkdtempSync(join(tmpdir(), 'weir-misconf-'));
      await using fixture = await startFixture({}, { program, args: ['--dir', dir] });
      await fixture.redis.config('SET', 'save', '900 1');
      // A directory at the dump file's path makes saving fail.
      mkdirSync(join(dir, 'dump.rdb', 'x'), { recursive: true });
      await fixture.redis.call('BGSAVE');
      await until(
        () => fixture.redis.info('persistence'),
        (text) => text.includes('rdb_last_bgsave_status:err'),
      );
      expect(await sendCharge(fixture.store, { key: 'k' })).toBe('refused');
      expect(fixture.events.find(({ kind }) => kind === 'error')?.row?.name).toBe('misconf');
      // Otherwise Redis would refuse to shut down without saving.
      await fixture.redis.config('SET', 'save', '');
      rmSync(dir, { recursive: true });
    });
  });
}
