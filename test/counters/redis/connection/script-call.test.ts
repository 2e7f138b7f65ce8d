/** Completed commands must be freed by young-generation garbage collection alone. */
// @module-tag slow
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Command } from 'ioredis';
import { expect, test } from 'vitest';
import { EncodedCommand } from '../../../../src/counters/redis/connection/script-call.ts';

/** Small enough not to trigger an old-generation collection. */
const COMMANDS = 200;
const ITEMS = 1000;
const REPLY_BYTES = 8 * ITEMS;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as (options: { type: 'minor' | 'major' }) => void;

/** Returns the heap bytes retained after completing COMMANDS commands in sequence. */
async function measureRetainedBytes(createCommand: () => Command): Promise<number> {
  collect({ type: 'major' });
  const before = process.memoryUsage().heapUsed;
  for (let count = 0; count < COMMANDS; count += 1) {
    const command = createCommand();
    command.resolve(new Array(ITEMS).fill(count));
    await command.promise;
    if (count % 10 === 0) collect({ type: 'minor' });
  }
  collect({ type: 'minor' });
  return process.memoryUsage().heapUsed - before;
}

test('a completed EncodedCommand is freed by the next minor collection', async () => {
  const bytes = Buffer.from('*1\r\n$4\r\nPING\r\n');
  const retained = await measureRetainedBytes(() => new EncodedCommand('ping', bytes));
  expect(retained).toBeLessThan((COMMANDS / 2) * REPLY_BYTES);
});

test('an ioredis Command is still retained, so the workaround in EncodedCommand is still needed', async () => {
  const retained = await measureRetainedBytes(
    () => new Command('evalsha', ['x', '0'], { replyEncoding: null }),
  );
  expect(retained).toBeGreaterThan((COMMANDS / 2) * REPLY_BYTES);
});
