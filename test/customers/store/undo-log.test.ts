import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { UndoCollector, UndoLog } from '../../../src/customers/store/undo-log.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';

function collect(count: number, descriptor = 'a=\n\u2028'): UndoCollector {
  const undo = new UndoCollector();
  for (let index = 0; index < count; index += 1) undo.add({ descriptor, before: 'pro', after: '' });
  return undo;
}

test('the log drops the oldest imports to stay within its number and size', {
  tags: 'slow',
}, async () => {
  const redis = connectRedis((await startOwnRedis()).port);
  const log = new UndoLog('undo', { call: (command, args) => redis.call(command, ...args) });
  const save = (id: string, undo: UndoCollector) => log.save({ id, domain: 'shop' }, undo);
  const read = (id: string) => log.read({ id, domain: 'shop' });
  for (let id = 0; id <= 100; id += 1) await save(String(id), collect(1));
  expect(await read('0')).toBeNull();
  expect(await read('1')).toEqual([{ descriptor: 'a=\n\u2028', before: 'pro', after: '' }]);
  await save('blocks', collect(5000));
  expect(await read('blocks')).toHaveLength(5000);
  expect(await log.read({ id: 'blocks', domain: 'other' })).toBeNull();
  const large = collect(1, randomBytes(1_700_000).toString('base64'));
  expect([await save('a', large), await save('b', large)]).toEqual([true, true]);
  expect((await redis.hkeys('undo')).toSorted()).toEqual(['=b', 'index']);
  expect(await save('c', collect(100_001))).toBe(false);
});
